# Generated from the Helm chart by `make manifests`.
apiVersion: v1
kind: ServiceAccount
metadata:
  name: strandline-scrape-kubelet
  namespace: "metrics"
  labels:
    app.kubernetes.io/name: strandline
automountServiceAccountToken: false
---
apiVersion: v1
kind: ServiceAccount
metadata:
  name: strandline-scrape-metrics
  namespace: "metrics"
  labels:
    app.kubernetes.io/name: strandline
automountServiceAccountToken: false
---
apiVersion: v1
kind: Secret
type: kubernetes.io/service-account-token
metadata:
  name: strandline-scrape-kubelet
  namespace: "metrics"
  labels:
    app.kubernetes.io/name: strandline
  annotations: {kubernetes.io/service-account.name: strandline-scrape-kubelet}
---
apiVersion: v1
kind: Secret
type: kubernetes.io/service-account-token
metadata:
  name: strandline-scrape-metrics
  namespace: "metrics"
  labels:
    app.kubernetes.io/name: strandline
  annotations: {kubernetes.io/service-account.name: strandline-scrape-metrics}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: strandline-scrape-kubelet:metrics
rules:
- apiGroups:
  - ""
  resources:
  - nodes/metrics
  verbs:
  - get
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: strandline-scrape-metrics:metrics
rules:
- nonResourceURLs:
  - /metrics
  - /metrics/slis
  verbs:
  - get
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRoleBinding
metadata:
  name: strandline-scrape-kubelet:metrics
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: ClusterRole, name: "strandline-scrape-kubelet:metrics"}
subjects:
- {kind: ServiceAccount, name: strandline-scrape-kubelet, namespace: "metrics"}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRoleBinding
metadata:
  name: strandline-scrape-metrics:metrics
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: ClusterRole, name: "strandline-scrape-metrics:metrics"}
subjects:
- {kind: ServiceAccount, name: strandline-scrape-metrics, namespace: "metrics"}
