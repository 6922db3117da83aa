# One object of each shape that kube-prometheus-stack installs. Its kubelet Service is in kube-system, where another test
# counts the endpoints.
apiVersion: v1
kind: Service
metadata:
  name: kubelet
  namespace: monitoring
  labels: {k8s-app: kubelet}
spec:
  clusterIP: None
  ports: [{name: https-metrics, port: 25450}]
---
# By default, the operator maintains only Endpoints, which Kubernetes mirrors to EndpointSlices.
apiVersion: v1
kind: Endpoints
metadata:
  name: kubelet
  namespace: monitoring
  labels: {k8s-app: kubelet}
subsets:
- ports: [{name: https-metrics, port: 25450}]
  addresses:
  - {ip: 10.88.0.10, nodeName: host-0, targetRef: {kind: Node, name: host-0}}
  - {ip: 10.88.0.11, nodeName: host-1, targetRef: {kind: Node, name: host-1}}
  - {ip: 10.88.0.12, nodeName: host-2, targetRef: {kind: Node, name: host-2}}
  - {ip: 10.88.0.13, nodeName: host-3, targetRef: {kind: Node, name: host-3}}
  - {ip: 10.88.0.14, nodeName: host-4, targetRef: {kind: Node, name: host-4}}
---
apiVersion: monitoring.coreos.com/v1
kind: ServiceMonitor
metadata:
  name: stack-kubelet
  namespace: monitoring
  labels: {release: stack, app.kubernetes.io/part-of: kube-prometheus-stack}
spec:
  jobLabel: k8s-app
  selector: {matchLabels: {k8s-app: kubelet}}
  endpoints:
  - port: https-metrics
    scheme: https
    path: /metrics
    honorLabels: true
    bearerTokenFile: /var/run/secrets/kubernetes.io/serviceaccount/token
    tlsConfig: {caFile: /var/run/secrets/kubernetes.io/serviceaccount/ca.crt, insecureSkipVerify: true}
    relabelings: [{action: replace, sourceLabels: [__metrics_path__], targetLabel: metrics_path}]
  - port: https-metrics
    scheme: https
    path: /metrics/cadvisor
    honorLabels: true
    bearerTokenFile: /var/run/secrets/kubernetes.io/serviceaccount/token
    tlsConfig: {caFile: /var/run/secrets/kubernetes.io/serviceaccount/ca.crt, insecureSkipVerify: true}
    relabelings: [{action: replace, sourceLabels: [__metrics_path__], targetLabel: metrics_path}]
---
apiVersion: v1
kind: Service
metadata:
  name: kube-scheduler
  namespace: monitoring
  labels: {k8s-app: kube-scheduler}
spec:
  clusterIP: None
  ports: [{name: https, port: 25453}]
---
apiVersion: discovery.k8s.io/v1
kind: EndpointSlice
metadata:
  name: kube-scheduler
  namespace: monitoring
  labels: {kubernetes.io/service-name: kube-scheduler}
addressType: IPv4
ports: [{name: https, port: 25453}]
endpoints:
- {addresses: [10.88.0.22], conditions: {ready: true}}
---
apiVersion: monitoring.coreos.com/v1
kind: ServiceMonitor
metadata:
  name: stack-kube-scheduler
  namespace: monitoring
  labels: {release: stack, app.kubernetes.io/part-of: kube-prometheus-stack}
spec:
  selector: {matchLabels: {k8s-app: kube-scheduler}}
  endpoints:
  - port: https
    scheme: https
    bearerTokenFile: /var/run/secrets/kubernetes.io/serviceaccount/token
    tlsConfig: {caFile: /var/run/secrets/kubernetes.io/serviceaccount/ca.crt, insecureSkipVerify: true}
---
# The same server stands in for the operator.
apiVersion: monitoring.coreos.com/v1
kind: ServiceMonitor
metadata:
  name: stack-operator
  namespace: monitoring
  labels: {release: stack, app.kubernetes.io/part-of: kube-prometheus-stack}
spec:
  selector: {matchLabels: {k8s-app: kube-scheduler}}
  endpoints:
  - port: https
    scheme: https
    path: /operator
    tlsConfig: {serverName: example.com, ca: {secret: {name: stack-admission, key: ca, optional: false}}}
    relabelings: [{targetLabel: job, replacement: stack-operator}]
