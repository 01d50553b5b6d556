{{- $name := include "starling.name" . }}
{{- $secret := include "starling.secretName" . | quote }}
{{- $selector := include "starling.selector" . | fromYaml }}
{{- $mountsPassword := and (include "starling.hasPassword" .) .Values.auth.mountPassword }}
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: {{ $name }}
  namespace: {{ .Release.Namespace | quote }}
  labels: {{- include "starling.labels" . | nindent 4 }}
spec:
  replicas: {{ include "starling.pods" . }}
  serviceName: {{ $name }}-nodes
  # No pod is ready before the cluster is founded, so all must start at once. Updates still go one by one.
  podManagementPolicy: Parallel
  # OnDelete is invalid beside rollingUpdate, which Kubernetes fills in. Server-side apply removes it only if the
  # chart has set it, and client-side apply also for a null.
  {{- if eq (toString .Values.updateStrategy) "OnDelete" }}
  updateStrategy: {type: OnDelete, rollingUpdate: null}
  {{- else }}
  updateStrategy: {type: RollingUpdate, rollingUpdate: {partition: 0}}
  {{- end }}
  selector:
    matchLabels: {{- toYaml $selector | nindent 6 }}
  # The template must not depend on the shape, or scaling would restart every pod.
  template:
    metadata:
      labels: {{- merge (dict) $selector .Values.podLabels | toYaml | nindent 8 }}
      annotations:
        {{- /* In a ConfigMap, a bad directive would also stop each pod that restarts before the rollback. */}}
        starling/config: |
          {{- include "starling.config" . | nindent 10 }}
        {{- with .Values.podAnnotations }}
        {{- toYaml . | nindent 8 }}
        {{- end }}
    spec:
      {{- include "starling.podFields" . | nindent 6 }}
      terminationGracePeriodSeconds: {{ int .Values.terminationGracePeriodSeconds }}
      {{- with .Values.topologySpreadConstraints }}
      topologySpreadConstraints:
        {{- range . }}
        - {{ merge (dict) . (dict "labelSelector" (dict "matchLabels" $selector)) | toJson }}
        {{- end }}
      {{- end }}
      {{- if or .Values.nodeAffinity (ne .Values.podAntiAffinity "none") }}
      affinity:
        {{- with .Values.nodeAffinity }}
        nodeAffinity: {{- toYaml . | nindent 10 }}
        {{- end }}
        {{- $term := dict "topologyKey" "kubernetes.io/hostname" "labelSelector" (dict "matchLabels" $selector) }}
        {{- if eq .Values.podAntiAffinity "required" }}
        podAntiAffinity:
          requiredDuringSchedulingIgnoredDuringExecution: [{{ toJson $term }}]
        {{- else if eq .Values.podAntiAffinity "preferred" }}
        podAntiAffinity:
          preferredDuringSchedulingIgnoredDuringExecution: [{weight: 100, podAffinityTerm: {{ toJson $term }}}]
        {{- end }}
      {{- end }}
      containers:
        - name: node
          {{- include "starling.containerFields" . | nindent 10 }}
          command:
            - sh
            - -ec
            - |
              case $NODE_NAME in
                {{- range $node, $zone := .Values.availabilityZone.nodes }}
                {{ squote $node }}) zone={{ squote $zone }} ;;
                {{- end }}
                *) zone=${POD_ZONE:-$NODE_NAME} ;;
              esac
              exec starling node /etc/starling/starling.conf --availability-zone "$zone" \
                --cluster-ordinal "${POD_NAME##*-}" \
                --cluster-announce-hostname "$POD_NAME.{{ include "starling.domain" . }}"
          env:
            - {name: POD_NAME, valueFrom: {fieldRef: {fieldPath: metadata.name}}}
            - {name: NODE_NAME, valueFrom: {fieldRef: {fieldPath: spec.nodeName}}}
            {{- with .Values.availabilityZone.podLabel }}
            - {name: POD_ZONE, valueFrom: {fieldRef: {fieldPath: "metadata.labels['{{ . }}']"}}}
            {{- end }}
            {{- if include "starling.hasPassword" . }}
            {{- /* REDISCLI_AUTH is for the admin subcommands in `kubectl exec`. */}}
            {{- range list "STARLING_REQUIREPASS" "STARLING_MASTERAUTH" "REDISCLI_AUTH" }}
            - name: {{ . }}
              valueFrom:
                secretKeyRef: {name: {{ $secret }}, key: {{ quote $.Values.auth.passwordKey }}}
            {{- end }}
            {{- end }}
            {{- if $mountsPassword }}
            - {name: STARLING_AUTH_FILE, value: /etc/starling/password}
            {{- end }}
            - name: STARLING_CLUSTER_SECRET
              valueFrom:
                secretKeyRef: {name: {{ $secret }}, key: {{ quote .Values.auth.clusterSecretKey }}}
          ports:
            - {name: redis, containerPort: 6379}
            {{- if .Values.unsharded }}
            - {name: replica-reads, containerPort: 6380}
            - {name: sentinel, containerPort: 26379}
            - {name: cluster, containerPort: 7000}
            {{- else if .Values.oneAddress }}
            - {name: standalone, containerPort: 6380}
            {{- end }}
            - {name: bus, containerPort: 16379}
            - {name: bus-udp, containerPort: 16379, protocol: UDP}
            - {name: metrics, containerPort: 9121}
          livenessProbe:
            httpGet: {path: /live, port: metrics}
            {{- toYaml .Values.livenessProbe | nindent 12 }}
          readinessProbe:
            httpGet: {path: /ready, port: metrics}
            {{- toYaml .Values.readinessProbe | nindent 12 }}
          resources: {{- toYaml .Values.resources | nindent 12 }}
          volumeMounts:
            - {name: data, mountPath: /data}
            - {name: config, mountPath: /etc/starling, readOnly: true}
            {{- if .Values.tls.enabled }}
            - {name: tls, mountPath: /tls, readOnly: true}
            {{- end }}
            {{- with .Values.extraVolumeMounts }}
            {{- toYaml . | nindent 12 }}
            {{- end }}
      volumes:
        - name: config
          projected:
            sources:
              - configMap: {name: {{ $name }}, items: [{key: shape.conf, path: shape.conf}]}
              - downwardAPI:
                  items: [{path: starling.conf, fieldRef: {fieldPath: "metadata.annotations['starling/config']"}}]
              {{- if $mountsPassword }}
              {{- /* Unlike the environment, a file follows the Secret. 288 is mode 0440. */}}
              - secret: {name: {{ $secret }}, items: [{key: {{ quote .Values.auth.passwordKey }}, path: password, mode: 288}]}
              {{- end }}
        {{- if not .Values.persistence.enabled }}
        - {name: data, emptyDir: {}}
        {{- end }}
        {{- if .Values.tls.enabled }}
        - {name: tls, secret: {secretName: {{ .Values.tls.existingSecret }}}}
        {{- end }}
        {{- with .Values.extraVolumes }}
        {{- toYaml . | nindent 8 }}
        {{- end }}
  {{- if .Values.persistence.enabled }}
  persistentVolumeClaimRetentionPolicy:
    whenScaled: {{ .Values.persistence.whenScaled }}
    whenDeleted: {{ .Values.persistence.whenDeleted }}
  volumeClaimTemplates:
    - apiVersion: v1
      kind: PersistentVolumeClaim
      metadata: {name: data}
      spec:
        accessModes: [ReadWriteOnce]
        resources: {requests: {storage: {{ .Values.persistence.size }}}}
        {{- with .Values.persistence.storageClass }}
        storageClassName: {{ . }}
        {{- end }}
  {{- end }}
