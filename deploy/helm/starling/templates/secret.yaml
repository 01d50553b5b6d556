{{- if .Values.auth.existingSecret }}
{{- if or .Values.auth.password .Values.auth.secondPassword }}
{{- fail "auth.password and auth.secondPassword cannot be set with auth.existingSecret; edit that Secret" }}
{{- end }}
{{- else }}
{{- /* An upgrade keeps the generated secrets. */}}
{{- $name := include "starling.name" . }}
{{- $current := lookup "v1" "Secret" .Release.Namespace $name | dig "data" dict }}
{{- $password := .Values.auth.password | default "" | b64enc | default (get $current .Values.auth.passwordKey) }}
{{- $passwords := dict .Values.auth.passwordKey ($password | default (randAlphaNum 40 | b64enc)) }}
{{- with .Values.auth.secondPassword }}
{{- $_ := set $passwords "second-password" (b64enc .) }}
{{- end }}
apiVersion: v1
kind: Secret
metadata:
  name: {{ $name }}
  namespace: {{ .Release.Namespace | quote }}
  labels: {{- include "starling.labels" . | nindent 4 }}
type: Opaque
data:
  {{- toYaml $passwords | nindent 2 }}
  {{- $key := .Values.auth.clusterSecretKey }}
  {{ quote $key }}: {{ get $current $key | default (randAlphaNum 40 | b64enc) | quote }}
---
# Shows the Jobs this release's passwords before it is applied.
apiVersion: v1
kind: Secret
metadata:
  name: {{ $name }}-next
  namespace: {{ .Release.Namespace | quote }}
  labels: {{- include "starling.labels" . | nindent 4 }}
  annotations:
    helm.sh/hook: pre-upgrade,pre-rollback
    helm.sh/hook-weight: "-1"
    helm.sh/hook-delete-policy: before-hook-creation,hook-succeeded,hook-failed
type: Opaque
data: {{- toYaml $passwords | nindent 2 }}
{{- end }}
