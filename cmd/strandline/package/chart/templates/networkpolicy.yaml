{{- if .Values.networkPolicy.enabled }}
# Outgoing traffic is not restricted, because scrape targets can be anywhere.
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  {{- include "strandline.metadata" (list . "") | nindent 2 }}
spec:
  podSelector:
    matchLabels:
      {{- include "strandline.selector" . | nindent 6 }}
  policyTypes: [Ingress]
  ingress:
  - ports: [{port: 9595}]
    {{- with .Values.networkPolicy.from }}
    from:
    - podSelector:
        matchLabels:
          app.kubernetes.io/name: {{ include "strandline.name" $ }}-rollout
    {{- toYaml . | nindent 4 }}
    {{- end }}
  - ports: [{port: 9595}, {port: 9701}]
    from:
    - podSelector:
        matchLabels:
          {{- include "strandline.selector" . | nindent 10 }}
{{- end }}
