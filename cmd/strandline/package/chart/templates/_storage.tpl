{{/* The size of a volume in MiB. */}}
{{- define "strandline.volumeMiB" -}}
{{- $size := .Values.persistence.size }}
{{- $bytes := regexFind "^[0-9.]+" $size | float64 }}
{{- $power := get (dict "K" 1 "M" 2 "G" 3 "T" 4 "P" 5) (regexFind "[KMGTP]" $size) }}
{{- range until $power }}{{ $bytes = mulf $bytes (ternary 1024 1000 (hasSuffix "i" $size)) }}{{ end }}
{{- divf $bytes 1048576 | int64 }}
{{- end }}

{{/* The setting retention-bytes, or nothing if persistence.retentionPercent is not set. */}}
{{- define "strandline.retentionBytes" -}}
{{- if not (kindIs "invalid" .Values.persistence.retentionPercent) }}
{{- div (mul (include "strandline.volumeMiB" .) .Values.persistence.retentionPercent) 100 }}MiB
{{- end }}
{{- end }}

{{/* The share of a volume that the blocks may use. The rest is for the WAL and compaction. */}}
{{- define "strandline.diskPercent" -}}80{{- end }}

{{/*
How much history the volumes hold, or nothing if that depends on other settings. The manual sizes the chart for 2,000 pods with
330 series each, which at 30 seconds are 1.9 billion samples per day. They need 906 MiB at 0.5 bytes each, and 5,438 MiB at 3 bytes.
*/}}
{{- define "strandline.historyNote" -}}
{{- $config := include "strandline.config" . | fromYaml }}
{{- $percent := .Values.persistence.retentionPercent }}
{{- $isDefault := kindIs "invalid" $percent }}
{{- if $isDefault }}{{ $percent = include "strandline.diskPercent" . }}{{ end }}
{{- $isOverridden := or .Values.existingConfigMap (pick .Values.config "retention-bytes" "retention-disk-percent" "warm-dir" "cold-dir") }}
{{- if and $percent (not $isOverridden) (not (get $config "object-store-tier-after")) }}
{{- /* Each sample is stored on three of the pods. */}}
{{- $capacity := div (mul (include "strandline.volumeMiB" .) $percent (ternary .Values.replicas 3 (eq .Values.mode "cluster"))) 300 -}}
With 2,000 monitored pods, volumes of {{ .Values.persistence.size }} hold {{ div $capacity 5438 }} to {{ div $capacity 906 }} days of samples. The oldest samples are deleted
when the volumes are {{ $percent }}% full, or when they reach the retention. See "Disk space" in `strandline manual kubernetes`.
{{- if and $isDefault (or .Release.IsUpgrade (.Values.restore).from) }}
Data from version 0.8.0 or earlier has no such limit unless you set persistence.retentionPercent={{ $percent }}.
{{- end }}
{{- end }}
{{- end }}
