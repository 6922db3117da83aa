{{- define "strandline.configSuffix" -}}
-config-{{ print (include "strandline.config" .) (include "strandline.prometheusConfig" .) (include "strandline.alerts" .) | sha256sum | trunc 10 }}
{{- end }}

{{/* strandline.yml */}}
{{- define "strandline.config" -}}
{{- $v := .Values }}
{{- $c := dict "data" "/var/lib/strandline" "listen" "0.0.0.0:9595" "insecure" true "config.file" "/etc/strandline/prometheus.yml" }}
{{- $hasAlertmanager := or $v.alertmanagers $v.config.alertmanagers ($v.prometheusConfig.alerting).alertmanagers (include "strandline.installs" (list . "alertmanager")) }}
{{- $scrape := $v.kubernetes.scrape }}
{{- if or (not (include "strandline.findsStateMetrics" .)) (include "strandline.definesStateMetricsJob" .) }}
{{- $scrape = without $scrape "kube-state-metrics" }}
{{- end }}
{{- $optional := dict
  "alertmanagers" $v.alertmanagers
  "self-alerts" (ternary (not (empty $hasAlertmanager)) $v.selfAlerts (eq (toString $v.selfAlerts) "auto"))
  "dashboards" (ternary "/etc/strandline-dashboards" "" $v.dashboards)
  "external-url" (ternary (printf "https://%s" $v.ingress.host) "" (and $v.ingress.enabled (not (empty $v.ingress.tlsSecret))))
  "retention-bytes" (include "strandline.retentionBytes" .)
  "cluster-auto-add" (eq $v.mode "cluster")
  "cluster-idle-when-removed" (eq $v.mode "cluster")
  "kubernetes-scrape" $scrape
  "kubernetes-kubelet-insecure-tls" $v.kubernetes.kubeletInsecureTLS
  "kubernetes-objects" $v.kubernetes.objects
  "kubernetes-namespaces" $v.kubernetes.namespaces
  "kubernetes-selector" $v.kubernetes.selector
  "kubernetes-enforced-namespace-label" $v.kubernetes.enforcedNamespaceLabel
  "kubernetes-kubeconfig" $v.kubernetes.kubeconfig
  "object-store-url" $v.objectStore.url
  "object-store-endpoint" $v.objectStore.endpoint
  "object-store-region" $v.objectStore.region
  "object-store-backup-keep" $v.objectStore.backupKeep
  "object-store-tier-after" $v.objectStore.tierAfter
}}
{{- range $key, $value := $optional }}{{ if $value }}{{ $_ := set $c $key $value }}{{ end }}{{ end }}
{{- if eq (toString $v.selfAlerts) "false" }}{{/* The server enables them if the setting is absent. */}}
{{- $_ := set $c "self-alerts" false }}
{{- end }}
{{- range $key, $value := $v.config }}{{ if not (kindIs "invalid" $value) }}{{ $_ := set $c $key $value }}{{ end }}{{ end }}
{{- /* Earlier charts added this job to prometheus.yml, so an override of the setting did not remove it. */}}
{{- if and (has "kube-state-metrics" $scrape) (hasKey $v.config "kubernetes-scrape") }}
{{- $_ := set $c "kubernetes-scrape" (append (get $c "kubernetes-scrape" | join "," | splitList ",") "kube-state-metrics" | compact | uniq) }}
{{- end }}
{{- /* Without authentication, the server rejects public names, and a namespace such as prod is also a top-level domain. */}}
{{- if or $c.hosts (not $v.auth.enabled) }}
{{- $hosts := $c.hosts | default list | join "," | splitList "," }}
{{- $_ := set $c "hosts" (concat $hosts (include "strandline.hostNames" . | fromJsonArray) | compact | uniq) }}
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

{{/* The names of the Service and the Ingress, as a JSON list. The setting hosts does not support wildcards. */}}
{{- define "strandline.hostNames" -}}
{{- $name := include "strandline.name" . }}
{{- $qualified := printf "%s.%s" $name .Release.Namespace }}
{{- $names := list $name $qualified (print $qualified ".svc") (print $qualified ".svc.cluster.local") }}
{{- if and .Values.ingress.enabled (not (contains "*" .Values.ingress.host)) }}
{{- $names = append $names .Values.ingress.host }}
{{- end }}
{{- toJson $names }}
{{- end }}

{{/* prometheus.yml */}}
{{- define "strandline.prometheusConfig" -}}
{{- $c := deepCopy .Values.prometheusConfig }}
{{- if and $c.remote_write (kindIs "invalid" (index .Values.config "remote-write")) }}{{/* The server would not start. */}}
{{- fail "prometheusConfig has remote_write; set config.remote-write=true to send samples to its receivers, or false to ignore it" }}
{{- end }}
{{- $jobs := $c.scrape_configs | default list }}
{{- range $key, $component := dict "kubeStateMetrics" "kube-state-metrics" "nodeExporter" "node-exporter" "alertmanager" "alertmanager" }}
{{- if include "strandline.installs" (list $ $key) }}
{{- range $jobs }}
{{- if eq (toString .job_name) $component }}
{{- fail (printf "prometheusConfig has a job named %s, which monitoring.enabled also adds; remove the job, or set monitoring.%s.enabled=false" $component $key) }}
{{- end }}
{{- end }}
{{- $jobs = append $jobs (include "strandline.componentJob" (list $ $component) | fromYaml) }}
{{- end }}
{{- end }}
{{- if include "strandline.definesStateMetricsJob" . }}
{{- $jobs = append $jobs (include "strandline.stateMetricsJob" . | fromYaml) }}
{{- end }}
{{- with $jobs }}{{ $_ := set $c "scrape_configs" . }}{{ end }}
{{- if include "strandline.installs" (list . "alerts") }}
{{- $_ := set $c "rule_files" (append ($c.rule_files | default list) "/etc/strandline/alerts.yml") }}
{{- end }}
{{- if include "strandline.installs" (list . "alertmanager") }}
{{- $targets := list }}
{{- range include "strandline.alertmanagerHosts" . | fromJsonArray }}{{ $targets = append $targets (print . ":9093") }}{{ end }}
{{- $alerting := $c.alerting | default dict }}
{{- $_ := set $alerting "alertmanagers" (append ($alerting.alertmanagers | default list) (dict "static_configs" (list (dict "targets" $targets)))) }}
{{- $_ := set $c "alerting" $alerting }}
{{- end }}
{{- toYaml $c }}
{{- end }}
