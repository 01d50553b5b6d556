{{- if not .Values.auth.existingSecret }}
{{- /* An upgrade keeps the secrets: pods with new ones could not reach the running pods. */}}
{{- $current := lookup "v1" "Secret" .Release.Namespace (include "starling.name" .) | dig "data" dict }}
apiVersion: v1
kind: Secret
metadata:
  name: {{ include "starling.name" . }}
  namespace: {{ .Release.Namespace | quote }}
  labels: {{- include "starling.labels" . | nindent 4 }}
type: Opaque
data:
  {{- range $key := list .Values.auth.passwordKey .Values.auth.clusterSecretKey }}
  {{ quote $key }}: {{ get $current $key | default (randAlphaNum 40 | b64enc) | quote }}
  {{- end }}
{{- end }}
