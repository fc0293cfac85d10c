{{- /* The objects of deploy/operator, in the release's namespace. */}}
{{- $suffix := include "hasteward.suffix" . }}
{{- $drills := print "hasteward-drills" $suffix }}
{{- $scope := ternary "everywhere" "one-namespace" (eq .Values.scope "cluster") }}
{{- $files := printf "manifests/{rbac/*,verify/*,operator/drills,operator/base/*,operator/%s/*}.yaml" $scope }}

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

  {{- if eq $object.kind "Namespace" }}
    {{- /* Others may run their drills there, too. */}}
    {{- $_ := set $object.metadata "annotations" (dict "helm.sh/resource-policy" "keep") }}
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
      {{- $own := dict "fieldRef" (dict "fieldPath" "metadata.namespace") }}
      {{- $env = append $env (dict "name" "HASTEWARD_NAMESPACE" "valueFrom" $own) }}
    {{- end }}
    {{- $_ := set $container "env" (concat $env $.Values.env) }}
    {{- $args := $container.args }}
    {{- range $key, $value := $.Values.jobLabels }}{{ $args = append $args (printf "--job-label=%s=%s" $key $value) }}{{ end }}
    {{- range $key, $value := $.Values.jobAnnotations }}{{ $args = append $args (printf "--job-annotation=%s=%s" $key $value) }}{{ end }}
    {{- $_ := set $container "args" (concat $args $.Values.args) }}
  {{- end }}
---
{{ toYaml $object }}
{{- end }}
{{- end }}
