{{- /*
The tokens that the server sends to targets instead of its own, because it cannot verify them. A pod can mount the token
of another service account only from a Secret, which Kubernetes fills.
*/}}
{{- $name := include "strandline.name" . }}
{{- range $account, $rule := include "strandline.scrapeAccounts" . | fromYaml }}
{{- $suffix := print "-scrape-" $account }}
{{- $global := printf "%s%s:%s" $name $suffix $.Release.Namespace }}
---
apiVersion: v1
kind: ServiceAccount
metadata:
  {{- include "strandline.metadata" (list $ $suffix) | nindent 2 }}
automountServiceAccountToken: false
---
apiVersion: v1
kind: Secret
type: kubernetes.io/service-account-token
metadata:
  {{- include "strandline.metadata" (list $ $suffix) | nindent 2 }}
  annotations: {kubernetes.io/service-account.name: {{ $name }}{{ $suffix }}}
{{- if $.Values.rbac.create }}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: {{ $global }}
  {{- with $.Values.commonLabels }}
  labels: {{ toJson . }}
  {{- end }}
rules:
{{ list $rule | toYaml }}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRoleBinding
metadata:
  name: {{ $global }}
  {{- with $.Values.commonLabels }}
  labels: {{ toJson . }}
  {{- end }}
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: ClusterRole, name: {{ quote $global }}}
subjects:
- {kind: ServiceAccount, name: {{ $name }}{{ $suffix }}, namespace: {{ quote $.Release.Namespace }}}
{{- end }}
{{- end }}
