# The operator for a small cluster: backups and repairs run in its own pod instead of Jobs, so one account has all
# privileges: `kubectl apply --server-side -k deploy/operator-inside`. If a repository is on a volume, mount that volume
# here, at the path of the repository. If it is ReadWriteOnce, also keep the pods on one node, by a nodeSelector.
apiVersion: kustomize.config.k8s.io/v1beta1
kind: Kustomization
resources:
  - ../operator
  - rights.yaml
patches:
  - target: {kind: Deployment, name: hasteward-operator}
    patch: |-
      - op: replace
        path: /spec/template/spec/containers/0/args
        value: [serve, --inside]
      - op: replace
        path: /spec/template/spec/containers/0/resources
        value: {requests: {cpu: 200m, memory: 512Mi}, limits: {memory: 2Gi}}
