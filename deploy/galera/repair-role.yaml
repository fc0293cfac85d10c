# What `repair` needs beside that: it suspends the MariaDB, and takes its StatefulSet away for a moment, so that a single
# pod stays away while the others run; if none serves, it scales the StatefulSet to 0 and back. Whoever may do that may
# stop the database: only for the account that repairs.
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata:
  name: hasteward-galera-repair
  labels:
    app.kubernetes.io/name: hasteward
rules:
  - apiGroups: [k8s.mariadb.com]
    resources: [mariadbs, mariadbs/status]
    verbs: [patch]
  - apiGroups: [apps]
    resources: [statefulsets]
    verbs: [create, patch, delete]
  # A recovery Job of the operator that fails on damaged files. Without this, a repair waits up to five minutes longer.
  - apiGroups: [batch]
    resources: [jobs]
    verbs: [delete]
