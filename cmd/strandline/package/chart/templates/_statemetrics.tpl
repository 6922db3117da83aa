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
{{- if and (include "strandline.findsStateMetrics" .) (or $otherImage .Values.kubernetes.stateMetricsNamespaces (include "strandline.inheritedStateMetrics" .)) }}true{{ end }}
{{- end }}

{{/* The namespaces that the built-in job searches, separated by commas, or nothing for all. */}}
{{- define "strandline.defaultStateMetricsNamespaces" -}}
{{- $k := .Values.kubernetes }}
{{- $confined := get .Values.config "kubernetes-enforced-namespace-label" | default $k.enforcedNamespaceLabel }}
{{- $watched := get .Values.config "kubernetes-namespaces" | default $k.namespaces | join "," | splitList "," | compact }}
{{- if or $confined $watched }}
{{- concat (list "kube-system" .Release.Namespace) $k.trustedNamespaces (ternary $watched list (empty $confined)) | uniq | join "," }}
{{- end }}
{{- end }}

{{/* The namespaces that are searched, separated by commas, or nothing for all. */}}
{{- define "strandline.stateMetricsNamespaces" -}}
{{- $defaults := list (include "strandline.defaultStateMetricsNamespaces" .) (include "strandline.inheritedStateMetrics" .) }}
{{- .Values.kubernetes.stateMetricsNamespaces | default $defaults | compact | join "," }}
{{- end }}

{{/*
Earlier charts searched all namespaces. If an upgrade from them would end the series of kube-state-metrics, this returns
the namespaces in which it is installed, separated by commas. An annotation of the StatefulSet keeps them for later upgrades.
*/}}
{{- define "strandline.inheritedStateMetrics" -}}
{{- if not (hasKey . "inheritedStateMetrics") }}{{/* The context caches the result, because the lookups are slow. */}}
{{- $_ := set . "inheritedStateMetrics" (include "strandline.lookupStateMetrics" .) }}
{{- end }}
{{- .inheritedStateMetrics }}
{{- end }}

{{- define "strandline.lookupStateMetrics" -}}
{{- $k := .Values.kubernetes }}
{{- $searched := include "strandline.defaultStateMetricsNamespaces" . | splitList "," | compact }}
{{- $confined := or $k.enforcedNamespaceLabel (get .Values.config "kubernetes-enforced-namespace-label") }}
{{- if and (include "strandline.findsStateMetrics" .) $searched .Values.rbac.create (not $confined) (not $k.stateMetricsNamespaces) }}
{{- $set := lookup "apps/v1" "StatefulSet" .Release.Namespace (include "strandline.name" .) }}
{{- $found := dig "metadata" "annotations" "strandline/state-metrics-namespaces" "" $set | splitList "," | compact }}
{{- $jobs := "" }}
{{- range dig "spec" "template" "spec" "volumes" list $set }}
{{- if and (eq .name "config") .secret }}
{{- $jobs = lookup "v1" "Secret" $.Release.Namespace .secret.secretName | dig "data" "prometheus.yml" "" | b64dec }}
{{- end }}
{{- end }}
{{- if and (contains "job_name: kube-state-metrics\n" $jobs) (contains "label: app.kubernetes.io/name=kube-state-metrics\n" $jobs) }}
{{- range $kind := list "Deployment" "StatefulSet" }}
{{- range (lookup "apps/v1" $kind "" "").items }}
{{- if eq (dig "spec" "template" "metadata" "labels" "app.kubernetes.io/name" "" .) "kube-state-metrics" }}
{{- $found = append $found .metadata.namespace }}
{{- end }}
{{- end }}
{{- end }}
{{- range $searched }}{{ if has . $found }}{{ $found = list }}{{ end }}{{ end }}
{{- end }}
{{- $found | uniq | sortAlpha | join "," }}
{{- end }}
{{- end }}

{{/* The equivalent of the built-in job. Because of its name, it also skips the targets that an object covers. */}}
{{- define "strandline.stateMetricsJob" -}}
job_name: kubernetes/kube-state-metrics
honor_labels: true
kubernetes_sd_configs:
- role: pod
  selectors: [{role: pod, label: app.kubernetes.io/name=kube-state-metrics}]
  {{- with include "strandline.stateMetricsNamespaces" . }}
  namespaces: {names: {{ splitList "," . | uniq | toJson }}}
  {{- end }}
  {{- with .Values.kubernetes.kubeconfig }}
  kubeconfig_file: {{ quote . }}
  {{- end }}
relabel_configs:
- source_labels: [__meta_kubernetes_pod_container_port_name, __meta_kubernetes_pod_phase]
  regex: (http|http-metrics);Running
  action: keep
- {target_label: job, replacement: kube-state-metrics}
{{- end }}
