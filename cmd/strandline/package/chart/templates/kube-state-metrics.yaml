{{- if include "strandline.installs" (list . "kubeStateMetrics") }}
{{- $component := list . "kube-state-metrics" }}
{{- $name := include "strandline.componentName" $component }}
{{- $values := .Values.monitoring.kubeStateMetrics }}
{{- /*
The default resources of kube-state-metrics 2.17 by API group, because users' own rules can depend on any of them. Secrets
and ConfigMaps are omitted, because the permission to list them reveals their contents.
*/}}
{{- $resources := dict
  "" (list "endpoints" "limitranges" "namespaces" "nodes" "persistentvolumeclaims" "persistentvolumes" "pods" "replicationcontrollers" "resourcequotas" "services")
  "admissionregistration.k8s.io" (list "mutatingwebhookconfigurations" "validatingwebhookconfigurations")
  "apps" (list "daemonsets" "deployments" "replicasets" "statefulsets")
  "autoscaling" (list "horizontalpodautoscalers")
  "batch" (list "cronjobs" "jobs")
  "certificates.k8s.io" (list "certificatesigningrequests")
  "coordination.k8s.io" (list "leases")
  "networking.k8s.io" (list "ingresses" "networkpolicies")
  "policy" (list "poddisruptionbudgets")
  "storage.k8s.io" (list "storageclasses" "volumeattachments")
}}
{{- $all := list }}
{{- range $resources }}{{ $all = concat $all . }}{{ end }}
apiVersion: v1
kind: ServiceAccount
metadata:
  {{- include "strandline.componentMetadata" $component | nindent 2 }}
{{- if .Values.rbac.create }}
{{- $global := printf "%s:%s" $name .Release.Namespace }}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: {{ $global }}
  labels:
    {{- include "strandline.componentLabels" $component | nindent 4 }}
rules:
{{- range $group, $names := $resources }}
- apiGroups: [{{ quote $group }}]
  resources: [{{ join ", " $names }}]
  verbs: [list, watch]
{{- end }}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRoleBinding
metadata:
  name: {{ $global }}
  labels:
    {{- include "strandline.componentLabels" $component | nindent 4 }}
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: ClusterRole, name: {{ quote $global }}}
subjects:
- {kind: ServiceAccount, name: {{ $name }}, namespace: {{ quote .Release.Namespace }}}
{{- end }}
---
apiVersion: apps/v1
kind: Deployment
metadata:
  {{- include "strandline.componentMetadata" $component | nindent 2 }}
spec:
  replicas: 1
  # Two pods would report every object twice.
  strategy: {type: Recreate}
  selector:
    matchLabels:
      {{- include "strandline.componentSelector" $component | nindent 6 }}
  template:
    metadata:
      labels:
        {{- include "strandline.componentLabels" $component | nindent 8 }}
    spec:
      serviceAccountName: {{ $name }}
      {{- include "strandline.pod" . | nindent 6 }}
      {{- with (.Values.affinity).nodeAffinity }}
      affinity: {nodeAffinity: {{ toJson . }}}
      {{- end }}
      containers:
      - name: kube-state-metrics
        {{- include "strandline.componentContainer" (list . $values) | nindent 8 }}
        args:
        - --resources={{ join "," $all }}
        {{- range $values.extraArgs }}
        - {{ quote . }}
        {{- end }}
        ports:
        - {name: http, containerPort: 8080}
        # Unlike /livez, this does not depend on the API server.
        livenessProbe:
          httpGet: {path: /healthz, port: http}
          timeoutSeconds: 5
          failureThreshold: 6
        readinessProbe:
          httpGet: {path: /healthz, port: http}
          timeoutSeconds: 5
{{- if .Values.networkPolicy.enabled }}
---
# The metrics describe the objects of all namespaces, and require no token.
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  {{- include "strandline.componentMetadata" $component | nindent 2 }}
spec:
  podSelector:
    matchLabels:
      {{- include "strandline.componentSelector" $component | nindent 6 }}
  policyTypes: [Ingress]
  ingress:
  - ports: [{port: 8080}]
    from:
    - podSelector:
        {{- include "strandline.labelSelector" . | nindent 8 }}
{{- end }}
{{- end }}
