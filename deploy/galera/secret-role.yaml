# The Secret with root's password, which the client program in a member's pod is given. These are its names in the
# examples of mariadb-operator. Write yours here if spec.rootPasswordSecretKeyRef of the MariaDB has another.
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata:
  name: hasteward-galera-secret
  labels:
    app.kubernetes.io/name: hasteward
rules:
  - apiGroups: [""]
    resources: [secrets]
    resourceNames: [mariadb, mariadb-root]
    verbs: [get]
