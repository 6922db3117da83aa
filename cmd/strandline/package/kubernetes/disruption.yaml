# Keep a quorum of nodes running.
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: strandline
  labels: {app.kubernetes.io/name: strandline}
spec:
  maxUnavailable: 1
  selector:
    matchLabels: {app.kubernetes.io/name: strandline}
