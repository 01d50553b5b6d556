{{- /*
Sets the cluster's shape and passwords. Helm runs the Job before and after it applies a release: a cluster
must shrink before its pods are deleted, and can grow only after the new ones exist.

The Job compares its own release with the applied one at run time, because a rollback reuses manifests that were
rendered earlier. Both runs have one name, so each replaces a Job that a failed upgrade has left running.

Argo CD runs it only after a sync. Its releases have no revision, so the Job would take a sync with unchanged
values as applied, and wait for a cluster that needs that sync. The check Job drains the pods instead.
*/}}
{{- define "starling.scaleScript" -}}
scale() {
  {{ include "starling.scaleCommand" . }} "$@" --timeout {{ int .Values.scaleJob.timeoutSeconds }}
}
if [ "$APPLIED_CHECKSUM" = {{ include "starling.checksum" . }} ]; then
  {{- /* With OnDelete, broken pods are replaced only after the upgrade has ended. */}}
  scale{{ if ne (toString .Values.updateStrategy) "OnDelete" }} --wait{{ end }}
  passwords retire
elif [ "${APPLIED_PODS:-0}" -gt {{ include "starling.pods" . }} ]; then
  scale --wait-drained
else
  echo "This release removes no pods, so the shape is set after it has been applied."
fi
{{- end }}
apiVersion: batch/v1
kind: Job
metadata:
  name: {{ include "starling.name" . }}-scale
  namespace: {{ .Release.Namespace | quote }}
  labels: {{- include "starling.labels" . | nindent 4 }}
  annotations:
    helm.sh/hook: post-install,pre-upgrade,post-upgrade,pre-rollback,post-rollback
    helm.sh/hook-delete-policy: before-hook-creation,hook-succeeded
    helm.sh/hook-output-log-policy: hook-failed
    argocd.argoproj.io/hook: PostSync
{{- $script := include "starling.scaleScript" . }}
{{ include "starling.jobSpec" (dict "root" . "script" $script "timeoutSeconds" .Values.scaleJob.timeoutSeconds) }}
