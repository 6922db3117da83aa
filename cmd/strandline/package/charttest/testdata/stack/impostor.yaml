# A team's workload with the label of kube-state-metrics. It can list only its own pods, and has an unrelated cluster role.
apiVersion: v1
kind: Namespace
metadata: {name: impostor}
---
apiVersion: apps/v1
kind: Deployment
metadata: {name: impostor, namespace: impostor}
spec:
  replicas: 0
  selector: {matchLabels: {app.kubernetes.io/name: kube-state-metrics}}
  template:
    metadata: {labels: {app.kubernetes.io/name: kube-state-metrics}}
    spec:
      serviceAccountName: stack-kube-state-metrics
      containers: [{name: app, image: kube-state-metrics}]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata: {name: impostor, namespace: impostor}
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: ClusterRole, name: stack-kube-state-metrics}
subjects: [{kind: ServiceAccount, name: stack-kube-state-metrics, namespace: impostor}]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRoleBinding
metadata: {name: impostor}
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: ClusterRole, name: "system:public-info-viewer"}
subjects: [{kind: ServiceAccount, name: stack-kube-state-metrics, namespace: impostor}]
