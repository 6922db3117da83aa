{{- if .Values.dashboards }}
apiVersion: v1
kind: ConfigMap
metadata:
  {{- include "strandline.metadata" (list . "-dashboards") | nindent 2 }}
data:
  {{- (.Files.Glob "dashboards/*.yaml").AsConfig | nindent 2 }}
{{- end }}
