{{- /* The objects of deploy/repository. An uninstall leaves the claim and the BackupRepository. */}}
{{- if .Values.repository.enabled }}
{{- $values := .Values.repository }}
{{- $name := include "hasteward.repository" . }}
{{- $namespace := .Release.Namespace }}
{{- $kept := dict "name" $name "annotations" (dict "helm.sh/resource-policy" "keep") }}
{{- $repository := .Files.Get "manifests/repository/repository.yaml" | fromYaml }}
{{- $job := .Files.Get "manifests/repository/init.yaml" | fromYaml }}
{{- $restic := $repository.spec.restic }}
{{- $pod := $job.spec.template.spec }}
{{- $container := first $pod.containers }}

{{- if $values.url }}
  {{- $_ := set $restic "repository" $values.url }}
  {{- $_ := unset $restic "volumeClaim" }}
  {{- $_ := set $pod "volumes" (rest $pod.volumes) }}
  {{- $_ := set $container "volumeMounts" (rest $container.volumeMounts) }}
{{- else }}
  {{- $_ := set $restic "volumeClaim" $name }}
  {{- $_ := set (first $pod.volumes).persistentVolumeClaim "claimName" $name }}
  {{- $claim := .Files.Get "manifests/repository/volume.yaml" | fromYaml }}
  {{- $_ := mergeOverwrite $claim.metadata $kept (dict "namespace" $namespace) }}
  {{- $_ := set $claim.spec.resources.requests "storage" $values.claim.size }}
  {{- include "hasteward.set" (list $claim.spec (dict "accessModes" (list $values.claim.accessMode) "storageClassName" $values.claim.storageClass)) }}
---
{{ toYaml $claim }}
{{- end }}

{{- $_ := mergeOverwrite $repository.metadata $kept (include "hasteward.owned" . | fromYaml) }}
{{- $_ := mergeOverwrite $restic.passwordSecretRef (dict "name" (include "hasteward.passwordSecret" .) "namespace" $namespace) }}
{{- with $values.envSecret }}{{ $_ := set $restic "envSecretRef" (dict "name" . "namespace" $namespace) }}{{ end }}
{{- $_ := mergeOverwrite $repository.spec $values.spec }}
---
{{ toYaml $repository }}

{{- /* Once the operator has opened the repository, no upgrade may put an empty one in the place of a lost one. */}}
{{- $live := dict }}
{{- if .Release.IsUpgrade }}{{ $live = lookup $repository.apiVersion $repository.kind "" $name }}{{ end }}
{{- $opened := hasKey (dig "status" dict $live) "snapshotCount" }}
{{- if not (and $opened (eq $live.spec.restic.repository $restic.repository)) }}
  {{- $hook := dict "helm.sh/hook" "post-install,post-upgrade" "helm.sh/hook-delete-policy" "before-hook-creation,hook-succeeded" }}
  {{- $_ := mergeOverwrite $job.metadata (dict "name" (print "init-" $name | trunc 63 | trimAll "-.") "namespace" $namespace "annotations" $hook) }}
  {{- $_ := set $container "args" (list "init" "--if-missing" (print "--backups-path=kubernetes:" $name)) }}
  {{- include "hasteward.pod" (list . $pod) }}
  {{- include "hasteward.set" (list $container (pick .Values "resources")) }}
  {{- include "hasteward.set" (list $job.spec.template.metadata (dict "labels" .Values.jobLabels "annotations" .Values.jobAnnotations)) }}
---
{{ toYaml $job }}
{{- end }}
{{- end }}
