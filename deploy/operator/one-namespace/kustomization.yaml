# The operator in the namespace of the databases, without privileges in others. Set the name of that namespace here, then
# `kubectl apply --server-side -k deploy/operator/one-namespace`. Before that, an administrator must apply deploy/crds
# and deploy/rbac once, because custom resource definitions and ClusterRoles are cluster-scoped.
apiVersion: kustomize.config.k8s.io/v1beta1
kind: Kustomization
namespace: db
resources:
  - ../base
  - here.yaml
patches:
  - target: {kind: Deployment, name: hasteward-operator}
    patch: |-
      - op: add
        path: /spec/template/spec/containers/0/env/-
        value:
          name: HASTEWARD_NAMESPACE
          valueFrom: {fieldRef: {fieldPath: metadata.namespace}}
# These bindings are cluster-scoped. With the namespace in their names, another installation does not replace them.
replacements:
  - source: {kind: Deployment, name: hasteward-operator, fieldPath: metadata.namespace}
    targets:
      - select: {kind: ClusterRoleBinding}
        fieldPaths: [metadata.name]
        options: {delimiter: -in-, index: 1}
