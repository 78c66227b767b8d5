{{- if not .Values.existingSecret }}
{{- $name := include "alluvium.name" . }}
{{- $kept := (lookup "v1" "Secret" .Release.Namespace $name).data | default dict }}
apiVersion: v1
kind: Secret
metadata:
  name: {{ $name }}
  labels: {{- include "alluvium.selector" . | nindent 4 }}
  annotations:
    # Keep the Secret on uninstall, because the volumes remain and the cluster secret is needed to
    # decrypt the secrets in the archived cluster state.
    helm.sh/resource-policy: keep
data:
  {{- range list "cluster-secret" "admin-password" }}
  {{ . }}: {{ get $kept . | default (randAlphaNum 40 | b64enc) | quote }}
  {{- end }}
{{- end }}
