{{- if .Values.policy.enabled }}
{{- $spec := dict "verifyNamespace" (print "hasteward-drills" (include "hasteward.suffix" .)) }}
{{- if .Values.repository.enabled }}{{ $_ := set $spec "repositories" (list (include "hasteward.repository" .)) }}{{ end }}
{{- $_ := mergeOverwrite $spec .Values.policy.spec }}
{{- if not (or $spec.repositories (eq (toString $spec.method) "native")) }}
  {{- fail "the policy has no repository: set policy.spec.repositories, or policy.enabled=false" }}
{{- end }}
apiVersion: clinic.hasteward.prplanit.com/v1alpha1
kind: BackupPolicy
metadata:
  name: {{ include "hasteward.policy" . | quote }}
  {{- include "hasteward.owned" . | nindent 2 }}
  annotations:
    helm.sh/resource-policy: keep
spec: {{- toYaml $spec | nindent 2 }}
{{- end }}
