{{- /*
The helpers for the value monitoring. Most take a list of the context and a component.

`helm upgrade --reuse-values` does not add the defaults of a newer chart, so a value that an earlier release lacks can be absent.
*/}}

{{/* "true" if a component is installed, and otherwise empty. The component is a key of monitoring. */}}
{{- define "strandline.installs" -}}
{{- $monitoring := (first .).Values.monitoring | default dict }}
{{- if and $monitoring.enabled (dig (last .) "enabled" false $monitoring) }}true{{ end }}
{{- end }}

{{/* The name of a component's objects. That of a StatefulSet, here for Alertmanager, must fit in 52 characters. */}}
{{- define "strandline.componentName" -}}
{{- include "strandline.name" (first .) | trunc 39 | trimSuffix "-" }}-{{ last . }}
{{- end }}

{{/* It differs from the labels of the upstream charts, so that the monitors of another installation do not select the pods. */}}
{{- define "strandline.componentSelector" -}}
app.kubernetes.io/name: {{ include "strandline.componentName" . }}
{{- end }}

{{- define "strandline.componentLabels" -}}
{{- merge (include "strandline.componentSelector" . | fromYaml) ((first .).Values.commonLabels | default dict) | toYaml }}
{{- end }}

{{- define "strandline.componentMetadata" -}}
name: {{ include "strandline.componentName" . }}
namespace: {{ include "strandline.componentNamespace" . | quote }}
labels:
  {{- include "strandline.componentLabels" . | nindent 2 }}
{{- end }}

{{- define "strandline.componentNamespace" -}}
{{- $ := first . }}
{{- ternary ($.Values.monitoring.nodeExporter).namespace "" (eq (last .) "node-exporter") | default $.Release.Namespace }}
{{- end }}

{{/* The common fields of a component's container. The argument is a list of the context and the component's values. */}}
{{- define "strandline.componentContainer" -}}
image: {{ printf "%s:%s" (last .).image.repository (last .).image.tag | quote }}
imagePullPolicy: {{ (first .).Values.image.pullPolicy }}
{{ include "strandline.containerSecurity" . }}
resources: {{ (last .).resources | default dict | toJson }}
{{- end }}

{{/*
The scrape job of a component. Relabeling selects the pods, so that the jobs share one watch. Only those who can create
pods in the component's namespace can add a target.
*/}}
{{- define "strandline.componentJob" -}}
{{- $ := first . -}}
job_name: {{ last . }}
honor_labels: {{ eq (last .) "kube-state-metrics" }}
kubernetes_sd_configs:
- role: pod
  namespaces: {names: [{{ include "strandline.componentNamespace" . | quote }}]}
  {{- with $.Values.kubernetes.kubeconfig }}
  kubeconfig_file: {{ quote . }}
  {{- end }}
relabel_configs:
- source_labels: [__meta_kubernetes_pod_label_app_kubernetes_io_name, __meta_kubernetes_pod_container_port_name, __meta_kubernetes_pod_phase]
  regex: {{ include "strandline.componentName" . }};http;Running
  action: keep
{{- if ne (last .) "kube-state-metrics" }}{{/* Its series have the labels of the objects that they describe. */}}
- {source_labels: [__meta_kubernetes_namespace], target_label: namespace}
- {source_labels: [__meta_kubernetes_pod_name], target_label: pod}
{{- end }}
{{- if eq (last .) "node-exporter" }}
- {source_labels: [__meta_kubernetes_pod_node_name], target_label: node}
- {source_labels: [__address__], regex: '(.+):\d+', replacement: '$1:9100', target_label: instance}
{{- end }}
{{- end }}

{{/* The DNS names of Alertmanager's pods, as a JSON list. Unlike discovery, they work while the API server is down. */}}
{{- define "strandline.alertmanagerHosts" -}}
{{- $name := include "strandline.componentName" (list . "alertmanager") }}
{{- $hosts := list }}
{{- range until (int .Values.monitoring.alertmanager.replicas) }}
{{- $hosts = append $hosts (printf "%s-%d.%s" $name . $name) }}
{{- end }}
{{- toJson $hosts }}
{{- end }}

{{/* alertmanager.yml. Unless a route handles Watchdog, it goes to the receiver watchdog, which discards it by default. */}}
{{- define "strandline.alertmanagerConfig" -}}
{{- $c := deepCopy .Values.monitoring.alertmanager.config }}
{{- $routes := $c.route.routes | default list }}
{{- $names := list }}
{{- range $c.receivers }}{{ $names = append $names .name }}{{ end }}
{{- if not (contains "Watchdog" (toJson $routes)) }}
{{- $route := dict "receiver" "watchdog" "matchers" (list `alertname="Watchdog"`) "group_wait" "0s" "group_interval" "1m" "repeat_interval" "1m" }}
{{- $_ := set $c.route "routes" (prepend $routes $route) }}
{{- if not (has "watchdog" $names) }}
{{- $_ := set $c "receivers" (append $c.receivers (dict "name" "watchdog")) }}
{{- $names = append $names "watchdog" }}
{{- end }}
{{- end }}
{{- include "strandline.validateRoute" (list $names $c.route) }}
{{- toYaml $c }}
{{- end }}

{{/* Alertmanager does not start with an undefined receiver. The argument is a list of the receivers' names and a route. */}}
{{- define "strandline.validateRoute" -}}
{{- $names := first . }}
{{- $route := last . }}
{{- if and $route.receiver (not (has $route.receiver $names)) }}
{{- fail (printf "a route in monitoring.alertmanager.config uses the receiver %q, which is not in its receivers; add it, or change the route" $route.receiver) }}
{{- end }}
{{- range $route.routes }}{{ include "strandline.validateRoute" (list $names .) }}{{ end }}
{{- end }}

