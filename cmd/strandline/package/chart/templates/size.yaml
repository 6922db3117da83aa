{{- if eq .Values.mode "cluster" }}
# A new cluster derives its number of shards from this value. It is not in the pod template, so scaling replaces no pods.
apiVersion: v1
kind: ConfigMap
metadata:
  {{- include "strandline.metadata" (list . "-size") | nindent 2 }}
data:
  replicas: {{ int .Values.replicas | quote }}
{{- end }}
