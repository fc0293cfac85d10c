# The roles, once per cluster: `kubectl apply -k deploy/rbac`.
# The first four have no effect until they are bound; namespace/ binds view, backup and repair in one namespace.
apiVersion: kustomize.config.k8s.io/v1beta1
kind: Kustomization
resources:
  - view.yaml
  - backup.yaml
  - repair.yaml
  - recover.yaml
  - tenants.yaml
