apiVersion: kustomize.config.k8s.io/v1beta1
kind: Kustomization
resources:
  - backuppolicy.yaml
  - backuprepository.yaml
  - databasebackup.yaml
  - databaserestore.yaml
  - standalonedatabase.yaml
