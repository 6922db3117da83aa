{{- define "strandline.configSuffix" -}}
-config-{{ print (include "strandline.config" .) (include "strandline.prometheusConfig" .) | sha256sum | trunc 10 }}
{{- end }}

{{/* strandline.yml */}}
{{- define "strandline.config" -}}
{{- $v := .Values }}
{{- $c := dict "data" "/var/lib/strandline" "listen" "0.0.0.0:9595" "insecure" true "config.file" "/etc/strandline/prometheus.yml" }}
{{- $hasAlertmanager := or $v.alertmanagers $v.config.alertmanagers ($v.prometheusConfig.alerting).alertmanagers }}
{{- $optional := dict
  "alertmanagers" $v.alertmanagers
  "self-alerts" (ternary (not (empty $hasAlertmanager)) $v.selfAlerts (eq (toString $v.selfAlerts) "auto"))
  "dashboards" (ternary "/etc/strandline-dashboards" "" $v.dashboards)
  "external-url" (ternary (printf "https://%s" $v.ingress.host) "" (and $v.ingress.enabled (not (empty $v.ingress.tlsSecret))))
  "cluster-auto-add" (eq $v.mode "cluster")
  "cluster-idle-when-removed" (eq $v.mode "cluster")
  "kubernetes-scrape" (without $v.kubernetes.scrape "kube-state-metrics")
  "kubernetes-kubelet-insecure-tls" $v.kubernetes.kubeletInsecureTLS
  "kubernetes-objects" $v.kubernetes.objects
  "kubernetes-namespaces" $v.kubernetes.namespaces
  "kubernetes-selector" $v.kubernetes.selector
  "kubernetes-kubeconfig" $v.kubernetes.kubeconfig
  "object-store-url" $v.objectStore.url
  "object-store-endpoint" $v.objectStore.endpoint
  "object-store-region" $v.objectStore.region
  "object-store-backup-keep" $v.objectStore.backupKeep
  "object-store-tier-after" $v.objectStore.tierAfter
}}
{{- range $key, $value := $optional }}{{ if $value }}{{ $_ := set $c $key $value }}{{ end }}{{ end }}
{{- if eq (toString $v.selfAlerts) "false" }}{{/* The server warns if the setting is absent. */}}
{{- $_ := set $c "self-alerts" false }}
{{- end }}
{{- range $key, $value := $v.config }}{{ if not (kindIs "invalid" $value) }}{{ $_ := set $c $key $value }}{{ end }}{{ end }}
{{- if $c.hosts }}{{/* The rollout Job uses the name of the Service. */}}
{{- $_ := set $c "hosts" (append (join "," $c.hosts | splitList ",") (include "strandline.name" .)) }}
{{- end }}
{{- if $v.auth.enabled }}
{{- $tokens := $v.config.tokens | default list }}
{{- range list "admin" "read" "write" }}
{{- $tokens = append $tokens (dict "name" . "role" . "file" (printf "/etc/strandline-tokens/%s" .)) }}
{{- end }}
{{- $_ := set $c "tokens" $tokens }}
{{- end }}
{{- toYaml $c }}
{{- end }}

{{/* prometheus.yml */}}
{{- define "strandline.prometheusConfig" -}}
{{- $c := deepCopy .Values.prometheusConfig }}
{{- if has "kube-state-metrics" .Values.kubernetes.scrape }}
{{- $_ := set $c "scrape_configs" (append ($c.scrape_configs | default list) (include "strandline.kubeStateMetrics" . | fromYaml)) }}
{{- end }}
{{- toYaml $c }}
{{- end }}

{{- define "strandline.kubeStateMetrics" -}}
job_name: kube-state-metrics
honor_labels: true
kubernetes_sd_configs:
- role: pod
  selectors: [{role: pod, label: app.kubernetes.io/name=kube-state-metrics}]
  {{- with .Values.kubernetes.kubeconfig }}
  kubeconfig_file: {{ quote . }}
  {{- end }}
relabel_configs:
- source_labels: [__meta_kubernetes_pod_container_port_name, __meta_kubernetes_pod_phase]
  regex: (http|http-metrics);Running
  action: keep
{{- end }}
