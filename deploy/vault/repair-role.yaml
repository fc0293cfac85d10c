# Additional privileges for `repair`, which reseeds a member by deleting its pod and PVC. The StatefulSet recreates
# both. Deleting a PVC deletes data, so bind this role only to the account that repairs.
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata:
  name: hasteward-vault-repair
  labels:
    app.kubernetes.io/name: hasteward
rules:
  - apiGroups: [""]
    resources: [pods, persistentvolumeclaims]
    verbs: [get, delete]
  # The journal of a repair: another run uses it to finish or undo an interrupted one.
  - apiGroups: [""]
    resources: [configmaps]
    verbs: [get, create, update, delete]
