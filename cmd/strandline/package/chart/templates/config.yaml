{{- if not .Values.existingConfigMap }}
# The name depends on the content, so a change reaches a pod only when it is replaced. The files can contain passwords.
apiVersion: v1
kind: Secret
metadata:
  {{- include "strandline.metadata" (list . (include "strandline.configSuffix" .)) | nindent 2 }}
immutable: true
stringData:
  strandline.yml: |
    {{- include "strandline.config" . | nindent 4 }}
  prometheus.yml: |
    {{- include "strandline.prometheusConfig" . | nindent 4 }}
  {{- with include "strandline.alerts" . }}
  alerts.yml: |
    {{- . | nindent 4 }}
  {{- end }}
{{- end }}
{{- /* Helm must keep the Secrets of outdated pods, which mount them again if their host restarts. */}}
{{- $name := include "strandline.name" . }}
{{- $seen := list (print $name (include "strandline.configSuffix" .)) }}
{{- range until (lookup "apps/v1" "StatefulSet" .Release.Namespace $name | dig "spec" "replicas" 0 | int) }}
{{- range lookup "v1" "Pod" $.Release.Namespace (printf "%s-%d" $name .) | dig "spec" "volumes" list }}
{{- $used := dig "secret" "secretName" "" . }}
{{- if and (eq .name "config") $used (not (has $used $seen)) }}
{{- $seen = append $seen $used }}
{{- with lookup "v1" "Secret" $.Release.Namespace $used }}
---
apiVersion: v1
kind: Secret
metadata:
  {{- include "strandline.metadata" (list $ (trimPrefix $name $used)) | nindent 2 }}
immutable: true
stringData:
  {{- range $file, $text := .data }}
  {{ $file }}: {{ b64dec $text | toJson }}
  {{- end }}
{{- end }}
{{- end }}
{{- end }}
{{- end }}
