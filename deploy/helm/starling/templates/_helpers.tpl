{{/* Kubernetes cannot create the pods of a StatefulSet whose name is longer than 52 characters. */}}
{{- define "starling.name" -}}
{{- $default := contains "starling" .Release.Name | ternary .Release.Name (printf "%s-starling" .Release.Name) -}}
{{- .Values.fullnameOverride | default $default | trunc 52 | trimSuffix "-" -}}
{{- end -}}

{{- define "starling.labels" -}}
app.kubernetes.io/name: starling
app.kubernetes.io/instance: {{ .Release.Name | quote }}
app.kubernetes.io/version: {{ .Chart.AppVersion | quote }}
app.kubernetes.io/managed-by: {{ .Release.Service }}
helm.sh/chart: {{ printf "%s-%s" .Chart.Name .Chart.Version | replace "+" "_" }}
{{- end -}}

{{/* Selects the nodes' pods, and not the Jobs'. */}}
{{- define "starling.selector" -}}
app.kubernetes.io/name: starling
app.kubernetes.io/instance: {{ .Release.Name | quote }}
app.kubernetes.io/component: node
{{- end -}}

{{/* The argument of `starling scale --spread`, or empty. `default` would take database 0 for a missing value. */}}
{{- define "starling.spread" -}}
{{- $spread := kindIs "invalid" .Values.spread | ternary "" (join "," .Values.spread) -}}
{{- if not (or .Values.unsharded (has $spread (list "" "all"))) -}}
{{- fail "whole databases need unsharded=true, whose Service suits any client; without it, spread can only be all" -}}
{{- end -}}
{{- $spread -}}
{{- end -}}

{{/* A template cannot tell the defaults of 3 shards and 1 replica from the user's, so `unsharded` accepts both. */}}
{{- define "starling.shards" -}}
{{- if or (include "starling.spread" .) (not .Values.unsharded) -}}
{{- int .Values.shards -}}
{{- else if has (int .Values.shards) (list 1 3) -}}
1
{{- else -}}
{{- fail "an unsharded cluster has one shard until you set spread, the databases that are to use all shards" -}}
{{- end -}}
{{- end -}}

{{- define "starling.replicas" -}}
{{- if and .Values.unsharded (not (int .Values.replicas)) -}}
{{- fail "an unsharded cluster needs at least 2 replicas, or no majority survives a failure" -}}
{{- end -}}
{{- if .Values.unsharded }}{{ max 2 .Values.replicas }}{{ else }}{{ int .Values.replicas }}{{ end -}}
{{- end -}}

{{- define "starling.pods" -}}
{{- $pods := add (mul (include "starling.shards" .) (add1 (include "starling.replicas" .))) .Values.spares -}}
{{- if lt $pods 3 -}}
{{- fail "shards, replicas and spares must add up to at least 3 pods, because the first three are the seeds" -}}
{{- end -}}
{{- $pods -}}
{{- end -}}

{{/* The port for cluster clients and the admin subcommands. If unsharded, 6379 is the standalone port. */}}
{{- define "starling.port" -}}
{{- if .Values.unsharded }}7000{{ else }}6379{{ end -}}
{{- end -}}

{{/* The arguments with which an admin subcommand reaches the cluster through the Service. */}}
{{- define "starling.entry" -}}
{{ include "starling.host" . }}:{{ include "starling.port" . }}{{ include "starling.tlsOptions" . }}
{{- end -}}

{{/* The domain of the pods' host names. */}}
{{- define "starling.domain" -}}
{{- printf "%s-nodes.%s.svc.%s" (include "starling.name" .) .Release.Namespace .Values.clusterDomain -}}
{{- end -}}

{{/* The host name for clients. */}}
{{- define "starling.host" -}}
{{- printf "%s.%s.svc.%s" (include "starling.name" .) .Release.Namespace .Values.clusterDomain -}}
{{- end -}}

{{- define "starling.secretName" -}}
{{- .Values.auth.existingSecret | default (include "starling.name" .) -}}
{{- end -}}

{{/* Empty only if auth.enabled is false. --reuse-values adds no new default, so the value can be missing. */}}
{{- define "starling.hasPassword" -}}
{{- if ne (toString .Values.auth.enabled) "false" }}yes{{ end -}}
{{- end -}}

{{/* Empty unless archive.enabled is true. --reuse-values adds no new default, so it can be missing. */}}
{{- define "starling.archives" -}}
{{- if get (.Values.archive | default dict) "enabled" }}yes{{ end -}}
{{- end -}}

{{/* Identifies the release that a manifest was rendered for. Under `helm template` the revision is always 1. */}}
{{- define "starling.checksum" -}}
{{- list .Release.Revision .Chart.Version .Values | toJson | sha256sum -}}
{{- end -}}

{{/* Changes whenever applying the release makes the StatefulSet replace its pods. */}}
{{- define "starling.rollout" -}}
{{- $spec := (include (print .Template.BasePath "/statefulset.yaml") . | fromYaml).spec -}}
{{- pick $spec "template" "updateStrategy" | toJson | sha256sum -}}
{{- end -}}

{{/* The TLS options of the admin subcommands, with a leading space. */}}
{{- define "starling.tlsOptions" -}}
{{- if .Values.tls.enabled }} --tls --cacert /tls/ca.crt --cert /tls/tls.crt --key /tls/tls.key{{ end -}}
{{- end -}}

{{/* The pod fields that the nodes and the Jobs share. */}}
{{- define "starling.podFields" -}}
automountServiceAccountToken: false
enableServiceLinks: false
securityContext: {{- toYaml .Values.podSecurityContext | nindent 2 }}
{{- range $field := list "imagePullSecrets" "nodeSelector" "tolerations" "priorityClassName" }}
{{- with get $.Values $field }}
{{ $field }}: {{- toYaml . | nindent 2 }}
{{- end }}
{{- end }}
{{- end -}}

{{/* The container fields that the nodes and the Jobs share. */}}
{{- define "starling.containerFields" -}}
{{- $repository := required "Set image.repository to an image built from Starling's Dockerfile" .Values.image.repository -}}
{{- /* Helm would print the tag 20260101 from a values file as 2.0260101e+07. */ -}}
{{- $tag := .Values.image.tag | default .Chart.AppVersion -}}
image: {{ printf "%s:%v" $repository (kindIs "string" $tag | ternary $tag (int64 $tag)) | quote }}
imagePullPolicy: {{ .Values.image.pullPolicy }}
securityContext: {{- toYaml .Values.securityContext | nindent 2 }}
terminationMessagePolicy: FallbackToLogsOnError
{{- end -}}
