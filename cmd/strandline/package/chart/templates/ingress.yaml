{{- with .Values.ingress }}
{{- if .enabled }}
apiVersion: networking.k8s.io/v1
kind: Ingress
metadata:
  {{- include "strandline.metadata" (list $ "") | nindent 2 }}
  {{- with .annotations }}
  annotations:
    {{- toYaml . | nindent 4 }}
  {{- end }}
spec:
  {{- with .className }}
  ingressClassName: {{ quote . }}
  {{- end }}
  {{- if .tlsSecret }}
  tls:
  - {hosts: [{{ quote .host }}], secretName: {{ quote .tlsSecret }}}
  {{- end }}
  rules:
  - host: {{ required "ingress.host is required if ingress.enabled is set" .host | quote }}
    http:
      paths:
      - path: /
        pathType: Prefix
        backend:
          service: {name: {{ include "strandline.name" $ }}, port: {name: http}}
{{- end }}
{{- end }}
