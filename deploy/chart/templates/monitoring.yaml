{{- $operator := dict "app.kubernetes.io/name" "hasteward" "app.kubernetes.io/component" "operator" }}
{{- $selected := merge (dict "app.kubernetes.io/name" "hasteward") .Values.monitoring.labels }}
{{- if .Values.monitoring.serviceMonitor }}
---
apiVersion: v1
kind: Service
metadata:
  name: hasteward-metrics
  namespace: {{ .Release.Namespace | quote }}
  labels: {{- toYaml $operator | nindent 4 }}
spec:
  clusterIP: None
  selector: {{- toYaml $operator | nindent 4 }}
  ports:
    - {name: metrics, port: 8080, targetPort: metrics}
---
apiVersion: monitoring.coreos.com/v1
kind: ServiceMonitor
metadata:
  name: hasteward
  namespace: {{ .Release.Namespace | quote }}
  labels: {{- toYaml $selected | nindent 4 }}
spec:
  selector:
    matchLabels: {{- toYaml $operator | nindent 6 }}
  endpoints:
    # The label `namespace` of a metric is that of the database.
    - {port: metrics, honorLabels: true}
{{- end }}
{{- if .Values.monitoring.rules }}
---
apiVersion: monitoring.coreos.com/v1
kind: PrometheusRule
metadata:
  name: hasteward
  namespace: {{ .Release.Namespace | quote }}
  labels: {{- toYaml $selected | nindent 4 }}
spec: {{- .Files.Get "manifests/monitoring/alerts.yaml" | nindent 2 }}
{{- end }}
{{- if .Values.monitoring.dashboard }}
---
apiVersion: v1
kind: ConfigMap
metadata:
  name: hasteward-dashboard
  namespace: {{ .Release.Namespace | quote }}
  labels:
    app.kubernetes.io/name: hasteward
    grafana_dashboard: "1"
data:
  hasteward.json: {{ .Files.Get "manifests/monitoring/dashboard.json" | toJson }}
{{- end }}
