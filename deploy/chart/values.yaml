image:
  repository: hasteward
  # By default, the version of the chart, without what follows a +.
  tag: ""
  # By default, as Kubernetes chooses it.
  pullPolicy: ""
# Names of Secrets, as in a pod: [{name: registry}].
imagePullSecrets: []

# cluster: the databases of all namespaces.
# namespace: only those of the release's namespace, with privileges only there. Several such releases can be installed side by
# side, because the names of their cluster-scoped objects end in -in-NAMESPACE.
scope: cluster

# The namespaces in which the Jobs may create and delete Clusters of CloudNativePG, by the role hasteward-recover.
# A DatabaseRestore with `at` needs that, and so does a policy's nativeVerifySchedule.
recoverNamespaces: []

# For engines that you have added to the image. These privileges apply in the namespaces that `scope` selects.
engineRights:
  # The resources that declare their clusters: [{apiGroups: [example.org], resources: [stores]}].
  # The operator may watch and patch them, its Jobs may read them, and the console may list them.
  clusters: []
  # RBAC rules for the operator and its Jobs.
  triage: []
  # RBAC rules for the Jobs alone: what backups, restores and repairs need.
  jobs: []

# Leave the user and group of the pods to OpenShift.
openShift: false

# For the operator and its Jobs.
nodeSelector: {}
tolerations: []

# For the pods of the Jobs, and for their account hasteward-run: a cloud's workload identity needs these.
jobLabels: {}
jobAnnotations: {}
jobAccountAnnotations: {}

# For the operator alone.
replicas: 2
# More options of `hasteward serve`, such as --job-memory=2Gi.
args: []
env: []
# Merged into the default: 50m of CPU, and 128Mi of memory with a limit of 512Mi. Also for the repository's Job.
resources: {}
affinity: {}
priorityClassName: ""
podLabels: {}
podAnnotations: {}

# A BackupRepository, and a Job that creates the repository once.
repository:
  enabled: true
  # By default, local-backups, or remote-backups with a URL.
  name: ""
  # A URL for restic, such as s3:https://HOST/BUCKET. Without one, the repository is on a PVC.
  url: ""
  # A Secret in the release's namespace with the variables for that URL, such as AWS_ACCESS_KEY_ID.
  envSecret: ""
  # A Secret in the release's namespace with the key `password`. Without one, `helm install` creates restic-password.
  # Argo CD and `helm template` do not: there, create the Secret yourself.
  passwordSecret: ""
  claim:
    size: 50Gi
    # By default, the cluster's default class.
    storageClass: ""
    # With ReadWriteMany, Jobs on different nodes need not wait for each other.
    accessMode: ReadWriteOnce
  # More fields of the BackupRepository: `kubectl explain backuprepository.spec`.
  spec: {}

# A BackupPolicy that stores its backups in that repository. It applies to the databases whose annotation names it.
policy:
  enabled: true
  # By default, `default`.
  name: ""
  # `kubectl explain backuppolicy.spec` has all fields.
  spec:
    backupSchedule: H 2 * * *
    # For MariaDB and MySQL with log_bin: also save the binlog, and test before a backup that it replays.
    # The second schedule also tests the WAL archives of CloudNativePG, which needs recoverNamespaces.
    # logsSchedule: H/5 * * * *
    # nativeVerifySchedule: H 0 * * 0
    triageSchedule: H/15 * * * *
    verifySchedule: H 4 * * 0
    checkSchedule: H 6 * * 6

monitoring:
  # For the Prometheus Operator: a ServiceMonitor with its Service, and a PrometheusRule.
  serviceMonitor: false
  rules: false
  # Labels by which your Prometheus selects these two, such as {release: kube-prometheus-stack}.
  labels: {}
  # A ConfigMap for Grafana's sidecar.
  dashboard: false

# The web console and its API, as the Service hasteward-console. It needs tokensSecret or proxy.
console:
  enabled: false
  # A Secret in the release's namespace whose key `tokens` has a line NAME ROLE TOKEN for each login.
  tokensSecret: ""
  # A sidecar container that authenticates users, with a port named http. Assign their roles in args.
  proxy: {}
  # The address of your Ingress, such as https://backups.example.org. Without one, use `kubectl port-forward`.
  publicUrl: ""
  # If false, the console's account may only read.
  operate: true
  # More options of `hasteward console`, such as --proxy-user=view:*.
  args: []
