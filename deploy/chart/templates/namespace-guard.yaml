{{- /*
Deleting the namespace would delete the repository's volume, or the password that the chart has made and nobody may have
copied. The guard outlasts an uninstall, as they do.
*/}}
{{- $values := .Values.repository }}
{{- $api := "admissionregistration.k8s.io/v1" }}
{{- if and $values.enabled (not (and $values.url $values.passwordSecret)) (.Capabilities.APIVersions.Has (print $api "/ValidatingAdmissionPolicy")) }}
{{- $name := print "hasteward-keeps-" .Release.Namespace }}
{{- $holds := ternary "the backups" "the password of the backups" (empty $values.url) }}
{{- $remove := print "kubectl delete validatingadmissionpolicybinding,validatingadmissionpolicy " $name }}
{{- $metadata := dict "name" $name "labels" (dict "app.kubernetes.io/name" "hasteward") "annotations" (dict "helm.sh/resource-policy" "keep") }}
apiVersion: {{ $api }}
kind: ValidatingAdmissionPolicy
metadata: {{ toJson $metadata }}
spec:
  matchConstraints:
    resourceRules:
      - apiGroups: [""]
        apiVersions: [v1]
        operations: [DELETE]
        resources: [namespaces]
        resourceNames: [{{ quote .Release.Namespace }}]
  validations:
    - expression: "false"
      reason: Forbidden
      message: {{ printf "this namespace holds %s, which would be lost; if you have a copy, first run: %s" $holds $remove | quote }}
---
apiVersion: {{ $api }}
kind: ValidatingAdmissionPolicyBinding
metadata: {{ toJson $metadata }}
spec:
  policyName: {{ $name }}
  validationActions: [Deny]
{{- end }}
