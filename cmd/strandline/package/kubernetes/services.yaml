# For Prometheus, Grafana and users. Any node accepts writes and queries.
apiVersion: v1
kind: Service
metadata:
  name: strandline
  labels: {app.kubernetes.io/name: strandline}
spec:
  selector: {app.kubernetes.io/name: strandline}
  ports:
  - {name: http, port: 9595, targetPort: http}
---
# For traffic between nodes, which must discover each other before they are ready.
apiVersion: v1
kind: Service
metadata:
  name: strandline-nodes
  labels: {app.kubernetes.io/name: strandline}
spec:
  clusterIP: None
  publishNotReadyAddresses: true
  selector: {app.kubernetes.io/name: strandline}
  ports:
  - {name: cluster, port: 9701, targetPort: cluster}
