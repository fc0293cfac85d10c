# For the users of a namespace. They need no exec, no Secret and no password, because the operator does the work.
# Kubernetes adds these privileges to its own roles view, edit and admin. None of them may write a status.
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: hasteward-tenant-view
  labels:
    app.kubernetes.io/name: hasteward
    rbac.authorization.k8s.io/aggregate-to-view: "true"
rules:
  - apiGroups: [clinic.hasteward.prplanit.com]
    resources: [databasebackups, databaserestores]
    verbs: [get, list, watch]
---
# Back up the databases of the namespace.
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: hasteward-tenant-backup
  labels:
    app.kubernetes.io/name: hasteward
    rbac.authorization.k8s.io/aggregate-to-edit: "true"
rules:
  - apiGroups: [clinic.hasteward.prplanit.com]
    resources: [databasebackups]
    verbs: [get, list, watch, create, update, patch, delete]
---
# Replace the data of every database of the namespace.
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: hasteward-tenant-restore
  labels:
    app.kubernetes.io/name: hasteward
    rbac.authorization.k8s.io/aggregate-to-edit: "true"
rules:
  - apiGroups: [clinic.hasteward.prplanit.com]
    resources: [databaserestores]
    verbs: [get, list, watch, create, update, patch, delete]
