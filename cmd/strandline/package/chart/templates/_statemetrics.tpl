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
the namespaces in which it is installed, separated by commas. An annotation of the StatefulSet keeps them for later upgrades,
which check them again.
*/}}
{{- define "strandline.inheritedStateMetrics" -}}
{{- include "strandline.lookupStateMetrics" . }}
{{- .stateMetrics.inherited | uniq | sortAlpha | join "," }}
{{- end }}

{{/* The namespaces whose kube-state-metrics this upgrade stops scraping, separated by commas. */}}
{{- define "strandline.droppedStateMetrics" -}}
{{- include "strandline.lookupStateMetrics" . }}
{{- $dropped := .stateMetrics.previous }}
{{- range include "strandline.stateMetricsNamespaces" . | splitList "," }}{{ $dropped = without $dropped . }}{{ end }}
{{- $dropped | uniq | sortAlpha | join "," }}
{{- end }}

{{/* Stores two lists of namespaces in the context as stateMetrics. It does that once, because the lookups are slow. */}}
{{- define "strandline.lookupStateMetrics" -}}
{{- if not (hasKey . "stateMetrics") }}
{{- $previous := list }}
{{- $inherited := list }}
{{- $k := .Values.kubernetes }}
{{- $searched := include "strandline.defaultStateMetricsNamespaces" . | splitList "," | compact }}
{{- $confined := or $k.enforcedNamespaceLabel (get .Values.config "kubernetes-enforced-namespace-label") }}
{{- if and (include "strandline.findsStateMetrics" .) $searched .Values.rbac.create (not $k.stateMetricsNamespaces) }}
{{- $set := lookup "apps/v1" "StatefulSet" .Release.Namespace (include "strandline.name" .) }}
{{- $previous = dig "metadata" "annotations" "strandline/state-metrics-namespaces" "" $set | splitList "," | compact }}
{{- $scope := ternary (list "") $previous (eq (include "strandline.searchedAllNamespaces" $set) "true") }}
{{- $accounts := include "strandline.stateMetricsAccounts" $scope | splitList "," | compact }}
{{- range $accounts }}{{ $previous = append $previous (dir .) }}{{ end }}
{{- if not $confined }}
{{- range include "strandline.clusterWideAccounts" $accounts | splitList "," | compact }}{{ $inherited = append $inherited (dir .) }}{{ end }}
{{- end }}
{{- range $searched }}{{ if has . $inherited }}{{ $inherited = list }}{{ end }}{{ end }}
{{- end }}
{{- $_ := set . "stateMetrics" (dict "previous" $previous "inherited" $inherited) }}
{{- end }}
{{- end }}

{{/* "true" if the configuration of a StatefulSet has the job of earlier charts. */}}
{{- define "strandline.searchedAllNamespaces" -}}
{{- range dig "spec" "template" "spec" "volumes" list . }}
{{- if and (eq .name "config") .secret }}
{{- $jobs := lookup "v1" "Secret" $.metadata.namespace .secret.secretName | dig "data" "prometheus.yml" "" | b64dec }}
{{- if and (contains "job_name: kube-state-metrics\n" $jobs) (contains "label: app.kubernetes.io/name=kube-state-metrics\n" $jobs) }}true{{ end }}
{{- end }}
{{- end }}
{{- end }}

{{/*
The service accounts of the workloads that are labeled as kube-state-metrics in a list of namespaces, as NAMESPACE/NAME
separated by commas. The empty namespace selects all.
*/}}
{{- define "strandline.stateMetricsAccounts" -}}
{{- range $namespace := . }}
{{- range $kind := list "Deployment" "StatefulSet" }}
{{- range (lookup "apps/v1" $kind $namespace "").items }}
{{- if eq (dig "spec" "template" "metadata" "labels" "app.kubernetes.io/name" "" .) "kube-state-metrics" }}
{{- printf "%s/%s," .metadata.namespace (.spec.template.spec.serviceAccountName | default "default") }}
{{- end }}
{{- end }}
{{- end }}
{{- end }}
{{- end }}

{{/*
The service accounts in a list that can list the pods of all namespaces, separated by commas. Anyone can label a workload as
kube-state-metrics, but only an administrator of the cluster can grant it this permission.
*/}}
{{- define "strandline.clusterWideAccounts" -}}
{{- if . }}
{{- range $binding := (lookup "rbac.authorization.k8s.io/v1" "ClusterRoleBinding" "" "").items }}
{{- range .subjects }}
{{- $account := printf "%s/%s" (.namespace | default "") .name }}
{{- if and (eq .kind "ServiceAccount") (has $account $) }}
{{- if include "strandline.listsPods" (lookup "rbac.authorization.k8s.io/v1" "ClusterRole" "" $binding.roleRef.name) }}{{ $account }},{{ end }}
{{- end }}
{{- end }}
{{- end }}
{{- end }}
{{- end }}

{{/* Not empty if a role permits listing pods. */}}
{{- define "strandline.listsPods" -}}
{{- range .rules }}
{{- $group := or (has "" .apiGroups) (has "*" .apiGroups) }}
{{- $resource := or (has "pods" .resources) (has "*" .resources) }}
{{- $verb := or (has "list" .verbs) (has "*" .verbs) }}
{{- if and $group $resource $verb (not .resourceNames) }}true{{ end }}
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
