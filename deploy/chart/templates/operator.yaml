{{- /* The objects of deploy/operator, in the release's namespace. */}}
{{- $suffix := include "hasteward.suffix" . }}
{{- $drills := print "hasteward-drills" $suffix }}
{{- $scope := ternary "everywhere" "one-namespace" (eq .Values.scope "cluster") }}
{{- $files := printf "manifests/{rbac/*,verify/*,operator/drills,operator/base/*,operator/%s/*}.yaml" $scope }}

{{- /* By role: its verbs on the clusters of added engines, and the other lists of engineRights that it gets. */}}
{{- $forEngines := dict
  "hasteward-operator" (dict "verbs" (list "get" "list" "watch" "patch") "rules" (list "triage"))
  "hasteward-repair" (dict "verbs" (list "get" "list") "rules" (list "triage" "jobs"))
  "hasteward-backup" (dict "verbs" (list "list"))
  "hasteward-view" (dict "verbs" (list "list")) }}
{{- /* After --reuse-values, a release from before this value lacks it. */}}
{{- $rights := .Values.engineRights | default dict }}

{{- /*
Helm refuses an object that it has not made, so the chart leaves out the roles and the namespace that kustomize has.
An upgrade deletes what a release no longer has, so it leaves out only what is on record as left out before.
Whoever installs over an existing operator has told Helm to take everything.
*/}}
{{- $recordName := "hasteward-left-out" }}
{{- $leftOutBefore := dig "data" dict (lookup "v1" "ConfigMap" .Release.Namespace $recordName) }}
{{- $isNew := and .Release.IsInstall (not (lookup "apps/v1" "Deployment" .Release.Namespace "hasteward-operator")) }}
{{- $leftOut := dict }}

{{- range $path, $_ := .Files.Glob $files }}
{{- range splitList "\n---\n" ($.Files.Get $path) }}
  {{- $object := fromYaml . }}
  {{- $name := $object.metadata.name }}

  {{- if has $object.kind (list "ClusterRole" "ClusterRoleBinding" "Namespace") }}
    {{- $_ := set $object.metadata "name" (print $name $suffix) }}
  {{- else if regexMatch "verify/|drills" $path }}
    {{- $_ := set $object.metadata "namespace" $drills }}
  {{- else }}
    {{- $_ := set $object.metadata "namespace" $.Release.Namespace }}
  {{- end }}
  {{- range $object.subjects }}{{ $_ := set . "namespace" $.Release.Namespace }}{{ end }}
  {{- if eq (dig "roleRef" "kind" "" $object) "ClusterRole" }}
    {{- $_ := set $object.roleRef "name" (print $object.roleRef.name $suffix) }}
  {{- end }}

  {{- $isShared := or (eq $object.kind "ClusterRole") (contains "verify/" $path) }}
  {{- if or (eq $object.kind "Namespace") (and $isShared (not $suffix)) }}
    {{- /* Others may run their drills there, or have bound the role. */}}
    {{- $_ := set $object.metadata "annotations" (dict "helm.sh/resource-policy" "keep") }}
  {{- end }}

  {{- if and (eq $object.kind "ClusterRole") (hasKey $forEngines $name) }}
    {{- $role := get $forEngines $name }}
    {{- $rules := $object.rules }}
    {{- range $rights.clusters }}{{ $rules = append $rules (merge (pick $role "verbs") .) }}{{ end }}
    {{- range $role.rules }}{{ $rules = concat $rules (get $rights . | default list) }}{{ end }}
    {{- $_ := set $object "rules" $rules }}
  {{- else if and (eq $object.kind "ServiceAccount") (eq $name "hasteward-run") }}
    {{- include "hasteward.set" (list $object.metadata (dict "annotations" $.Values.jobAccountAnnotations)) }}
  {{- else if eq $object.kind "Deployment" }}
    {{- $pod := $object.spec.template }}
    {{- $container := first $pod.spec.containers }}
    {{- $_ := set $object.spec "replicas" (int $.Values.replicas) }}
    {{- include "hasteward.pod" (list $ $pod.spec) }}
    {{- include "hasteward.set" (list $pod.spec (pick $.Values "affinity" "priorityClassName")) }}
    {{- include "hasteward.set" (list $pod.metadata (dict "labels" $.Values.podLabels "annotations" $.Values.podAnnotations)) }}
    {{- include "hasteward.set" (list $container (pick $.Values "resources")) }}
    {{- $env := $container.env }}
    {{- if eq $.Values.scope "namespace" }}
      {{- $_ := set $object.metadata "annotations" (dict "clinic.hasteward.prplanit.com/role-suffix" $suffix) }}
      {{- $own := dict "fieldRef" (dict "fieldPath" "metadata.namespace") }}
      {{- $env = append $env (dict "name" "HASTEWARD_NAMESPACE" "valueFrom" $own) }}
    {{- end }}
    {{- $_ := set $container "env" (concat $env $.Values.env) }}
    {{- $args := $container.args }}
    {{- range $key, $value := $.Values.jobLabels }}{{ $args = append $args (printf "--job-label=%s=%s" $key $value) }}{{ end }}
    {{- range $key, $value := $.Values.jobAnnotations }}{{ $args = append $args (printf "--job-annotation=%s=%s" $key $value) }}{{ end }}
    {{- $_ := set $container "args" (concat $args $.Values.args) }}
  {{- end }}

  {{- $key := print $object.kind "." $object.metadata.name }}
  {{- if and $isShared (or $isNew (hasKey $leftOutBefore $key)) (include "hasteward.provided" (list $ $object)) }}
    {{- $_ := set $leftOut $key "" }}
  {{- else }}
---
{{ toYaml $object }}
  {{- end }}
{{- end }}
{{- end }}

{{- with $leftOut }}
---
{{ toYaml (dict "apiVersion" "v1" "kind" "ConfigMap" "metadata" (dict "name" $recordName "namespace" $.Release.Namespace) "data" .) }}
{{- end }}
