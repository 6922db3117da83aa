# For clients. Any node accepts writes and queries.
apiVersion: v1
kind: Service
metadata:
  {{- include "strandline.metadata" (list . "") | nindent 2 }}
  {{- with .Values.service.annotations }}
  annotations:
    {{- toYaml . | nindent 4 }}
  {{- end }}
spec:
  type: {{ .Values.service.type }}
  selector:
    {{- include "strandline.selector" . | nindent 4 }}
  ports:
  - {name: http, port: 9595, targetPort: http}
---
# Gives each pod a DNS name. Nodes must reach each other before they are ready.
apiVersion: v1
kind: Service
metadata:
  {{- include "strandline.metadata" (list . "-nodes") | nindent 2 }}
spec:
  clusterIP: None
  publishNotReadyAddresses: true
  selector:
    {{- include "strandline.selector" . | nindent 4 }}
  {{- if eq .Values.mode "cluster" }}
  ports:
  - {name: cluster, port: 9701, targetPort: cluster}
---
# Resolves to the ready nodes, through which new nodes join.
apiVersion: v1
kind: Service
metadata:
  {{- include "strandline.metadata" (list . "-join") | nindent 2 }}
spec:
  clusterIP: None
  selector:
    {{- include "strandline.selector" . | nindent 4 }}
  ports:
  - {name: cluster, port: 9701, targetPort: cluster}
  {{- end }}
