# Triage and backups. With pods/exec, an account can do everything that the pods can: bind this only where needed.
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: hasteward-backup
  labels:
    app.kubernetes.io/name: hasteward
rules:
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
  - apiGroups: [postgresql.cnpg.io]
    resources: [clusters]
    verbs: [get, list]
  # For `backup --method native`: create a Backup, read its status, and find one that blocks it.
  - apiGroups: [postgresql.cnpg.io]
    resources: [backups]
    verbs: [get, list, create]
  # An exec over WebSocket is authorized twice: as get, and as create.
  - apiGroups: [""]
    resources: [pods/exec]
    verbs: [get, create]
  # Triage reads the log of a server that does not start.
  - apiGroups: [""]
    resources: [pods/log]
    verbs: [get]
  # Triage reports a repair that was interrupted, from its journal.
  - apiGroups: [""]
    resources: [configmaps]
    verbs: [get]
  # The Lease that prevents two runs at the same time.
  - apiGroups: [coordination.k8s.io]
    resources: [leases]
    verbs: [get, create, update]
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
