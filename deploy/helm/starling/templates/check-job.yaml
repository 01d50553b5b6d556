{{- /*
Fails an upgrade before it is applied, if it would delete pods that hold data or stop a shard's last live copy.
Argo CD starts no other sync while a hook runs, so this Job has a short timeout.

The checkJob values can be missing: --reuse-values keeps the defaults of the install, through any number of upgrades.
*/}}
{{- define "starling.checkTimeout" -}}
{{- .Values.checkJob | default dict | dig "timeoutSeconds" 600 | int -}}
{{- end }}
{{- define "starling.checkScript" -}}
{{- $pods := include "starling.pods" . -}}
{{- $timeout := include "starling.checkTimeout" . -}}
if [ "${APPLIED_PODS:-0}" -gt {{ $pods }} ]; then
  {{ include "starling.scaleCommand" . }} --wait-drained --timeout {{ $timeout }}
fi
{{- $allowsDowntime := or (not (int .Values.replicas)) (.Values.checkJob | default dict | dig "allowDowntime" false) }}
{{- if not (or $allowsDowntime (eq (toString .Values.updateStrategy) "OnDelete")) }}
if [ -z "$APPLIED_PODS" ] || [ "$APPLIED_ROLLOUT" = {{ include "starling.rollout" . }} ]; then
  echo "This release restarts no pods."
  exit 0
fi
exec python - {{ $pods }} {{ min 30 $timeout }} starling status {{ include "starling.entry" . }} --json <<'END'
{{ .Files.Get "files/last_copies.py" -}}
END
{{- end }}
{{- end }}
apiVersion: batch/v1
kind: Job
metadata:
  name: {{ include "starling.name" . }}-check
  namespace: {{ .Release.Namespace | quote }}
  labels: {{- include "starling.labels" . | nindent 4 }}
  annotations:
    helm.sh/hook: pre-upgrade,pre-rollback
    # After the scale Job, whose drain changes the shards.
    helm.sh/hook-weight: "1"
    helm.sh/hook-delete-policy: before-hook-creation,hook-succeeded
    helm.sh/hook-output-log-policy: hook-failed
    argocd.argoproj.io/hook: PreSync
{{- $script := include "starling.checkScript" . }}
{{ include "starling.jobSpec" (dict "root" . "script" $script "timeoutSeconds" (include "starling.checkTimeout" .)) }}
