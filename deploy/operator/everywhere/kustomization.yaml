# The operator in its own namespace, with privileges in all namespaces.
apiVersion: kustomize.config.k8s.io/v1beta1
kind: Kustomization
namespace: hasteward
resources:
  - ../base
  - bindings.yaml
