# For `restore --at` and `verify --method native` on CloudNativePG, in addition to hasteward-repair: they recover into a
# scratch Cluster beside the source. RBAC cannot limit this to scratch Clusters, so an account with this role can delete
# every Cluster of the namespace, with its volumes. Nothing binds it. For the operator's Jobs in the namespace db:
#
#   kubectl create rolebinding hasteward-recover -n db --clusterrole=hasteward-recover --serviceaccount=hasteward:hasteward-run
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: hasteward-recover
  labels:
    app.kubernetes.io/name: hasteward
rules:
  - apiGroups: [postgresql.cnpg.io]
    resources: [clusters]
    verbs: [create, delete]
  # Each scratch Cluster has a Lease, which shows that its run is alive.
  - apiGroups: [coordination.k8s.io]
    resources: [leases]
    verbs: [delete]
  # Where the Barman Cloud plugin keeps the archive.
  - apiGroups: [barmancloud.cnpg.io]
    resources: [objectstores]
    verbs: [get]
