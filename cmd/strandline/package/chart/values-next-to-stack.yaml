# Values for running next to kube-prometheus-stack in the namespace monitoring. If it is in another namespace, replace that
# name below. See `strandline manual kubernetes`.
kubernetes:
  # Its monitors for the kubelet and the control plane use bearerTokenFile.
  trustedNamespaces: [monitoring]
  # Its monitor for the operator refers to a CA in a Secret.
  secretNamespaces: [monitoring]

# Strandline evaluates the stack's rules and shows their alerts. It has no Alertmanager, because Prometheus already sends them.
alertmanagers: []
monitoring:
  enabled: false
selfAlerts: true

grafanaDataSource:
  enabled: true
  namespace: monitoring
