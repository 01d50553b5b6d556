# Cluster and Sentinel clients connect here first, and are then given the pods' own addresses. The other clients of
# an `unsharded` release stay, and any pod passes their requests on, however many shards it has grown to.
apiVersion: v1
kind: Service
metadata:
  name: {{ include "starling.name" . }}
  namespace: {{ .Release.Namespace | quote }}
  labels: {{- include "starling.labels" . | nindent 4 }}
spec:
  selector: {{- include "starling.selector" . | nindent 4 }}
  ports:
    - {name: redis, port: 6379, targetPort: redis}
    {{- if .Values.unsharded }}
    - {name: sentinel, port: 26379, targetPort: sentinel}
    - {name: cluster, port: 7000, targetPort: cluster}
    {{- end }}
{{- if .Values.oneAddress }}
---
# For clients without cluster support. The target is a name, so that a rollout sends none to a pod without the port.
apiVersion: v1
kind: Service
metadata:
  name: {{ include "starling.name" . }}-standalone
  namespace: {{ .Release.Namespace | quote }}
  labels: {{- include "starling.labels" . | nindent 4 }}
spec:
  selector: {{- include "starling.selector" . | nindent 4 }}
  ports:
    - {name: redis, port: 6379, targetPort: standalone}
{{- end }}
---
# Gives each pod a host name. A pod needs its name to join the cluster, and so before it is ready.
apiVersion: v1
kind: Service
metadata:
  name: {{ include "starling.name" . }}-nodes
  namespace: {{ .Release.Namespace | quote }}
  labels:
    {{- include "starling.labels" . | nindent 4 }}
    app.kubernetes.io/component: node
spec:
  clusterIP: None
  publishNotReadyAddresses: true
  selector: {{- include "starling.selector" . | nindent 4 }}
  ports:
    - {name: redis, port: 6379, targetPort: redis}
    - {name: bus, port: 16379, targetPort: bus}
    - {name: metrics, port: 9121, targetPort: metrics}
