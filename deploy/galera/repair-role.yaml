# Additional privileges for `repair`. It suspends the MariaDB and briefly deletes its StatefulSet, so that a single
# pod stays down while the others run. If no member serves, it scales the StatefulSet to 0 and back. This role can
# stop the database, so bind it only to the account that repairs.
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
  # Points the primary Service at a serving member while the operator is suspended. Without this, clients wait longer.
  - apiGroups: [""]
    resources: [services]
    verbs: [get, patch]
  # Takes a stopped member out of the secondary Service meanwhile. Without this, its share of the connections fails.
  - apiGroups: [discovery.k8s.io]
    resources: [endpointslices]
    verbs: [get, patch]
