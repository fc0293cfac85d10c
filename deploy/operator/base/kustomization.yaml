# Common to all ways to install the operator. `tools/image` builds the image; import it on every node, or push it to a
# registry and run `kustomize edit set image hasteward=REGISTRY/hasteward:TAG` here.
apiVersion: kustomize.config.k8s.io/v1beta1
kind: Kustomization
resources:
  - accounts.yaml
  - roles.yaml
  - bindings.yaml
  - deployment.yaml
  - network-policy.yaml
images:
  - name: hasteward
    newTag: 0.2.4
