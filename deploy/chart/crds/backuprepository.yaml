# Made by tools/crds from the models; do not edit.
apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata:
  name: backuprepositories.clinic.hasteward.prplanit.com
  labels:
    app.kubernetes.io/version: 0.2.4
spec:
  group: clinic.hasteward.prplanit.com
  scope: Cluster
  names:
    kind: BackupRepository
    listKind: BackupRepositoryList
    plural: backuprepositories
    singular: backuprepository
    shortNames:
      - br
      - brepo
  versions:
    - name: v1alpha1
      served: true
      storage: true
      additionalPrinterColumns:
        - name: Repository
          type: string
          jsonPath: .spec.restic.repository
        - name: Ready
          type: boolean
          jsonPath: .status.ready
        - name: Snapshots
          type: integer
          jsonPath: .status.snapshotCount
        - name: Checked
          type: date
          jsonPath: .status.lastCheck
        - name: Error
          type: string
          jsonPath: .status.lastError
          priority: 1
        - name: Age
          type: date
          jsonPath: .metadata.creationTimestamp
      schema:
        openAPIV3Schema:
          description: A restic repository and its credentials.
          type: object
          required:
            - spec
          properties:
            spec:
              description: A restic repository. It must be created with hasteward init.
              type: object
              required:
                - restic
              properties:
                restic:
                  description: Where the repository is, and its credentials.
                  type: object
                  required:
                    - repository
                    - passwordSecretRef
                  properties:
                    repository:
                      description: 'An absolute path, or a URL for restic: s3:https://HOST/BUCKET, rest:https://HOST/,
                        sftp:USER@HOST:/PATH.'
                      type: string
                      maxLength: 1000
                      minLength: 1
                      x-kubernetes-validations:
                        - message: is neither an absolute path nor a URL for restic (s3, sftp, rest, b2, azure,
                            gs, swift, rclone)
                          rule: self.matches('^(/|local:/|(s3|sftp|rest|b2|azure|gs|swift|rclone):)') && !self.matches('^(sftp|rclone):(//)?([^/]*@)?-')
                    passwordSecretRef:
                      description: The Secret with the repository's password.
                      type: object
                      required:
                        - name
                        - namespace
                      properties:
                        name:
                          type: string
                          maxLength: 253
                          minLength: 1
                          pattern: ^[a-z0-9]([a-z0-9.-]*[a-z0-9])?$
                        namespace:
                          type: string
                          maxLength: 253
                          minLength: 1
                          pattern: ^[a-z0-9]([a-z0-9.-]*[a-z0-9])?$
                        key:
                          type: string
                          default: password
                          maxLength: 253
                          minLength: 1
                          pattern: ^[A-Za-z0-9._-]+$
                    envSecretRef:
                      description: A Secret whose keys are environment variables for the repository's backend, for
                        example AWS_ACCESS_KEY_ID.
                      type: object
                      required:
                        - name
                        - namespace
                      properties:
                        name:
                          type: string
                          maxLength: 253
                          minLength: 1
                          pattern: ^[a-z0-9]([a-z0-9.-]*[a-z0-9])?$
                        namespace:
                          type: string
                          maxLength: 253
                          minLength: 1
                          pattern: ^[a-z0-9]([a-z0-9.-]*[a-z0-9])?$
                    filesSecretRef:
                      description: 'A Secret with files for the repository''s backend: ca.crt, an authority to trust;
                        tls.crt and tls.key, a client certificate; ssh-privatekey and known_hosts for sftp; key.json
                        for gs.'
                      type: object
                      required:
                        - name
                        - namespace
                      properties:
                        name:
                          type: string
                          maxLength: 253
                          minLength: 1
                          pattern: ^[a-z0-9]([a-z0-9.-]*[a-z0-9])?$
                        namespace:
                          type: string
                          maxLength: 253
                          minLength: 1
                          pattern: ^[a-z0-9]([a-z0-9.-]*[a-z0-9])?$
                    volumeClaim:
                      description: 'If the repository is a path: the PersistentVolumeClaim in the operator''s namespace
                        that is mounted there.'
                      type: string
                      maxLength: 253
                      minLength: 1
                      pattern: ^[a-z0-9]([a-z0-9.-]*[a-z0-9])?$
                    options:
                      description: Extended options of restic, such as s3.storage-class=STANDARD_IA. Those that
                        name a program or its arguments are refused.
                      type: array
                      items:
                        type: string
                        pattern: ^[a-z0-9]+\.[a-z0-9-]+=.*$
                    limitUpload:
                      description: Limit for uploads in KiB/s; 0 is none.
                      type: integer
                      default: 0
                      minimum: 0
                    limitDownload:
                      description: Limit for downloads in KiB/s; 0 is none.
                      type: integer
                      default: 0
                      minimum: 0
                  x-kubernetes-validations:
                    - message: volumeClaim requires a repository that is a path
                      rule: '!has(self.volumeClaim) || self.repository.startsWith(''/'')'
            status:
              description: The status that the operator writes after each run on the repository.
              type: object
              properties:
                ready:
                  description: Whether the repository could be opened, and is not full.
                  type: boolean
                repositoryId:
                  description: Restic's id of the repository. Another repository at the same location is refused.
                  type: string
                locationDigest:
                  description: A digest of the location where repositoryId was read.
                  type: string
                lastCheck:
                  description: When the last check that found no damage ended.
                  type: string
                  format: date-time
                snapshotCount:
                  description: The number of backups.
                  type: integer
                totalSize:
                  description: The size of all backups if they were restored, in bytes.
                  type: integer
                deduplicatedSize:
                  description: The size of the repository, in bytes.
                  type: integer
                lastError:
                  description: Why the repository is not ready, or empty.
                  type: string
                shortage:
                  description: Why the next backups may not fit; empty if they do.
                  type: string
                lastFull:
                  description: When the repository was last full; empty if it has space again.
                  type: string
                damage:
                  description: The damage that a check has found; empty if it is gone.
                  type: string
                lastDamage:
                  description: When a check last found damage.
                  type: string
                  format: date-time
                promises:
                  description: When a prune and a check last succeeded, when the next are due, and what blocks them.
                  type: array
                  items:
                    description: What is known of the prunes or the checks of a repository.
                    type: object
                    required:
                      - kind
                    properties:
                      kind:
                        type: string
                      repository:
                        type: string
                      due:
                        description: The first time for which no run has succeeded.
                        type: string
                        format: date-time
                      succeeded:
                        description: The end of the last successful run.
                        type: string
                        format: date-time
                      seconds:
                        description: How long a run usually takes.
                        type: integer
                      queued:
                        description: Since when a late run waits for others.
                        type: string
                        format: date-time
                      begun:
                        description: When a late run has begun.
                        type: string
                        format: date-time
                      error:
                        description: The code of the last failure since the last success.
                        type: string
                      obstacle:
                        description: Its text.
                        type: string
                      hint:
                        description: What to do about it.
                        type: string
                      retry:
                        description: When it is tried again.
                        type: string
                        format: date-time
                conditions:
                  type: array
                  items:
                    description: A standard condition of Kubernetes.
                    type: object
                    required:
                      - type
                      - status
                      - reason
                      - message
                      - lastTransitionTime
                    properties:
                      type:
                        type: string
                        maxLength: 316
                      status:
                        type: string
                        enum:
                          - 'True'
                          - 'False'
                          - Unknown
                      reason:
                        type: string
                        maxLength: 1024
                      message:
                        type: string
                        maxLength: 32768
                      lastTransitionTime:
                        type: string
                        format: date-time
                      observedGeneration:
                        type: integer
                  x-kubernetes-list-map-keys:
                    - type
                  x-kubernetes-list-type: map
                observedGeneration:
                  description: The generation that the status refers to.
                  type: integer
      subresources:
        status: {}