{{/* alerts.yml, or nothing without the alerts. */}}
{{- define "strandline.alerts" -}}
{{- if include "strandline.installs" (list . "alerts") }}
{{- $values := .Values.monitoring.alerts }}
{{- $overrides := $values.overrides | default dict }}
{{- $known := list }}
{{- $groups := list }}
{{- range (.Files.Get "rules/kubernetes.yaml" | fromYaml).groups }}
{{- $rules := list }}
{{- range .rules }}
{{- $known = append $known .alert }}
{{- $_ := set .annotations "runbook_url" (printf "{{ $externalURL }}/manual?page=runbooks&at=%s" (lower .alert)) }}
{{- if not (has .alert ($values.disabled | default list)) }}
{{- $rule := mergeOverwrite . (get $overrides .alert | default dict) }}
{{- if regexMatch `or -max by .*ALERTS` (toString $rule.expr) }}
{{- $_ := set $rule.annotations "strandline_no_data" "{{ eq $value -1.0 }}" }}
{{- end }}
{{- $rules = append $rules $rule }}
{{- end }}
{{- end }}
{{- if $rules }}{{ $groups = append $groups (dict "name" .name "rules" $rules) }}{{ end }}
{{- end }}
{{- range concat (keys $overrides) ($values.disabled | default list) }}
{{- if not (has . $known) }}
{{- fail (printf "monitoring.alerts refers to the unknown alert %q; `strandline manual runbooks` lists the names" .) }}
{{- end }}
{{- end }}
{{- toYaml (dict "groups" $groups) }}
{{- end }}
{{- end }}

{{/* "true" if the chart creates a data source for Grafana. */}}
{{- define "strandline.hasDataSource" -}}
{{- $enabled := toString (.Values.grafanaDataSource).enabled }}
{{- if or (eq $enabled "true") (and (eq $enabled "auto") (.Values.monitoring).enabled) }}true{{ end }}
{{- end }}

{{- define "strandline.validateMonitoring" -}}
{{- if (.Values.monitoring).enabled }}
{{- range list "kubeStateMetrics.image" "nodeExporter.image" "alertmanager.image" "alerts.enabled" }}
{{- $path := splitList "." . }}
{{- if not (hasKey (get $.Values.monitoring (first $path) | default dict) (last $path)) }}
{{- fail (printf "monitoring.%s is missing; upgrade with --reset-then-reuse-values, because --reuse-values omits the defaults of a newer chart" .) }}
{{- end }}
{{- end }}
{{- if .Values.existingConfigMap }}
{{- fail "monitoring.enabled cannot be combined with existingConfigMap, because it adds jobs and rules to the generated files; use config and prometheusConfig" }}
{{- end }}
{{- include "strandline.validateTakeover" . }}
{{- end }}
{{- /* Kubernetes would accept the DaemonSet, and then fail to create its pods. */}}
{{- if and (include "strandline.installs" (list . "nodeExporter")) .Values.rbac.create }}
{{- $namespace := include "strandline.componentNamespace" (list . "node-exporter") }}
{{- $level := lookup "v1" "Namespace" "" $namespace | dig "metadata" "labels" "pod-security.kubernetes.io/enforce" "privileged" }}
{{- if ne $level "privileged" }}
{{- fail (printf "node-exporter requires access to the host, but the namespace %s enforces the Pod Security level %s; set monitoring.nodeExporter.namespace to a privileged namespace, such as kube-system, or set monitoring.nodeExporter.enabled=false" $namespace $level) }}
{{- end }}
{{- end }}
{{- end }}

{{/* The part of kubernetes.selector that excludes kube-prometheus-stack, or nothing. */}}
{{- define "strandline.excludedStack" -}}
{{- regexFind "part-of notin \\([^)]*kube-prometheus-stack[^)]*" (toString .Values.kubernetes.selector) }}
{{- end }}

{{/* With a nameOverride in the stack, the selector of values-replace-stack.yaml would keep its rules and monitors. */}}
{{- define "strandline.validateTakeover" -}}
{{- $excluded := include "strandline.excludedStack" . }}
{{- range $kind := list "PrometheusRule" "ServiceMonitor" }}
{{- if and $excluded $.Values.rbac.create ($.Capabilities.APIVersions.Has (print "monitoring.coreos.com/v1/" $kind)) }}
{{- range (lookup "monitoring.coreos.com/v1" $kind "" "").items }}
{{- $labels := .metadata.labels | default dict }}
{{- $chart := get $labels "helm.sh/chart" | default (get $labels "chart") }}
{{- $partOf := get $labels "app.kubernetes.io/part-of" }}
{{- $isWatched := or (not $.Values.kubernetes.namespaces) (has .metadata.namespace $.Values.kubernetes.namespaces) }}
{{- $isReplaced := regexMatch "^(kube-prometheus-stack|kube-state-metrics|prometheus-node-exporter)-[0-9]" $chart }}
{{- if and $isWatched $isReplaced $partOf (not (has $partOf (regexSplit "[(, ]+" $excluded -1))) }}
{{- fail (printf "kubernetes.selector does not exclude the %s %s/%s of the chart %s, so alerts or series would be doubled; add %s to the list in the selector" $kind .metadata.namespace .metadata.name $chart $partOf) }}
{{- end }}
{{- end }}
{{- end }}
{{- end }}
{{- end }}
