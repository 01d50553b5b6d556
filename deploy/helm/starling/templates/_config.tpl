{{/* The nodes' config file, without the shape. Any change to it restarts the pods. */}}
{{- define "starling.config" -}}
{{- $name := include "starling.name" . -}}
{{- $domain := include "starling.domain" . -}}
{{- $port := include "starling.port" . -}}
{{- if gt (get .Values.config "cluster-write-acks" | int) (include "starling.replicas" . | int) -}}
{{- fail "config.cluster-write-acks is higher than replicas, so the cluster would refuse all writes" -}}
{{- end -}}
include /etc/starling/shape.conf
dir /data
metrics-port 9121
shutdown-on-sigterm failover
cluster-enabled yes
cluster-port 16379
{{- /* A cluster-name has at most 64 characters. */}}
{{- $cluster := printf "%s.%s" $name .Release.Namespace }}
cluster-name {{ le (len $cluster) 64 | ternary $cluster (printf "%.55s-%.8s" $cluster (sha256sum $cluster)) }}
{{- /* Every shape has these three pods, so the list never changes. */}}
{{- $seed := printf "%s:%s" $domain (.Values.unsharded | empty | ternary $port (print $port "@16379")) }}
cluster-seeds "{{ $name }}-0.{{ $seed }} {{ $name }}-1.{{ $seed }} {{ $name }}-2.{{ $seed }}"
{{- if .Values.tls.enabled }}
port 0
tls-port {{ $port }}
tls-cert-file /tls/tls.crt
tls-key-file /tls/tls.key
tls-ca-cert-file /tls/ca.crt
tls-auth-clients {{ ternary "yes" "no" .Values.tls.authClients }}
tls-replication yes
tls-cluster yes
tls-auto-reload-interval 60
{{- /* A certificate can name the pods' host names, but not their changing addresses. */}}
cluster-preferred-endpoint-type hostname
{{- else }}
port {{ $port }}
{{- end }}
{{- $suffix := ternary "tls-port" "port" .Values.tls.enabled }}
{{- if and .Values.oneAddress .Values.unsharded }}
{{- fail "oneAddress is for sharded clusters; the Service of an unsharded one already suits any client" }}
{{- else if .Values.oneAddress }}
standalone-{{ $suffix }} 6380
{{- else if .Values.unsharded }}
{{- /* This counts only when the cluster is founded, and stays when it grows. */}}
cluster-unsharded yes
standalone-{{ $suffix }} 6379
standalone-replica-{{ $suffix }} 6380
sentinel-{{ $suffix }} 26379
{{- if and (not .Values.cache) (kindIs "invalid" (index .Values.config "cluster-write-acks")) }}
{{- /* With two replicas, one is left to acknowledge writes while a pod restarts. */}}
cluster-write-acks 1
{{- end }}
{{- end }}
{{- if not (include "starling.hasPassword" .) }}
protected-mode no
{{- end }}
{{- if and (include "starling.archives" .) (kindIs "invalid" (index .Values.config "recovery-max-lag")) }}
{{- /* With it, the nodes also report an archiver that has never started. */}}
recovery-max-lag 60
{{- end }}
{{- include "starling.memoryConfig" . }}
{{- $reserved := list "port" "tls-port" "dir" "daemonize" "metrics-port" "cluster-enabled" "cluster-port"
  "cluster-name" "cluster-seeds" "cluster-shards" "cluster-replicas" "cluster-ordinal" "cluster-announce-hostname"
  "availability-zone" "requirepass" "masterauth" "primaryauth" "cluster-secret" "requirepass-file"
  "masterauth-file" "cluster-secret-file" "cluster-unsharded" "standalone-port" "standalone-tls-port"
  "standalone-replica-port" "standalone-replica-tls-port" "sentinel-port" "sentinel-tls-port" }}
{{- /* Without its line, the AOF would be off with `save ""`. */}}
{{- $config := dict "appendonly" "yes" }}
{{- if .Values.cache }}
{{- $config = dict "cluster-write-acks" 0 "appendonly" "no" "appendfsync" "everysec" }}
{{- end }}
{{- /* `merge` would take false and "" for missing values. */}}
{{- range $directive, $setting := .Values.config }}
{{- $_ := set $config $directive $setting }}
{{- end }}
{{- range $directive, $setting := $config }}
{{- if has $directive $reserved }}
{{- fail (printf "config.%s cannot be set, because the chart manages it; see values.yaml" $directive) }}
{{- end }}
{{- range $value := kindIs "slice" $setting | ternary $setting (list $setting) }}
{{- if not (kindIs "invalid" $value) }}
{{ $directive }} {{ include "starling.configValue" (list $value) }}
{{- end }}
{{- end }}
{{- end }}
{{- end -}}

{{/* YAML reads an unquoted yes as true, and Helm would print 1000000 as 1e+06. */}}
{{- define "starling.configValue" -}}
{{- $value := first . -}}
{{- if kindIs "bool" $value -}}
{{- ternary "yes" "no" $value -}}
{{- else if kindIs "string" $value -}}
{{- $value | default `""` -}}
{{- else -}}
{{- int64 $value -}}
{{- end -}}
{{- end -}}
