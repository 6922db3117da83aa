{{- /* The helpers for a kube-state-metrics that the chart does not install. Its pods can store series for any namespace. */}}

{{/* "true" if it is scraped. The job would find a second kube-state-metrics if the chart installs one. */}}
{{- define "strandline.findsStateMetrics" -}}
{{- if and (has "kube-state-metrics" .Values.kubernetes.scrape) (not .Values.existingConfigMap) (not (include "strandline.installs" (list . "kubeStateMetrics"))) }}true{{ end }}
{{- end }}

{{/*
"true" if prometheus.yml defines the job, instead of the setting kubernetes-scrape. The built-in job cannot search other
namespaces, and the server of another image.tag may not have it.
*/}}
{{- define "strandline.definesStateMetricsJob" -}}
{{- $otherImage := and .Values.image.tag (ne (toString .Values.image.tag) .Chart.AppVersion) }}
{{- if and (include "strandline.findsStateMetrics" .) (or $otherImage .Values.kubernetes.stateMetricsNamespaces (include "strandline.foundStateMetrics" .)) }}true{{ end }}
{{- end }}

{{/* The namespaces in which the built-in job scrapes it, separated by commas. */}}
{{- define "strandline.defaultStateMetricsNamespaces" -}}
{{- $watched := ternary "" (include "strandline.watchedNamespaces" .) (eq (include "strandline.confinesObjects" .) "true") }}
{{- concat (list "kube-system" .Release.Namespace) .Values.kubernetes.trustedNamespaces (splitList "," $watched) | compact | uniq | join "," }}
{{- end }}

{{- define "strandline.watchedNamespaces" -}}
{{- get .Values.config "kubernetes-namespaces" | default .Values.kubernetes.namespaces | join "," }}
{{- end }}

{{- define "strandline.confinesObjects" -}}
{{- if or .Values.kubernetes.enforcedNamespaceLabel (get .Values.config "kubernetes-enforced-namespace-label") }}true{{ end }}
{{- end }}

{{/* The namespaces in which it is scraped, separated by commas. */}}
{{- define "strandline.stateMetricsNamespaces" -}}
{{- $defaults := list (include "strandline.defaultStateMetricsNamespaces" .) (include "strandline.foundStateMetrics" .) }}
{{- .Values.kubernetes.stateMetricsNamespaces | default $defaults | compact | join "," }}
{{- end }}

{{/*
The other namespaces in which it is installed, separated by commas. Anyone can label a pod as kube-state-metrics, but only
an administrator of the cluster can bind its ClusterRole. The context caches the result, because the lookup is slow.
*/}}
{{- define "strandline.foundStateMetrics" -}}
{{- if not (hasKey . "foundStateMetrics") }}
{{- $bound := list }}
{{- $isChosen := or .Values.kubernetes.stateMetricsNamespaces (include "strandline.confinesObjects" .) }}
{{- if and (include "strandline.findsStateMetrics" .) .Values.rbac.create (not $isChosen) }}
{{- range (lookup "rbac.authorization.k8s.io/v1" "ClusterRoleBinding" "" "").items }}
{{- if contains "kube-state-metrics" .roleRef.name }}
{{- range .subjects }}{{ if eq .kind "ServiceAccount" }}{{ $bound = append $bound .namespace }}{{ end }}{{ end }}
{{- end }}
{{- end }}
{{- end }}
{{- $others := $bound }}
{{- range include "strandline.defaultStateMetricsNamespaces" . | splitList "," }}{{ $others = without $others . }}{{ end }}
{{- /* If a release watches only some namespaces and has an installation there, the others belong to other releases. */}}
{{- if and (include "strandline.watchedNamespaces" .) (lt (len $others) (len $bound)) }}{{ $others = list }}{{ end }}
{{- $_ := set . "foundStateMetrics" ($others | uniq | sortAlpha | join ",") }}
{{- end }}
{{- .foundStateMetrics }}
{{- end }}

{{/* The equivalent of the built-in job. Because of its name, it also skips the targets that an object covers. */}}
{{- define "strandline.stateMetricsJob" -}}
job_name: kubernetes/kube-state-metrics
honor_labels: true
kubernetes_sd_configs:
- role: pod
  selectors: [{role: pod, label: app.kubernetes.io/name=kube-state-metrics}]
  namespaces: {names: {{ include "strandline.stateMetricsNamespaces" . | splitList "," | uniq | toJson }}}
  {{- with .Values.kubernetes.kubeconfig }}
  kubeconfig_file: {{ quote . }}
  {{- end }}
relabel_configs:
- source_labels: [__meta_kubernetes_pod_container_port_name, __meta_kubernetes_pod_phase]
  regex: (http|http-metrics);Running
  action: keep
- {target_label: job, replacement: kube-state-metrics}
{{- end }}
