apiVersion: clinic.hasteward.prplanit.com/v1alpha1
kind: BackupRepository
metadata:
  name: local-backups
  annotations:
    # The operator gives that Job a minute before it opens the repository.
    clinic.hasteward.prplanit.com/has-init-job: "true"
    # It stays when it is removed from Git, like the PVC.
    argocd.argoproj.io/sync-options: Prune=false,Delete=false
    kustomize.toolkit.fluxcd.io/prune: disabled
spec:
  restic:
    repository: /backups/restic/local
    volumeClaim: local-backups
    passwordSecretRef:
      name: restic-password
      namespace: hasteward
      key: password
