# Made by tools/crds from the models; do not edit.
apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata:
  name: databaserestores.clinic.hasteward.prplanit.com
  labels:
    app.kubernetes.io/version: 0.2.4
spec:
  group: clinic.hasteward.prplanit.com
  scope: Namespaced
  names:
    kind: DatabaseRestore
    listKind: DatabaseRestoreList
    plural: databaserestores
    singular: databaserestore
    shortNames:
      - dbr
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
        - name: Token
          type: string
          jsonPath: .status.token
        - name: Run
          type: string
          jsonPath: .status.run
          priority: 1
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
          description: One restore into a cluster, or the undo of one. It runs at most once.
          type: object
          required:
            - spec
          properties:
            spec:
              description: Restore a backup or a past moment into the cluster, or undo a restore. What is replaced
                is kept.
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
                  description: A BackupRepository from repositories or copyTo in the policy of the source or the
                    target. The default is the first.
                  type: string
                  maxLength: 253
                  minLength: 1
                  pattern: ^[a-z0-9]([a-z0-9.-]*[a-z0-9])?$
                snapshot:
                  description: Snapshot id, `latest` (the newest proven backup) or `latest-verified` (the newest
                    that passed a restore test).
                  type: string
                  default: latest
                  maxLength: 600
                  pattern: ^([0-9a-f]{4,64}|latest|latest-verified)?$
                at:
                  description: Recover the data of this moment from the WAL or binlog, instead of a backup. A time
                    with its zone, such as 2026-12-29T14:31:00+01:00, or latest for the end of the saved logs. With
                    latest, snapshot selects the logs that continue that backup.
                  type: string
                  pattern: ^([0-9]{4}-[0-9]{2}-[0-9]{2}[T ][0-9]{2}:[0-9]{2}(:[0-9]{2}(\.[0-9]{1,6})?)?(Z|[+-][0-9]{2}:[0-9]{2})|latest)$
                before:
                  description: Recover to just before this transaction. hasteward get changes lists the ids.
                  type: string
                  maxLength: 255
                  pattern: ^[^\x00-\x1f\x7f]+$
                fromCluster:
                  description: Restore a backup of this other cluster, given as [ENGINE/]NAMESPACE/CLUSTER. A source
                    in another namespace must list this namespace in its annotation restore-to.
                  type: string
                  maxLength: 600
                  pattern: ^(([a-z0-9]([a-z0-9.-]*[a-z0-9])?/){1,2}[a-z0-9]([a-z0-9.-]*[a-z0-9])?)?$
                originalIsGone:
                  description: Confirm that the server that was backed up is permanently gone, so that its database
                    events, jobs and subscriptions may run here. All its roles are restored. Without it, fromCluster
                    makes a copy in which all that is off. The source must be in this namespace.
                  type: boolean
                  default: false
                databases:
                  description: Only these databases; by default all of the backup.
                  type: array
                  items:
                    type: string
                    maxLength: 255
                    pattern: ^[^\x00-\x1f\x7f]+$
                  maxItems: 100
                table:
                  description: Only this table of the database; SCHEMA.TABLE if the database has schemas.
                  type: string
                  maxLength: 600
                  pattern: ^([^\x00-\x1f\x7f]+)?$
                as:
                  description: Restore the database or table under this new name. Nothing is replaced.
                  type: string
                  maxLength: 600
                  pattern: ^([^\x00-\x1f\x7f]+)?$
                skipBroken:
                  description: Skip and list the indexes, constraints and views that cannot be created. No safety
                    check is overridden.
                  type: boolean
                  default: false
                undo:
                  description: 'Undo a restore instead: the one with this status.run, or the latest.'
                  type: string
                  pattern: ^([0-9a-f]{16}|latest)?$
                confirm:
                  description: Set this to status.token to confirm an undo, or a plan that replaces live data. Any
                    other text makes every plan wait.
                  type: string
                  maxLength: 100
            status:
              description: The status that the operator writes. The conditions are Planned, Complete and Failed.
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
                plan:
                  description: What the run will do, as a dry run has found. An ellipsis marks where it was shortened.
                  type: object
                  properties:
                    title:
                      type: string
                    steps:
                      type: array
                      items:
                        type: string
                    replaces:
                      description: The live data that is replaced.
                      type: array
                      items:
                        type: string
                    subjects:
                      description: The first few of these, without details such as sizes.
                      type: string
                    lacks:
                      description: What will not come back, each with its reason and remedy.
                      type: array
                      items:
                        type: string
                    notes:
                      type: array
                      items:
                        type: string
                    warnings:
                      type: array
                      items:
                        type: string
                    snapshot:
                      description: The full id of the snapshot.
                      type: string
                    manifest:
                      description: The full id of its manifest.
                      type: string
                token:
                  description: A digest of this object's UID, the target, the snapshot or moment and what is replaced.
                  type: string
                run:
                  description: The id of the run, written before it changes any live data.
                  type: string
                wait:
                  description: What the running restore is waiting for, in its own words.
                  type: string
                restored:
                  description: The data that was restored.
                  type: array
                  items:
                    type: string
                kept:
                  description: Where the pre-restore copies are.
                  type: array
                  items:
                    type: string
                undoneRuns:
                  description: The status.run of each restore that was undone.
                  type: array
                  items:
                    type: string
                lacks:
                  description: What has not come back, each with its reason and remedy. If an ellipsis shortens
                    the list, the log of the Job has all of it.
                  type: array
                  items:
                    type: string
                skipped:
                  description: The objects among these, after skipBroken.
                  type: array
                  items:
                    type: string
                lastCommit:
                  description: The newest transaction in the recovered data.
                  type: string
                  format: date-time
                lastCommitPosition:
                  description: The WAL or binlog position of lastCommit.
                  type: string
                savedUntil:
                  description: Where the logs end, if the recovery has read them from the repository.
                  type: string
                  format: date-time
                expires:
                  description: When prune may remove the recovered snapshot.
                  type: string
                  format: date-time
      subresources:
        status: {}
