# The objects that remain when the stack is uninstalled.
apiVersion: v1
kind: Namespace
metadata: {name: monitoring}
---
apiVersion: v1
kind: Namespace
metadata:
  name: replacement
  labels: {pod-security.kubernetes.io/enforce: restricted}
---
# Nothing listens on the port of its liveness probe.
apiVersion: v1
kind: Pod
metadata: {name: crashing, namespace: monitoring}
spec:
  securityContext: {runAsUser: 65534, runAsGroup: 65534}
  containers:
  - name: app
    image: node-exporter
    args: [--collector.disable-defaults]
    resources: {requests: {cpu: 3}}
    livenessProbe: {httpGet: {path: /, port: 9999}, periodSeconds: 1, failureThreshold: 1}
---
# The stack selects the objects of its users by the label release.
apiVersion: monitoring.coreos.com/v1
kind: PrometheusRule
metadata: {name: team, namespace: monitoring, labels: {release: stack}}
spec:
  groups:
  - {name: team, interval: 10s, rules: [{record: from_team_rule, expr: vector(1)}]}
---
apiVersion: monitoring.coreos.com/v1alpha1
kind: ScrapeConfig
metadata: {name: team, namespace: monitoring, labels: {release: stack}}
spec:
  scheme: HTTPS
  metricsPath: /team
  tlsConfig: {serverName: example.com, ca: {secret: {name: stack-admission, key: ca}}}
  staticConfigs: [{targets: ["10.88.0.22:25453"]}]
