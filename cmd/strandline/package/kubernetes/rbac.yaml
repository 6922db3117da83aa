# Generated from the Helm chart by `make manifests`.
apiVersion: v1
kind: ServiceAccount
metadata:
  name: "strandline"
  namespace: "metrics"
  labels:
    app.kubernetes.io/name: strandline
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: strandline:metrics
rules:
- apiGroups: [""]
  resources: [nodes, namespaces, pods, services, endpoints]
  verbs: [list, watch]
- apiGroups: [discovery.k8s.io]
  resources: [endpointslices]
  verbs: [list, watch]
- apiGroups: [networking.k8s.io]
  resources: [ingresses]
  verbs: [list, watch]
- apiGroups: [""]
  resources: [nodes/metrics]
  verbs: [get]
- nonResourceURLs: [/metrics, /metrics/slis]
  verbs: [get]
- apiGroups: [monitoring.coreos.com]
  resources: [servicemonitors, podmonitors, probes, scrapeconfigs, prometheusrules]
  verbs: [list, watch]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRoleBinding
metadata:
  name: strandline:metrics
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: ClusterRole, name: "strandline:metrics"}
subjects:
- {kind: ServiceAccount, name: "strandline", namespace: "metrics"}
