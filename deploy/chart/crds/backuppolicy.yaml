# Made by tools/crds from the models; do not edit.
apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata:
  name: backuppolicies.clinic.hasteward.prplanit.com
  labels:
    app.kubernetes.io/version: 0.2.4
spec:
  group: clinic.hasteward.prplanit.com
  scope: Cluster
  names:
    kind: BackupPolicy
    listKind: BackupPolicyList
    plural: backuppolicies
    singular: backuppolicy
    shortNames:
      - bp
      - bpol
  versions:
    - name: v1alpha1
      served: true
      storage: true
      additionalPrinterColumns:
        - name: Backup
          type: string
          jsonPath: .spec.backupSchedule
        - name: Triage
          type: string
          jsonPath: .spec.triageSchedule
        - name: Mode
          type: string
          jsonPath: .spec.mode
        - name: Method
          type: string
          jsonPath: .spec.method
          priority: 1
        - name: Repositories
          type: string
          jsonPath: .spec.repositories
          priority: 1
        - name: Suspended
          type: boolean
          jsonPath: .spec.suspend
        - name: Clusters
          type: integer
          jsonPath: .status.clusters
        - name: Ready
          type: string
          jsonPath: .status.conditions[?(@.type=="Ready")].status
        - name: Kept
          type: string
          jsonPath: .status.conditions[?(@.type=="Kept")].status
        - name: Attention
          type: string
          jsonPath: .status.conditions[?(@.type=="NeedsAttention")].reason
          priority: 1
        - name: Age
          type: date
          jsonPath: .metadata.creationTimestamp
      schema:
        openAPIV3Schema:
          description: Schedules, repositories and retention for the clusters that refer to it.
          type: object
          required:
            - spec
          properties:
            spec:
              description: What the operator does for the clusters whose annotation clinic.hasteward.prplanit.com/policy
                has the name of this policy. Other annotations override single fields for one cluster.
              type: object
              properties:
                backupSchedule:
                  description: When backups are made; never if empty.
                  type: string
                  maxLength: 100
                  x-kubernetes-validations:
                    - message: a schedule has five fields (minute, hour, day of month, month, day of week), as in
                        '0 2 * * *', or is one of @hourly, @daily, @weekly, @monthly, @yearly, never
                      rule: self.matches('^ *([^ @]+( +[^ ]+){4}|@(hourly|daily|midnight|weekly|monthly|yearly|annually)|never)?
                        *$')
                logsSchedule:
                  description: When the new part of the binlog is saved in the first of repositories, for example
                    H/5 * * * *; never if empty. It does not apply to clusters of other databases.
                  type: string
                  maxLength: 100
                  x-kubernetes-validations:
                    - message: a schedule has five fields (minute, hour, day of month, month, day of week), as in
                        '0 2 * * *', or is one of @hourly, @daily, @weekly, @monthly, @yearly, never
                      rule: self.matches('^ *([^ @]+( +[^ ]+){4}|@(hourly|daily|midnight|weekly|monthly|yearly|annually)|never)?
                        *$')
                logsMayContain:
                  description: The databases and table patterns whose changes may be in the saved logs, although
                    a cluster's annotations leave them out of its backups. No annotation overrides this.
                  type: array
                  items:
                    type: string
                    maxLength: 255
                    minLength: 1
                  maxItems: 1000
                triageSchedule:
                  description: When the clusters are triaged; never if empty.
                  type: string
                  maxLength: 100
                  x-kubernetes-validations:
                    - message: a schedule has five fields (minute, hour, day of month, month, day of week), as in
                        '0 2 * * *', or is one of @hourly, @daily, @weekly, @monthly, @yearly, never
                      rule: self.matches('^ *([^ @]+( +[^ ]+){4}|@(hourly|daily|midnight|weekly|monthly|yearly|annually)|never)?
                        *$')
                mode:
                  description: 'What the operator may do. triage: everything except repairs. repair: also repair
                    members that stay unhealthy. disabled: nothing, not even backups.'
                  type: string
                  default: triage
                  enum:
                    - triage
                    - repair
                    - disabled
                repositories:
                  description: The BackupRepositories in which backups are stored.
                  type: array
                  items:
                    type: string
                    maxLength: 253
                    minLength: 1
                    pattern: ^[a-z0-9]([a-z0-9.-]*[a-z0-9])?$
                  maxItems: 20
                  x-kubernetes-list-type: set
                retention:
                  description: How many backups of each cluster are kept. A backup is kept if any of the rules keeps
                    it. The newest proven and the newest verified backup are always kept.
                  type: object
                  default:
                    keepLast: 7
                    keepDaily: 30
                    keepWeekly: 12
                    keepMonthly: 24
                    keepYearly: 0
                    keepAfterLoss: 30
                    keepLogs: 7
                  properties:
                    keepLast:
                      description: Keep the last N backups.
                      type: integer
                      default: 7
                      maximum: 100000
                      minimum: 0
                    keepDaily:
                      description: Keep the newest backup of each of the last N days that have one.
                      type: integer
                      default: 30
                      maximum: 100000
                      minimum: 0
                    keepWeekly:
                      description: Keep the newest backup of each of the last N weeks that have one.
                      type: integer
                      default: 12
                      maximum: 100000
                      minimum: 0
                    keepMonthly:
                      description: Keep the newest backup of each of the last N months that have one.
                      type: integer
                      default: 24
                      maximum: 100000
                      minimum: 0
                    keepYearly:
                      description: Keep the newest backup of each of the last N years that have one.
                      type: integer
                      default: 0
                      maximum: 100000
                      minimum: 0
                    keepWithin:
                      description: Keep all backups of this period before the newest one, for example 14d or 1y5m7d2h.
                      type: string
                      maxLength: 30
                      pattern: ^([0-9]+[ymdh])*$
                    keepAfterLoss:
                      description: When a database, a path or a top-level file or folder has gone or halved, keep
                        the last backup before that for N days; 0 turns this off.
                      type: integer
                      default: 30
                      maximum: 100000
                      minimum: 0
                    keepLogs:
                      description: Keep the saved logs of N days before the newest, and the backups that they continue.
                      type: integer
                      default: 7
                      maximum: 100000
                      minimum: 0
                  x-kubernetes-validations:
                    - message: 'the retention keeps nothing: every value is 0'
                      rule: self.keepLast + self.keepDaily + self.keepWeekly + self.keepMonthly + self.keepYearly
                        > 0 || (has(self.keepWithin) && self.keepWithin.matches('[1-9]'))
                healTimeout:
                  description: Seconds to wait for a member to become healthy.
                  type: integer
                  default: 600
                  minimum: 1
                deleteTimeout:
                  description: Seconds to wait until an object is deleted.
                  type: integer
                  default: 300
                  minimum: 1
                method:
                  description: 'Who makes the backups: hasteward (dump), the database''s own operator (native),
                    or both.'
                  type: string
                  default: dump
                  enum:
                    - dump
                    - native
                    - both
                copyTo:
                  description: The BackupRepositories to which new backups are copied, from the first of repositories.
                  type: array
                  items:
                    type: string
                    maxLength: 253
                    minLength: 1
                    pattern: ^[a-z0-9]([a-z0-9.-]*[a-z0-9])?$
                  maxItems: 20
                  x-kubernetes-list-type: set
                verifySchedule:
                  description: When the newest backup is restored into a scratch server and compared; never if empty.
                  type: string
                  maxLength: 100
                  x-kubernetes-validations:
                    - message: a schedule has five fields (minute, hour, day of month, month, day of week), as in
                        '0 2 * * *', or is one of @hourly, @daily, @weekly, @monthly, @yearly, never
                      rule: self.matches('^ *([^ @]+( +[^ ]+){4}|@(hourly|daily|midnight|weekly|monthly|yearly|annually)|never)?
                        *$')
                verifyNamespace:
                  description: The namespace for the scratch servers of restore tests, and of point-in-time recoveries
                    from binary logs; deploy/verify creates it.
                  type: string
                  default: hasteward-drills
                  maxLength: 253
                  minLength: 1
                  pattern: ^[a-z0-9]([a-z0-9.-]*[a-z0-9])?$
                verifyPullSecrets:
                  description: The Secrets in that namespace with which the images of scratch servers are pulled.
                  type: array
                  items:
                    type: string
                    maxLength: 253
                    minLength: 1
                    pattern: ^[a-z0-9]([a-z0-9.-]*[a-z0-9])?$
                  maxItems: 20
                  x-kubernetes-list-type: set
                nativeVerifySchedule:
                  description: When a point-in-time recovery is tested in a scratch server; never if empty. Binary
                    logs are tested only with a logsSchedule. A WAL archive needs the role hasteward-recover in
                    the cluster's namespace.
                  type: string
                  maxLength: 100
                  x-kubernetes-validations:
                    - message: a schedule has five fields (minute, hour, day of month, month, day of week), as in
                        '0 2 * * *', or is one of @hourly, @daily, @weekly, @monthly, @yearly, never
                      rule: self.matches('^ *([^ @]+( +[^ ]+){4}|@(hourly|daily|midnight|weekly|monthly|yearly|annually)|never)?
                        *$')
                checkSchedule:
                  description: When the repositories are checked for damage; never if empty.
                  type: string
                  maxLength: 100
                  x-kubernetes-validations:
                    - message: a schedule has five fields (minute, hour, day of month, month, day of week), as in
                        '0 2 * * *', or is one of @hourly, @daily, @weekly, @monthly, @yearly, never
                      rule: self.matches('^ *([^ @]+( +[^ ]+){4}|@(hourly|daily|midnight|weekly|monthly|yearly|annually)|never)?
                        *$')
                pruneSchedule:
                  description: When backups that the retention does not keep are removed from the repositories;
                    never if empty. H is a minute or hour that is derived from the name, so that not all run at
                    once.
                  type: string
                  default: H H * * *
                  maxLength: 100
                  x-kubernetes-validations:
                    - message: a schedule has five fields (minute, hour, day of month, month, day of week), as in
                        '0 2 * * *', or is one of @hourly, @daily, @weekly, @monthly, @yearly, never
                      rule: self.matches('^ *([^ @]+( +[^ ]+){4}|@(hourly|daily|midnight|weekly|monthly|yearly|annually)|never)?
                        *$')
                timeZone:
                  description: The time zone of the schedules and of the retention's days, for example Europe/Berlin.
                  type: string
                  default: Etc/UTC
                  maxLength: 100
                  minLength: 1
                  pattern: ^[A-Za-z0-9_+/-]+$
                suspend:
                  description: If true, no new runs are started.
                  type: boolean
                  default: false
              x-kubernetes-validations:
                - message: copyTo contains a repository that is also in repositories
                  rule: '!has(self.copyTo) || !has(self.repositories) || self.copyTo.all(one, !(one in self.repositories))'
            status:
              description: The status that the operator writes. The conditions are Ready, Kept and NeedsAttention.
              type: object
              properties:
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
                clusters:
                  description: The number of clusters with this policy.
                  type: integer
                unwritten:
                  description: The clusters and repositories whose own status the operator cannot write, and why.
                  type: array
                  items:
                    description: An object to which the operator cannot write.
                    type: object
                    required:
                      - name
                      - message
                    properties:
                      name:
                        description: ENGINE/NAMESPACE/NAME of a cluster, or the name of a BackupRepository.
                        type: string
                      message:
                        type: string
                unlisted:
                  description: What the operator cannot list, and why.
                  type: array
                  items:
                    description: An engine whose clusters the operator cannot list.
                    type: object
                    required:
                      - engine
                      - message
                    properties:
                      engine:
                        type: string
                      message:
                        type: string
                protected:
                  description: The clusters whose disappearance is reported, as ENGINE/NAMESPACE/NAME.
                  type: array
                  items:
                    type: string
                missing:
                  description: Those of them that have disappeared.
                  type: array
                  items:
                    description: A protected cluster that the operator no longer finds.
                    type: object
                    required:
                      - name
                      - since
                    properties:
                      name:
                        description: ENGINE/NAMESPACE/NAME.
                        type: string
                      since:
                        description: When the operator noticed it.
                        type: string
                        format: date-time
                      unseen:
                        description: Why it cannot be listed. Without this, it was deleted.
                        type: string
                      lastBackup:
                        description: The time of its last backup.
                        type: string
                        format: date-time
                      repository:
                        description: The BackupRepository that has that backup.
                        type: string
                uncoveredTold:
                  description: Clusters without a policy have been reported if they were created by this time.
                  type: string
                  format: date-time
      subresources:
        status: {}
