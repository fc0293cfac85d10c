# The operator's account gets the privileges that the account of the Jobs has otherwise.
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRoleBinding
metadata:
  name: hasteward-inside
  labels:
    app.kubernetes.io/name: hasteward
roleRef:
  apiGroup: rbac.authorization.k8s.io
  kind: ClusterRole
  name: hasteward-repair
subjects:
  - kind: ServiceAccount
    name: hasteward-operator
    namespace: hasteward
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRoleBinding
metadata:
  name: hasteward-inside-policies
  labels:
    app.kubernetes.io/name: hasteward
roleRef:
  apiGroup: rbac.authorization.k8s.io
  kind: ClusterRole
  name: hasteward-run-policies
subjects:
  - kind: ServiceAccount
    name: hasteward-operator
    namespace: hasteward
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata:
  name: hasteward-inside-secrets
  namespace: hasteward
  labels:
    app.kubernetes.io/name: hasteward
roleRef:
  apiGroup: rbac.authorization.k8s.io
  kind: Role
  name: hasteward-run-own
subjects:
  - kind: ServiceAccount
    name: hasteward-operator
    namespace: hasteward
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata:
  name: hasteward-inside
  namespace: hasteward-drills
  labels:
    app.kubernetes.io/name: hasteward
roleRef:
  apiGroup: rbac.authorization.k8s.io
  kind: Role
  name: hasteward-verify
subjects:
  - kind: ServiceAccount
    name: hasteward-operator
    namespace: hasteward
---
# Without Jobs, tasks are saved as ConfigMaps.
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata:
  name: hasteward-inside
  namespace: hasteward
  labels:
    app.kubernetes.io/name: hasteward
rules:
  - apiGroups: [""]
    resources: [configmaps]
    verbs: [list, watch, create, patch, delete]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata:
  name: hasteward-inside
  namespace: hasteward
  labels:
    app.kubernetes.io/name: hasteward
roleRef:
  apiGroup: rbac.authorization.k8s.io
  kind: Role
  name: hasteward-inside
subjects:
  - kind: ServiceAccount
    name: hasteward-operator
    namespace: hasteward
