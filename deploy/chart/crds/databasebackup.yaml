# Made by tools/crds from the models; do not edit.
apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata:
  name: databasebackups.clinic.hasteward.prplanit.com
  labels:
    app.kubernetes.io/version: 0.2.4
spec:
  group: clinic.hasteward.prplanit.com
  scope: Namespaced
  names:
    kind: DatabaseBackup
    listKind: DatabaseBackupList
    plural: databasebackups
    singular: databasebackup
    shortNames:
      - dbb
  versions:
    - name: v1alpha1
      served: true
      storage: true
      additionalPrinterColumns:
        - name: Cluster
          type: string
          jsonPath: .spec.cluster
        - name: Phase
          type: string
          jsonPath: .status.phase
        - name: Snapshot
          type: string
          jsonPath: .status.snapshot
        - name: Size
          type: integer
          jsonPath: .status.size
        - name: Repository
          type: string
          jsonPath: .status.repository
          priority: 1
        - name: Message
          type: string
          jsonPath: .status.message
          priority: 1
        - name: Age
          type: date
          jsonPath: .metadata.creationTimestamp
      schema:
        openAPIV3Schema:
          description: One backup of a cluster, made now.
          type: object
          required:
            - spec
          properties:
            spec:
              description: Back up what the cluster's BackupPolicy selects.
              type: object
              required:
                - cluster
              properties:
                cluster:
                  description: The name of a cluster in this namespace.
                  type: string
                  maxLength: 253
                  minLength: 1
                  pattern: ^[a-z0-9]([a-z0-9.-]*[a-z0-9])?$
                engine:
                  description: The engine, if several clusters have this name.
                  type: string
                  maxLength: 253
                  minLength: 1
                  pattern: ^[a-z0-9]([a-z0-9.-]*[a-z0-9])?$
                repository:
                  description: One of the policy's repositories; by default the first.
                  type: string
                  maxLength: 253
                  minLength: 1
                  pattern: ^[a-z0-9]([a-z0-9.-]*[a-z0-9])?$
            status:
              description: The status that the operator writes. The conditions are Complete and Failed.
              type: object
              properties:
                phase:
                  description: The phase of a backup or restore.
                  type: string
                  enum:
                    - Pending
                    - Planning
                    - AwaitingConfirmation
                    - Running
                    - Succeeded
                    - Failed
                message:
                  description: What the run waits for, its result, or its error.
                  type: string
                error:
                  description: The code of the error, if the run has failed.
                  type: string
                snapshot:
                  description: The id of the snapshot.
                  type: string
                repository:
                  description: The BackupRepository.
                  type: string
                job:
                  description: The name of the last Job, in the operator's namespace.
                  type: string
                startTime:
                  description: When the run was started.
                  type: string
                  format: date-time
                completionTime:
                  description: When the run succeeded or failed.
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
                size:
                  description: The size of the backup in bytes.
                  type: integer
                gaps:
                  description: The gaps that were open when the backup was saved.
                  type: array
                  items:
                    description: Something that a backup lacks or holds inconsistently.
                    type: object
                    required:
                      - id
                      - code
                      - message
                    properties:
                      id:
                        description: For the annotation accept-gaps of the cluster.
                        type: string
                      code:
                        type: string
                      message:
                        type: string
      subresources:
        status: {}
