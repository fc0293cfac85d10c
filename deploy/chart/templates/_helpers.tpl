{{/* The end of the name of every cluster-scoped object. */}}
{{- define "hasteward.suffix" -}}
{{- if eq .Values.scope "namespace" }}-in-{{ .Release.Namespace }}{{ end -}}
{{- end }}

{{/* Flux appends +DIGEST or +COMMIT to the version of a chart. */}}
{{- define "hasteward.version" -}}
{{ .Chart.Version | splitList "+" | first }}
{{- end }}

{{- define "hasteward.image" -}}
{{ .Values.image.repository }}:{{ .Values.image.tag | default (include "hasteward.version" .) }}
{{- end }}

{{- define "hasteward.repository" -}}
{{- $kind := ternary "local" "remote" (empty .Values.repository.url) -}}
{{ .Values.repository.name | default (printf "%s-backups%s" $kind (include "hasteward.suffix" .)) }}
{{- end }}

{{- define "hasteward.policy" -}}
{{ .Values.policy.name | default (printf "default%s" (include "hasteward.suffix" .)) }}
{{- end }}

{{/* The metadata by which other operators know that a policy or repository is not theirs. */}}
{{- define "hasteward.owned" -}}
labels: {clinic.hasteward.prplanit.com/operator: {{ quote .Release.Namespace }}}
{{- end }}

{{- define "hasteward.passwordSecret" -}}
{{ .Values.repository.passwordSecret | default "restic-password" }}
{{- end }}

{{/* Not empty if Helm can read the cluster. `helm template` and Argo CD cannot: to them, nothing exists. */}}
{{- define "hasteward.connected" -}}
{{- if lookup "v1" "Namespace" "" "default" }}true{{ end -}}
{{- end }}

{{/* Not empty if an object exists, is not of this release, and has all the rules that it needs. Takes (list $ OBJECT). */}}
{{- define "hasteward.provided" -}}
{{- $release := (index . 0).Release }}
{{- $object := index . 1 }}
{{- with $live := lookup $object.apiVersion $object.kind ($object.metadata.namespace | default "") $object.metadata.name }}
  {{- $notes := $live.metadata.annotations | default dict }}
  {{- $owner := list (get $notes "meta.helm.sh/release-name") (get $notes "meta.helm.sh/release-namespace") }}
  {{- $isProvided := not (deepEqual $owner (list $release.Name $release.Namespace)) }}
  {{- range $object.rules }}
    {{- if not (has . ($live.rules | default list)) }}{{ $isProvided = false }}{{ end }}
  {{- end }}
  {{- if $isProvided }}true{{ end }}
{{- end }}
{{- end }}

{{/* Sets the fields of a dict for which a value is given. Takes (list DICT FIELDS). */}}
{{- define "hasteward.set" -}}
{{- range $field, $value := index . 1 }}
  {{- if $value }}{{ $_ := mergeOverwrite (index $ 0) (dict $field $value) }}{{ end }}
{{- end }}
{{- end }}

{{/* Applies the values that all pods share. Takes (list $ SPEC). */}}
{{- define "hasteward.pod" -}}
{{- $root := index . 0 }}
{{- $pod := index . 1 }}
{{- include "hasteward.set" (list $pod (pick $root.Values "imagePullSecrets" "nodeSelector" "tolerations")) }}
{{- $image := dict "image" (include "hasteward.image" $root) "imagePullPolicy" $root.Values.image.pullPolicy }}
{{- include "hasteward.set" (list (first $pod.containers) $image) }}
{{- if $root.Values.openShift }}
  {{- $_ := set $pod "securityContext" (omit $pod.securityContext "runAsUser" "runAsGroup" "fsGroup") }}
{{- end }}
{{- end }}
