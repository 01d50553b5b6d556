{{- if include "starling.archives" . }}
{{- /* --reuse-values adds no new default, so those of values.yaml can be missing. */}}
{{- $archive := .Values.archive }}
{{- $name := printf "%s-archive" (include "starling.name" .) }}
{{- $selector := include "starling.selector" . | fromYaml | merge (dict "app.kubernetes.io/component" "archive") }}
{{- $hasPassword := or $archive.user (include "starling.hasPassword" .) }}
{{- if ne (empty $archive.user) (empty $archive.userSecret) }}
{{- fail "archive.user and archive.userSecret must be set together" }}
{{- end }}
apiVersion: apps/v1
kind: Deployment
metadata:
  name: {{ $name }}
  namespace: {{ .Release.Namespace | quote }}
  labels: {{- include "starling.labels" . | nindent 4 }}
spec:
  # An archive has one writer, so the old pod must stop before the new one starts.
  replicas: 1
  strategy: {type: Recreate}
  selector:
    matchLabels: {{- toYaml $selector | nindent 6 }}
  template:
    metadata:
      labels: {{- merge (dict) $selector ($archive.podLabels | default dict) | toYaml | nindent 8 }}
      {{- with $archive.podAnnotations }}
      annotations: {{- toYaml . | nindent 8 }}
      {{- end }}
    spec:
      {{- include "starling.podFields" . | nindent 6 }}
      {{- with $archive.serviceAccountName }}
      serviceAccountName: {{ quote . }}
      {{- end }}
      {{- with .Values.nodeAffinity }}
      affinity:
        nodeAffinity: {{- toYaml . | nindent 10 }}
      {{- end }}
      containers:
        - name: archive
          {{- include "starling.containerFields" . | nindent 10 }}
          command:
            - sh
            - -c
            {{- /* The container outlives the archiver, which refuses a new cluster, so that a restore can run in it. */}}
            - |
              {{- if not $archive.temporaryVolume }}
              rm -rf "${TMPDIR:?}"/starling-* # A restore that was killed with this container has left its files.
              {{- end }}
              trap 'kill $!; wait $!; exit 0' TERM INT
              delay=0
              while :; do
                started=$(date +%s)
                starling archive run {{ include "starling.entry" . }} "$ARCHIVE" \
                  --keep {{ $archive.keep | default "7d" }} --interval {{ $archive.interval | default "1s" }}
                  {{- with $archive.user }} --user {{ . }}{{ end }}
                  {{- if $hasPassword }} --password-file /etc/starling/password{{ end }} &
                wait $!
                ended=$(date +%s)
                delay=$((ended - started > 60 ? 1 : delay < 30 ? 2 * delay + 1 : 60))
                echo "Not archiving. Trying again in $delay s. A new cluster needs a new archive.{{ if $archive.url }}url{{ else }}folder{{ end }}."
                sleep $delay &
                wait $!
              done
          env:
            - {name: ARCHIVE, value: {{ $archive.url | default (print "/data/" ($archive.folder | default "archive")) | quote }}}
            - {name: TMPDIR, value: /tmp}
            {{- if and $hasPassword (not $archive.user) }}
            {{- /* This is for `starling restore` in `kubectl exec`. */}}
            - {name: STARLING_AUTH_FILE, value: /etc/starling/password}
            {{- end }}
          {{- with $archive.storageSecret }}
          envFrom:
            - secretRef: {name: {{ quote . }}}
          {{- end }}
          resources: {{- $archive.resources | default dict | toYaml | nindent 12 }}
          volumeMounts:
            - {name: tmp, mountPath: /tmp}
            {{- if not $archive.url }}
            - {name: data, mountPath: /data}
            {{- end }}
            {{- if $hasPassword }}
            - {name: password, mountPath: /etc/starling, readOnly: true}
            {{- end }}
            {{- if .Values.tls.enabled }}
            - {name: tls, mountPath: /tls, readOnly: true}
            {{- end }}
      volumes:
        - {{ merge (dict "name" "tmp") ($archive.temporaryVolume | default (dict "emptyDir" dict)) | toJson }}
        {{- if not $archive.url }}
        - {name: data, persistentVolumeClaim: {claimName: {{ $archive.existingClaim | default $name | quote }}}}
        {{- end }}
        {{- if $hasPassword }}
        {{- /* Unlike the environment, a file follows the Secret. 288 is mode 0440. */}}
        - name: password
          secret:
            secretName: {{ $archive.userSecret | default (include "starling.secretName" .) | quote }}
            items:
              - {key: {{ empty $archive.user | ternary .Values.auth.passwordKey "password" | quote }}, path: password, mode: 288}
        {{- end }}
        {{- if .Values.tls.enabled }}
        - {name: tls, secret: {secretName: {{ .Values.tls.existingSecret }}}}
        {{- end }}
{{- if not (or $archive.url $archive.existingClaim) }}
---
apiVersion: v1
kind: PersistentVolumeClaim
metadata:
  name: {{ $name }}
  namespace: {{ .Release.Namespace | quote }}
  labels: {{- include "starling.labels" . | nindent 4 }}
  # A backup must outlive its cluster.
  annotations:
    helm.sh/resource-policy: keep
    argocd.argoproj.io/sync-options: Prune=false,Delete=false
spec:
  accessModes: [ReadWriteOnce]
  resources: {requests: {storage: {{ $archive.size | default "32Gi" }}}}
  {{- with $archive.storageClass }}
  storageClassName: {{ . }}
  {{- end }}
{{- end }}
{{- end }}
