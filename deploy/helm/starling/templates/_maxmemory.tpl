{{/*
Not empty if the release takes its default maxmemory from the memory limit. Only a new install can begin to, and
the ConfigMap records that for its upgrades. Existing data might exceed the default, and writes would then fail.
The value is "budget" for a release that was installed with memoryBudget, and "yes" for one that takes half.
*/}}
{{- define "starling.derivesMaxmemory" -}}
{{- $name := include "starling.name" . -}}
{{- $namespace := .Release.Namespace -}}
{{- if include "starling.memoryLimit" . | and .Release.IsInstall (kindIs "invalid" .Values.config.maxmemory) -}}
  {{- /* To `helm template` every release is new. Its lookups are empty, so it gets no budget by default. */ -}}
  {{- $seesCluster := false -}}
  {{- if or .Values.auth.existingSecret (not (kindIs "bool" .Values.memoryBudget)) -}}
    {{- /* RBAC may forbid the list. Only a namespace that is yet to be created lacks this ConfigMap. */ -}}
    {{- $found := or (lookup "v1" "ConfigMap" $namespace "kube-root-ca.crt") (lookup "v1" "Secret" $namespace "") -}}
    {{- $seesCluster = not (empty $found) -}}
  {{- end -}}
  {{- if or (not .Values.auth.existingSecret) $seesCluster -}}
    {{- if not (lookup "v1" "PersistentVolumeClaim" $namespace (printf "data-%s-0" $name)) -}}
      {{- kindIs "bool" .Values.memoryBudget | ternary .Values.memoryBudget $seesCluster | ternary "budget" "yes" -}}
    {{- end -}}
  {{- end -}}
{{- else -}}
  {{- lookup "v1" "ConfigMap" $namespace $name | dig "data" "derives-maxmemory" "" -}}
{{- end -}}
{{- end -}}

{{/* The directives that follow from the memory limit. Those in `config` come later, and so override them. */}}
{{- define "starling.memoryConfig" -}}
{{- with $limit := include "starling.memoryLimit" . }}
{{- $derives := include "starling.derivesMaxmemory" $ }}
{{- $isUnset := kindIs "invalid" $.Values.config.maxmemory }}
{{- if kindIs "bool" $.Values.memoryBudget | ternary $.Values.memoryBudget (eq $derives "budget") }}
{{- /*
The interpreter and a forked child take 96 MiB. Of the rest, the data takes 30%, copy-on-write as much again,
and the buffers 25%. That leaves 15% for fragmentation, which cannot be reduced while a child runs.
*/}}
{{- $rest := sub $limit 100663296 | max (div $limit 4) }}
{{- $stream := div $rest 8 | min 268435456 }}
{{- if $isUnset }}
maxmemory {{ mul (div $rest 10) 3 }}
{{- end }}
active-defrag-ignore-bytes {{ div $rest 30 | min 104857600 }}
client-output-buffer-limit replica {{ $stream }} {{ min $stream 67108864 }} 60
{{- if lt $stream 67108864 }}
replica-full-sync-buffer-limit {{ $stream }}
{{- end }}
maxmemory-clients {{ div $rest 12 }}
cluster-link-sendbuf-limit {{ div $rest 24 }}
{{- else if and $derives $isUnset }}
maxmemory {{ div $limit 2 }}
{{- end }}
{{- end }}
{{- end -}}

{{/* The nodes' memory limit in bytes, from any Kubernetes quantity. Empty if there is none. */}}
{{- define "starling.memoryLimit" -}}
{{- with (((.Values.resources).limits).memory) -}}
{{- $units := dict "" 1 "n" 1e-9 "u" 1e-6 "m" 1e-3 "k" 1e3 "M" 1e6 "G" 1e9 "T" 1e12 "P" 1e15 "E" 1e18
  "Ki" 0x1p10 "Mi" 0x1p20 "Gi" 0x1p30 "Ti" 0x1p40 "Pi" 0x1p50 "Ei" 0x1p60 -}}
{{- $quantity := toString . | trim -}}
{{- $number := regexFind `^\+?([0-9]+\.?[0-9]*|\.[0-9]+)([eE][+-]?[0-9]+)?` $quantity -}}
{{- $unit := trimPrefix $number $quantity -}}
{{- if not (and $number (hasKey $units $unit)) -}}
{{- fail (printf "resources.limits.memory is not a Kubernetes quantity: %s" $quantity) -}}
{{- end -}}
{{- /* Kubernetes caps a quantity at 64 bits too. */ -}}
{{- with mulf $number (get $units $unit) | minf 9e18 | int64 }}{{ . }}{{ end -}}
{{- end -}}
{{- end -}}
