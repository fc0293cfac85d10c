# The privileges of the operator and its Jobs in all namespaces.
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRoleBinding
metadata:
  name: hasteward-operator
  labels:
    app.kubernetes.io/name: hasteward
roleRef:
  apiGroup: rbac.authorization.k8s.io
  kind: ClusterRole
  name: hasteward-operator
subjects:
  # kustomize sets the namespace.
  - kind: ServiceAccount
    name: hasteward-operator
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRoleBinding
metadata:
  name: hasteward-run
  labels:
    app.kubernetes.io/name: hasteward
roleRef:
  apiGroup: rbac.authorization.k8s.io
  kind: ClusterRole
  name: hasteward-repair
subjects:
  - kind: ServiceAccount
    name: hasteward-run
