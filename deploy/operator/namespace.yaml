apiVersion: v1
kind: Namespace
metadata:
  name: hasteward
  # The password and the PVC would be deleted with it.
  annotations:
    argocd.argoproj.io/sync-options: Prune=false,Delete=false
    kustomize.toolkit.fluxcd.io/prune: disabled
  labels:
    app.kubernetes.io/name: hasteward
    # No pod of hasteward needs more.
    pod-security.kubernetes.io/enforce: restricted