---
apiVersion: monitoring.coreos.com/v1
kind: PrometheusRule
metadata:
  name: stack
  namespace: monitoring
  labels: {release: stack, chart: kube-prometheus-stack-1.0.0, app.kubernetes.io/part-of: kube-prometheus-stack}
spec:
  groups:
  - name: stack
    interval: 10s
    rules:
    - {alert: StackWatchdog, expr: vector(1)}
    - {alert: KubeSchedulerDown, expr: 'absent(up{job="kube-scheduler"} == 1)'}
---
apiVersion: v1
kind: ServiceAccount
metadata:
  name: stack-kube-state-metrics
  namespace: monitoring
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: stack-kube-state-metrics
rules: [{apiGroups: [""], resources: [nodes, pods], verbs: [list]}]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRoleBinding
metadata:
  name: stack-kube-state-metrics
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: ClusterRole, name: stack-kube-state-metrics}
subjects: [{kind: ServiceAccount, name: stack-kube-state-metrics, namespace: monitoring}]
---
apiVersion: apps/v1
kind: Deployment
metadata:
  name: stack-kube-state-metrics
  namespace: monitoring
spec:
  selector: {matchLabels: {app.kubernetes.io/name: kube-state-metrics}}
  template:
    metadata: {labels: {app.kubernetes.io/name: kube-state-metrics}}
    spec:
      serviceAccountName: stack-kube-state-metrics
      securityContext: {runAsUser: 65534, runAsGroup: 65534}
      containers:
      - name: kube-state-metrics
        image: kube-state-metrics
        ports: [{name: http, containerPort: 8080}]
        readinessProbe: {httpGet: {path: /healthz, port: http}}
---
apiVersion: v1
kind: Service
metadata:
  name: stack-kube-state-metrics
  namespace: monitoring
  labels: {app.kubernetes.io/name: kube-state-metrics, jobLabel: kube-state-metrics}
spec:
  selector: {app.kubernetes.io/name: kube-state-metrics}
  ports: [{name: http, port: 8080}]
---
apiVersion: monitoring.coreos.com/v1
kind: ServiceMonitor
metadata:
  name: stack-kube-state-metrics
  namespace: monitoring
  labels: {release: stack, app.kubernetes.io/part-of: kube-state-metrics}
spec:
  jobLabel: jobLabel
  selector: {matchLabels: {app.kubernetes.io/name: kube-state-metrics}}
  endpoints: [{port: http, honorLabels: true}]
---
apiVersion: apps/v1
kind: DaemonSet
metadata:
  name: stack-node-exporter
  namespace: monitoring
spec:
  selector: {matchLabels: {app.kubernetes.io/name: prometheus-node-exporter}}
  template:
    metadata: {labels: {app.kubernetes.io/name: prometheus-node-exporter}}
    spec:
      hostNetwork: true
      nodeSelector: {kubernetes.io/os: linux}
      tolerations: [{operator: Exists}]
      securityContext: {runAsUser: 65534, runAsGroup: 65534}
      containers:
      - name: node-exporter
        image: node-exporter
        args: ["--web.listen-address=[$(POD_IP)]:9100", --collector.disable-defaults]
        env: [{name: POD_IP, valueFrom: {fieldRef: {fieldPath: status.podIP}}}]
        ports: [{name: http, containerPort: 9100}]
        readinessProbe: {httpGet: {path: /, port: http}}
---
apiVersion: v1
kind: Service
metadata:
  name: stack-node-exporter
  namespace: monitoring
  labels: {app.kubernetes.io/name: prometheus-node-exporter, jobLabel: node-exporter}
spec:
  selector: {app.kubernetes.io/name: prometheus-node-exporter}
  ports: [{name: http, port: 9100}]
---
apiVersion: monitoring.coreos.com/v1
kind: ServiceMonitor
metadata:
  name: stack-node-exporter
  namespace: monitoring
  labels: {release: stack, app.kubernetes.io/part-of: prometheus-node-exporter}
spec:
  jobLabel: jobLabel
  selector: {matchLabels: {app.kubernetes.io/name: prometheus-node-exporter}}
  endpoints: [{port: http}]
