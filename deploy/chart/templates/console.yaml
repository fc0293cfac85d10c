{{- /* The console has no right to exec and reads no Secret but its tokens: the operator does the work. */}}
{{- with .Values.console }}
{{- if .enabled }}
{{- if not (or .tokensSecret .proxy) }}
  {{- fail "nobody could log in to the console: set console.tokensSecret or console.proxy" }}
{{- end }}
{{- $labels := dict "app.kubernetes.io/name" "hasteward" "app.kubernetes.io/component" "console" }}
{{- $suffix := include "hasteward.suffix" $ }}
{{- $everywhere := eq $.Values.scope "cluster" }}
{{- $roles := dict "hasteward-view" $everywhere "hasteward-tenant-view" $everywhere }}
{{- if .operate }}
  {{- $roles = merge $roles (dict "hasteward-tenant-backup" $everywhere "hasteward-tenant-restore" $everywhere) }}
{{- end }}
{{- if not $everywhere }}
  {{- $_ := set $roles "hasteward-console" true }}
---
# These two kinds belong to no namespace.
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: hasteward-console{{ $suffix }}
  labels: {{- toYaml $labels | nindent 4 }}
rules:
  - apiGroups: [clinic.hasteward.prplanit.com]
    resources: [backuppolicies, backuprepositories]
    verbs: [list]
{{- end }}
{{- range $role, $clusterWide := $roles }}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: {{ ternary "ClusterRoleBinding" "RoleBinding" $clusterWide }}
metadata:
  name: hasteward-console-{{ trimPrefix "hasteward-" $role }}{{ $suffix }}
  {{- if not $clusterWide }}
  namespace: {{ $.Release.Namespace | quote }}
  {{- end }}
  labels: {{- toYaml $labels | nindent 4 }}
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: ClusterRole, name: {{ $role }}{{ $suffix }}}
subjects:
  - {kind: ServiceAccount, name: hasteward-console, namespace: {{ $.Release.Namespace | quote }}}
{{- end }}
---
apiVersion: v1
kind: ServiceAccount
metadata:
  name: hasteward-console
  namespace: {{ $.Release.Namespace | quote }}
  labels: {{- toYaml $labels | nindent 4 }}
---
apiVersion: v1
kind: Service
metadata:
  name: hasteward-console
  namespace: {{ $.Release.Namespace | quote }}
  labels: {{- toYaml $labels | nindent 4 }}
spec:
  selector: {{- toYaml $labels | nindent 4 }}
  ports:
    - {name: http, port: 8095, targetPort: http}
---
{{- /* Behind a proxy, it listens only inside the pod. */}}
{{- $args := list "console" "--published" "--refresh=30" (ternary "--listen=0.0.0.0:8095" "--listen=127.0.0.1:8095" (empty .proxy)) }}
{{- if not $everywhere }}{{ $args = append $args (print "--namespace=" $.Release.Namespace) }}{{ end }}
{{- if .publicUrl }}{{ $args = append $args (print "--public-url=" .publicUrl) }}{{ end }}
{{- if .proxy }}{{ $args = append $args "--proxy=127.0.0.1" }}{{ end }}
{{- if .tokensSecret }}{{ $args = append $args "--tokens-file=/etc/hasteward-console/tokens" }}{{ end }}

{{- /* The pod is the operator's, so that both are hardened in the same way. */}}
{{- $pod := ($.Files.Get "manifests/operator/base/deployment.yaml" | splitList "\n---\n" | first | fromYaml).spec.template.spec }}
{{- $container := pick (first $pod.containers) "name" "command" "resources" "securityContext" "volumeMounts" }}
{{- $container = merge $container (dict "args" (concat $args .args) "env" (list (dict "name" "HOME" "value" "/tmp"))) }}
{{- $pod = merge (dict "serviceAccountName" "hasteward-console" "containers" (list $container)) (pick $pod "securityContext" "volumes") }}
{{- if .tokensSecret }}
  {{- $_ := set $pod "volumes" (append $pod.volumes (dict "name" "tokens" "secret" (dict "secretName" .tokensSecret "defaultMode" 0440))) }}
  {{- $_ := set $container "volumeMounts" (append $container.volumeMounts (dict "name" "tokens" "mountPath" "/etc/hasteward-console" "readOnly" true)) }}
{{- end }}
{{- if .proxy }}
  {{- $_ := set $pod "containers" (append $pod.containers (merge (deepCopy .proxy) (dict "name" "proxy" "securityContext" $container.securityContext))) }}
{{- else }}
  {{- $_ := set $container "ports" (list (dict "name" "http" "containerPort" 8095)) }}
  {{- $_ := set $container "readinessProbe" (dict "tcpSocket" (dict "port" "http") "periodSeconds" 5) }}
{{- end }}
{{- /* The variables of a Service named hasteward-... would be taken for settings. */}}
{{- $_ := set $pod "enableServiceLinks" false }}
{{- include "hasteward.pod" (list $ $pod) }}
apiVersion: apps/v1
kind: Deployment
metadata:
  name: hasteward-console
  namespace: {{ $.Release.Namespace | quote }}
  labels: {{- toYaml $labels | nindent 4 }}
spec:
  # Sessions and plans are in its memory.
  replicas: 1
  selector:
    matchLabels: {{- toYaml $labels | nindent 6 }}
  template:
    metadata:
      labels: {{- toYaml $labels | nindent 8 }}
    spec: {{- toYaml $pod | nindent 6 }}
{{- end }}
{{- end }}
