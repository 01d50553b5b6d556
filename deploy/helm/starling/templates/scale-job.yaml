{{- /*
Sets the cluster's shape and waits for it. Helm runs the Job before and after it applies a release: a cluster
must shrink before its pods are deleted, and can grow only after the new ones exist.

The Job compares its own release with the applied one at run time, because a rollback reuses manifests that were
rendered earlier. Both runs have one name, so each replaces a Job that a failed upgrade has left running.
*/}}
{{- $name := include "starling.name" . }}
apiVersion: batch/v1
kind: Job
metadata:
  name: {{ $name }}-scale
  namespace: {{ .Release.Namespace | quote }}
  labels: {{- include "starling.labels" . | nindent 4 }}
  annotations:
    helm.sh/hook: post-install,pre-upgrade,post-upgrade,pre-rollback,post-rollback
    helm.sh/hook-delete-policy: before-hook-creation,hook-succeeded
    helm.sh/hook-output-log-policy: hook-failed
spec:
  # `starling scale` retries by itself, so a failure is a refusal or a timeout.
  backoffLimit: 0
  template:
    metadata:
      {{- $labels := include "starling.labels" . | fromYaml | merge (dict "app.kubernetes.io/component" "scale") }}
      labels: {{- merge $labels .Values.scaleJob.podLabels | toYaml | nindent 8 }}
      {{- with .Values.scaleJob.podAnnotations }}
      annotations: {{- toYaml . | nindent 8 }}
      {{- end }}
    spec:
      {{- include "starling.podFields" . | nindent 6 }}
      restartPolicy: Never
      terminationGracePeriodSeconds: 1
      {{- with .Values.nodeAffinity }}
      affinity:
        nodeAffinity: {{- toYaml . | nindent 10 }}
      {{- end }}
      containers:
        - name: scale
          {{- include "starling.containerFields" . | nindent 10 }}
          command:
            - sh
            - -ec
            - |
              if [ "$APPLIED_CHECKSUM" = {{ include "starling.checksum" . }} ]; then
                wait=--wait
              elif [ "${APPLIED_PODS:-0}" -gt {{ include "starling.pods" . }} ]; then
                wait=--wait-drained
              else
                echo "This release removes no pods, so the shape is set after it has been applied."
                exit 0
              fi
              exec starling scale {{ include "starling.host" . }}:6379{{ include "starling.tlsOptions" . }} \
                --shards {{ int .Values.shards }} --replicas {{ int .Values.replicas }} --nodes {{ include "starling.pods" . }} \
                $wait --timeout {{ int .Values.scaleJob.timeoutSeconds }}
          {{- /* Argo CD runs pre-upgrade hooks at the first install too, when none of these exist. */}}
          env:
            - name: APPLIED_CHECKSUM
              valueFrom: {configMapKeyRef: {name: {{ $name }}, key: checksum, optional: true}}
            - name: APPLIED_PODS
              valueFrom: {configMapKeyRef: {name: {{ $name }}, key: pods, optional: true}}
            {{- if include "starling.hasPassword" . }}
            - name: REDISCLI_AUTH
              valueFrom:
                secretKeyRef:
                  name: {{ include "starling.secretName" . | quote }}
                  key: {{ quote .Values.auth.passwordKey }}
                  optional: true
            {{- end }}
          resources: {{- toYaml .Values.scaleJob.resources | nindent 12 }}
          {{- if .Values.tls.enabled }}
          volumeMounts:
            - {name: tls, mountPath: /tls, readOnly: true}
      volumes:
        - {name: tls, secret: {secretName: {{ .Values.tls.existingSecret }}, optional: true}}
          {{- end }}
