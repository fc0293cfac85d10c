{{- range .Values.recoverNamespaces }}
{{- if and (eq $.Values.scope "namespace") (ne . $.Release.Namespace) }}
  {{- fail (printf "recoverNamespaces: with scope=namespace, the operator does not work in %s" .) }}
{{- end }}
{{- $name := print "hasteward-recover" (include "hasteward.suffix" $) }}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata:
  {{- /* Helm would not take over a binding of the role's own name that was made by hand. */}}
  name: {{ $name }}-jobs
  namespace: {{ quote . }}
  labels:
    app.kubernetes.io/name: hasteward
roleRef:
  apiGroup: rbac.authorization.k8s.io
  kind: ClusterRole
  name: {{ $name }}
subjects:
  - kind: ServiceAccount
    name: hasteward-run
    namespace: {{ quote $.Release.Namespace }}
{{- end }}
