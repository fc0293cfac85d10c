# The privileges of hasteward-backup, and those for restores and repairs. A restore also reads the objects that refer to the
# databases that it replaces. A repair also sets annotations of the Cluster, deletes pods, creates a temporary volume,
# and runs helper pods on the members' volumes. With the privilege to create pods, an account can read every Secret of the
# namespace.
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: hasteward-repair
  labels:
    app.kubernetes.io/name: hasteward
rules:
  - apiGroups: [""]
    resources: [pods]
    verbs: [get, list, create, delete, patch]
  - apiGroups: [""]
    resources: [persistentvolumeclaims]
    verbs: [list, create, delete]
  # Triage names the quota that keeps a member from being created.
  - apiGroups: [""]
    resources: [resourcequotas]
    verbs: [list]
  - apiGroups: [postgresql.cnpg.io]
    resources: [clusters]
    verbs: [get, list, patch]
  # A promotion sets the new primary, and a repair takes a stopped replica out of the status.
  - apiGroups: [postgresql.cnpg.io]
    resources: [clusters/status]
    verbs: [patch]
  - apiGroups: [postgresql.cnpg.io]
    resources: [poolers, databases, publications, subscriptions]
    verbs: [list]
  - apiGroups: [postgresql.cnpg.io]
    resources: [backups]
    verbs: [get, list, create]
  - apiGroups: [""]
    resources: [pods/exec]
    verbs: [get, create]
  # Triage reads the log of a server that does not start.
  - apiGroups: [""]
    resources: [pods/log]
    verbs: [get]
  # The journal of a repair: the next run uses it to finish or undo an interrupted one.
  - apiGroups: [""]
    resources: [configmaps]
    verbs: [get, create, update, delete]
  - apiGroups: [coordination.k8s.io]
    resources: [leases]
    verbs: [get, create, update]
  # The run of a DatabaseRestore writes its id there before it changes anything, so that no second run does.
  - apiGroups: [clinic.hasteward.prplanit.com]
    resources: [databaserestores]
    verbs: [get]
  - apiGroups: [clinic.hasteward.prplanit.com]
    resources: [databaserestores/status]
    verbs: [patch]
  # A DatabaseRestore gets no backup that is older than its namespace.
  - apiGroups: [""]
    resources: [namespaces]
    verbs: [get]
  # The clusters of the other engines, for `get status`.
  - apiGroups: [k8s.mariadb.com]
    resources: [mariadbs]
    verbs: [list]
  - apiGroups: [apps]
    resources: [statefulsets]
    verbs: [list]
  - apiGroups: [clinic.hasteward.prplanit.com]
    resources: [standalonedatabases, backuppolicies, backuprepositories]
    verbs: [list]
