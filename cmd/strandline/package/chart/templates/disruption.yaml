{{- if eq .Values.mode "cluster" }}
# Host drains and the rollout Job together stop at most one pod at a time.
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  {{- include "strandline.metadata" (list . "") | nindent 2 }}
spec:
  maxUnavailable: 1
  selector:
    matchLabels:
      {{- include "strandline.selector" . | nindent 6 }}
{{- end }}
