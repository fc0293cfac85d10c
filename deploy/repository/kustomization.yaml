# A repository on a volume in the cluster, for the operator: `kubectl apply --server-side -k deploy/repository`.
# First create the Secret with its password, and also keep the password somewhere else:
#
#   kubectl create secret generic restic-password -n hasteward --from-literal=password="$(openssl rand -base64 30)"
apiVersion: kustomize.config.k8s.io/v1beta1
kind: Kustomization
namespace: hasteward
resources:
  - volume.yaml
  - repository.yaml
  - init.yaml
images:
  - name: hasteward
    newTag: 0.2.4
