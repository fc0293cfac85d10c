# `crds` and `manifests` are copies of the files that kustomize reads: edit those, and run tools/crds.
# The templates only apply the values to them.
apiVersion: v2
name: hasteward
description: An operator that triages, repairs, backs up and restores database clusters
type: application
version: 0.2.4
kubeVersion: ">=1.30.0-0"
keywords: [database, backup, restore, restic]
