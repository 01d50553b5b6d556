{{/* The spec of a hook Job. Takes a dict with the chart's `root` context, a `script` and `timeoutSeconds`. */}}
{{- define "starling.jobSpec" -}}
{{- $job := . -}}
{{- with .root -}}
{{- $name := include "starling.name" . -}}
spec:
  # The scripts retry by themselves, so a failure is a refusal or a timeout.
  backoffLimit: 0
  # This also ends a Job whose pod never starts. The margin lets a script report its own timeout.
  activeDeadlineSeconds: {{ add $job.timeoutSeconds 60 }}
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
              if [ -n "$APPLIED_PODS" ] && [ "$APPLIED_UNSHARDED" != "{{ if .Values.unsharded }}yes{{ end }}" ]; then
                echo "An upgrade cannot change the value unsharded. Nothing was changed." >&2
                echo "To change the number of shards, set shards, and spread to grow from one." >&2
                echo "For other ports, install a second release, and copy the data with starling backup and starling restore." >&2
                exit 1
              fi
              passwords() {
                [ -n "$REDISCLI_AUTH" ] || return 0
                python - "$1" {{ include "starling.host" . }} {{ include "starling.port" . }}{{ if .Values.tls.enabled }} /tls{{ end }} <<'END'
              {{- .Files.Get "files/passwords.py" | trim | nindent 14 }}
              END
              }
              if [ "${NEXT_PASSWORD:-$REDISCLI_AUTH}$SECOND_PASSWORD$NEXT_SECOND_PASSWORD" != "$REDISCLI_AUTH" ]; then
                passwords add
              fi
              {{- $job.script | trim | nindent 14 }}
          {{- /* Argo CD runs PreSync hooks at the first install too, when none of these exist. */}}
          env:
            {{- range list "checksum" "pods" "rollout" "unsharded" }}
            - name: APPLIED_{{ upper . }}
              valueFrom: {configMapKeyRef: {name: {{ $name }}, key: {{ . }}, optional: true}}
            {{- end }}
            {{- if include "starling.hasPassword" . }}
            {{- $secret := include "starling.secretName" . }}
            {{- $key := .Values.auth.passwordKey }}
            {{- $sources := dict "REDISCLI_AUTH" (list $secret $key) "SECOND_PASSWORD" (list $secret "second-password") }}
            {{- if not .Values.auth.existingSecret }}
            {{- $_ := set $sources "NEXT_PASSWORD" (list (print $name "-next") $key) }}
            {{- $_ := set $sources "NEXT_SECOND_PASSWORD" (list (print $name "-next") "second-password") }}
            {{- end }}
            {{- range $variable, $source := $sources }}
            - name: {{ $variable }}
              valueFrom:
                secretKeyRef: {name: {{ first $source | quote }}, key: {{ last $source | quote }}, optional: true}
            {{- end }}
            {{- end }}
          resources: {{- toYaml .Values.scaleJob.resources | nindent 12 }}
          {{- if .Values.tls.enabled }}
          volumeMounts:
            - {name: tls, mountPath: /tls, readOnly: true}
      volumes:
        - {name: tls, secret: {secretName: {{ .Values.tls.existingSecret }}, optional: true}}
          {{- end }}
{{- end }}
{{- end -}}

{{/* The command that sets this release's shape. */}}
{{- define "starling.scaleCommand" -}}
starling scale {{ include "starling.entry" . }} \
  --shards {{ include "starling.shards" . }} --replicas {{ include "starling.replicas" . }} --nodes {{ include "starling.pods" . }}
{{- if and (include "starling.spread" .) (ne (include "starling.shards" .) "1") }} --spread {{ include "starling.spread" . }}{{ end }}
{{- end -}}
