# A namespace for the scratch servers of `hasteward verify` and of a point-in-time recovery of MariaDB or MySQL,
# and the role they need: `kubectl apply -k deploy/verify`.
# Bind the role to hasteward's account, then run `hasteward verify ... --scratch-namespace hasteward-drills`.
apiVersion: kustomize.config.k8s.io/v1beta1
kind: Kustomization
namespace: hasteward-drills
resources:
  - namespace.yaml
  - role.yaml
