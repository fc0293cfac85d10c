{{- /*
The password is made once: by an installation that sees that there is none, and no repository that would need another.
As a hook, the Secret is not a part of the release, so no upgrade, rollback or uninstall touches it.
*/}}
{{- $name := include "hasteward.passwordSecret" . }}
{{- $ours := and .Values.repository.enabled (not .Values.repository.passwordSecret) }}
{{- if and $ours (include "hasteward.connected" .) (not (lookup "v1" "Secret" .Release.Namespace $name)) }}
  {{- $repository := include "hasteward.repository" . }}
  {{- $declared := lookup "clinic.hasteward.prplanit.com/v1alpha1" "BackupRepository" "" $repository }}
  {{- if or .Release.IsUpgrade $declared (lookup "v1" "PersistentVolumeClaim" .Release.Namespace $repository) }}
    {{- $create := printf "kubectl create secret generic %s -n %s --from-file=password=FILE" $name .Release.Namespace }}
    {{- fail (printf "the Secret %s is missing, and a new password would not open an existing repository %s; create it from your copy: %s" $name $repository $create) }}
  {{- end }}
apiVersion: v1
kind: Secret
metadata:
  name: {{ $name }}
  namespace: {{ .Release.Namespace | quote }}
  labels:
    app.kubernetes.io/name: hasteward
  annotations:
    helm.sh/hook: pre-install
data:
  password: {{ randAlphaNum 40 | b64enc }}
{{- end }}
