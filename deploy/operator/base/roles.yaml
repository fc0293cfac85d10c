# In the namespaces of the databases: discover, watch and triage clusters, and annotate their objects. Triage runs
# read-only queries in the pods, but Kubernetes cannot limit pods/exec to these.
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: hasteward-operator
  labels:
    app.kubernetes.io/name: hasteward
rules:
  - apiGroups: [postgresql.cnpg.io]
    resources: [clusters]
    verbs: [get, list, watch, patch]
  # After each triage, the operator checks that the WAL archive has a base backup.
  - apiGroups: [postgresql.cnpg.io]
    resources: [backups]
    verbs: [list]
  - apiGroups: [barmancloud.cnpg.io]
    resources: [objectstores]
    verbs: [get]
  - apiGroups: [k8s.mariadb.com]
    resources: [mariadbs]
    verbs: [get, list, watch, patch]
  - apiGroups: [apps]
    resources: [statefulsets]
    verbs: [get, list, watch, patch]
  - apiGroups: [clinic.hasteward.prplanit.com]
    resources: [standalonedatabases]
    verbs: [get, list, watch, patch]
  # Finished ones are removed when there are too many.
  - apiGroups: [clinic.hasteward.prplanit.com]
    resources: [databasebackups, databaserestores]
    verbs: [list, watch, delete]
  - apiGroups: [clinic.hasteward.prplanit.com]
    resources: [databasebackups/status, databaserestores/status]
    verbs: [patch]
  # With get, short queries share one exec. Without it, each query takes its own.
  - apiGroups: [""]
    resources: [pods]
    verbs: [get, list]
  - apiGroups: [""]
    resources: [persistentvolumeclaims]
    verbs: [list]
  # Triage names the quota that keeps a member from being created.
  - apiGroups: [""]
    resources: [resourcequotas]
    verbs: [list]
  # An exec over WebSocket is authorized twice: as get, and as create.
  - apiGroups: [""]
    resources: [pods/exec]
    verbs: [get, create]
  # Triage reads the log of a server that does not start.
  - apiGroups: [""]
    resources: [pods/log]
    verbs: [get]
  # Before a repair, the operator checks for an unfinished one, and for the Lease of another run.
  - apiGroups: [""]
    resources: [configmaps]
    verbs: [get]
  - apiGroups: [coordination.k8s.io]
    resources: [leases]
    verbs: [get]
  # `kubectl describe` shows the Events of a cluster.
  - apiGroups: [""]
    resources: [events]
    verbs: [create, get, patch]
---
# BackupPolicies and BackupRepositories are cluster-scoped.
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: hasteward-policies
  labels:
    app.kubernetes.io/name: hasteward
rules:
  - apiGroups: [clinic.hasteward.prplanit.com]
    resources: [backuppolicies, backuprepositories]
    verbs: [list, watch]
  - apiGroups: [clinic.hasteward.prplanit.com]
    resources: [backuppolicies/status, backuprepositories/status]
    verbs: [patch]
---
# Each Job reads its BackupRepositories. A prune also reads all BackupPolicies.
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: hasteward-run-policies
  labels:
    app.kubernetes.io/name: hasteward
rules:
  - apiGroups: [clinic.hasteward.prplanit.com]
    resources: [backuprepositories]
    verbs: [get]
  - apiGroups: [clinic.hasteward.prplanit.com]
    resources: [backuppolicies]
    verbs: [list]
---
# In the operator's own namespace: leader election and Jobs.
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata:
  name: hasteward-operator-own
  labels:
    app.kubernetes.io/name: hasteward
rules:
  - apiGroups: [coordination.k8s.io]
    resources: [leases]
    verbs: [get, create, update]
  - apiGroups: [batch]
    resources: [jobs]
    verbs: [list, watch, create, patch, delete]
  # The result of a Job is in the status of its pod. The image for Jobs is that of the operator's own pod.
  - apiGroups: [""]
    resources: [pods]
    verbs: [get, list]
  # If the pod of a Job is refused or its volume cannot be mounted, only an Event says why.
  - apiGroups: [""]
    resources: [events]
    verbs: [list]
---
# For Jobs: the passwords of repositories, and the credentials of their backends. If a BackupRepository refers to a
# Secret in another namespace, create a Role like this one there.
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata:
  name: hasteward-run-own
  labels:
    app.kubernetes.io/name: hasteward
rules:
  - apiGroups: [""]
    resources: [secrets]
    verbs: [get]
