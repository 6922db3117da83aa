{{/* The name of the StatefulSet and the prefix of all other names. The longest suffix must fit in 63 characters. */}}
{{- define "strandline.name" -}}
{{- $name := ternary .Release.Name (printf "%s-strandline" .Release.Name) (contains "strandline" .Release.Name) -}}
{{- .Values.fullnameOverride | default $name | trunc 48 | trimSuffix "-" -}}
{{- end }}

{{- define "strandline.selector" -}}
app.kubernetes.io/name: {{ include "strandline.name" . }}
{{- end }}

{{/* The labels of all objects. */}}
{{- define "strandline.labels" -}}
{{- merge (include "strandline.selector" . | fromYaml) (.Values.commonLabels | default dict) | toYaml }}
{{- end }}

{{- define "strandline.serviceAccount" -}}
{{- .Values.serviceAccount.name | default (include "strandline.name" .) -}}
{{- end }}

{{/* The only permission of each service account whose token is sent to scrape targets, by the directory of that token. */}}
{{- define "strandline.scrapeAccounts" -}}
kubelet: {apiGroups: [""], resources: [nodes/metrics], verbs: [get]}
metrics: {nonResourceURLs: [/metrics, /metrics/slis], verbs: [get]}
{{- end }}

{{/* The metadata of a namespaced object. The argument is a list of the context and a suffix for the name. */}}
{{- define "strandline.metadata" -}}
{{- $ := first . -}}
name: {{ include "strandline.name" $ }}{{ last . }}
namespace: {{ quote $.Release.Namespace }}
labels:
  {{- include "strandline.labels" $ | nindent 2 }}
{{- end }}

{{/* The names of all pods that the StatefulSet can have, as a JSON list. The schema has the same maximum. */}}
{{- define "strandline.podNames" -}}
{{- $names := list }}
{{- range until 32 }}{{ $names = append $names (printf "%s-%d" (include "strandline.name" $) .) }}{{ end }}
{{- toJson $names }}
{{- end }}

{{- define "strandline.tokenSecret" -}}
{{- .Values.auth.existingSecret | default (printf "%s-tokens" (include "strandline.name" .)) -}}
{{- end }}

{{- define "strandline.certificateSecret" -}}
{{- if eq .Values.certificates.provider "existing" -}}
{{- required "certificates.existingSecret is required if certificates.provider is existing" .Values.certificates.existingSecret -}}
{{- else -}}
{{- include "strandline.name" . }}-{{ .Values.certificates.provider }}-tls
{{- end }}
{{- end }}

{{/* The fields that all pods share. It uses only the Values of the context. */}}
{{- define "strandline.pod" -}}
enableServiceLinks: false
securityContext:
  {{- $context := .Values.podSecurityContext | default dict }}
  {{- if .Values.openshift }}{{ $context = omit $context "runAsUser" "runAsGroup" "fsGroup" }}{{ end }}
  {{- toYaml $context | nindent 2 }}
{{- range $key, $value := dict "imagePullSecrets" .Values.image.pullSecrets "nodeSelector" .Values.nodeSelector "tolerations" .Values.tolerations "priorityClassName" .Values.priorityClassName }}
{{- if $value }}
{{ $key }}: {{ toJson $value }}
{{- end }}
{{- end }}
{{- end }}

{{/* The affinity of the server's pods. Each kind of affinity in the values replaces the chart's own of that kind. */}}
{{- define "strandline.affinity" -}}
{{- $affinity := deepCopy (.Values.affinity | default dict) }}
{{- if and (eq .Values.mode "cluster") .Values.hostAntiAffinity (not (hasKey $affinity "podAntiAffinity")) }}
{{- $term := dict "topologyKey" "kubernetes.io/hostname" "labelSelector" (include "strandline.labelSelector" . | fromYaml) }}
{{- $_ := set $affinity "podAntiAffinity" (dict "requiredDuringSchedulingIgnoredDuringExecution" (list $term)) }}
{{- end }}
{{- with $affinity }}{{ toYaml . }}{{ end }}
{{- end }}

{{/* Volumes stay in the zone in which they were created, so the first scheduling decides. */}}
{{- define "strandline.spreadConstraints" -}}
{{- $constraints := deepCopy (.Values.topologySpreadConstraints | default list) }}
{{- if and (eq .Values.mode "cluster") (not $constraints) }}
{{- $constraints = list (dict "topologyKey" "topology.kubernetes.io/zone" "maxSkew" 1 "whenUnsatisfiable" "ScheduleAnyway") }}
{{- end }}
{{- range $constraints }}
{{- $_ := set . "labelSelector" (.labelSelector | default (include "strandline.labelSelector" $ | fromYaml)) }}
{{- end }}
{{- with $constraints }}{{ toYaml . }}{{ end }}
{{- end }}

{{- define "strandline.labelSelector" -}}
matchLabels:
  {{- include "strandline.selector" . | nindent 2 }}
{{- end }}

{{- define "strandline.container" -}}
image: {{ printf "%s:%s" .Values.image.repository (.Values.image.tag | default .Chart.AppVersion) | quote }}
imagePullPolicy: {{ .Values.image.pullPolicy }}
{{ include "strandline.containerSecurity" . }}
{{- end }}

{{- define "strandline.containerSecurity" -}}
securityContext:
  allowPrivilegeEscalation: false
  readOnlyRootFilesystem: true
  capabilities: {drop: [ALL]}
{{- end }}

{{/* Rejects values that the schema cannot check. */}}
{{- define "strandline.validate" -}}
{{- include "strandline.validateMonitoring" . }}
{{- if and (eq .Values.mode "cluster") (lt (int .Values.replicas) 3) }}
{{- fail "replicas must be at least 3 in cluster mode; for one pod, set mode=standalone" }}
{{- end }}
{{- /* A parent chart can include this one several times, so only a chart of its own is checked. */}}
{{- if and .Release.IsUpgrade .Chart.IsRoot (not (lookup "apps/v1" "StatefulSet" .Release.Namespace (include "strandline.name" .))) }}
{{- range (lookup "apps/v1" "StatefulSet" .Release.Namespace "").items }}
{{- $isOwn := and (eq (dig "metadata" "annotations" "meta.helm.sh/release-name" "" .) $.Release.Name) (eq (first .spec.template.spec.containers).name "strandline") }}
{{- if and $isOwn (ne .metadata.name (include "strandline.name" $)) }}
{{- fail (printf "an upgrade cannot change the name, because the pods would start with empty volumes; set fullnameOverride=%s" .metadata.name) }}
{{- end }}
{{- end }}
{{- end }}
{{- range $key, $_ := .Values.config }}
{{- if has $key (list "data" "listen" "tls-cert" "tls-key" "tls-client-ca" "client-certificates" "scrape-config" "config.file" "cluster-node" "cluster-peers" "cluster-join" "cluster-listen" "cluster-advertise") }}
{{- fail (printf "config.%s cannot be set, because the chart depends on it; use ingress for HTTPS and prometheusConfig for scrape jobs" $key) }}
{{- end }}
{{- end }}
{{- if hasKey .Values.config "kubernetes-trusted-namespaces" }}
{{- fail "config.kubernetes-trusted-namespaces cannot be set; use kubernetes.trustedNamespaces" }}
{{- end }}
{{- if and (not .Values.auth.enabled) (or .Values.config.users .Values.config.tokens (get .Values.config "oidc-providers")) }}
{{- fail "config.users, config.tokens and config.oidc-providers require auth.enabled" }}
{{- end }}
{{- if and (not .Values.objectStore.url) (or .Values.objectStore.backupKeep .Values.objectStore.tierAfter) }}
{{- fail "objectStore.backupKeep and objectStore.tierAfter require objectStore.url" }}
{{- end }}
{{- with .Values.restore }}
{{- if and $.Release.IsInstall (not .from) (or .storeId .time .replaces .allowMissing) }}
{{- fail "restore.storeId, restore.time, restore.replaces and restore.allowMissing require restore.from" }}
{{- end }}
{{- end }}
{{- if and .Values.persistence.retentionPercent (or .Values.objectStore.tierAfter (get .Values.config "object-store-tier-after")) }}
{{- fail "persistence.retentionPercent cannot be combined with objectStore.tierAfter, because retention-bytes also counts and deletes the blocks in the bucket" }}
{{- end }}
{{- with lookup "apps/v1" "StatefulSet" .Release.Namespace (include "strandline.name" .) }}
{{- if ne (eq .spec.updateStrategy.type "OnDelete") (eq $.Values.mode "cluster") }}
{{- fail "mode cannot be changed by an upgrade; to convert a standalone server, uninstall the release, which keeps its volume, and install it again with mode=cluster" }}
{{- end }}
{{- if and (not $.Values.rollout.hooks) (gt (int .spec.replicas) (int $.Values.replicas)) }}
{{- fail "lowering replicas requires rollout.hooks=true, so that the data is moved first" }}
{{- end }}
{{- if eq $.Values.mode "cluster" }}{{ include "strandline.validateAdminToken" (list $ .) }}{{ end }}
{{- end }}
{{- end }}

{{/*
The rollout Job uses the new admin token for the old pods too, and would wait forever if they rejected it. The argument is
a list of the context and the installed StatefulSet.
*/}}
{{- define "strandline.validateAdminToken" -}}
{{- $ := first . }}
{{- $mounted := dict }}
{{- range (last .).spec.template.spec.volumes }}{{ $_ := set $mounted .name (dig "secret" "secretName" "" .) }}{{ end }}
{{- $new := include "strandline.tokenSecret" $ }}
{{- if and $mounted.tokens $mounted.config (ne $mounted.tokens $new) }}
{{- $config := lookup "v1" "Secret" $.Release.Namespace $mounted.config | dig "data" "strandline.yml" "" | b64dec }}
{{- $before := lookup "v1" "Secret" $.Release.Namespace $mounted.tokens | dig "data" "admin" "" | b64dec | trim }}
{{- $after := lookup "v1" "Secret" $.Release.Namespace $new | dig "data" "admin" "" | b64dec | trim }}
{{- if and (contains "/etc/strandline-tokens/admin" $config) $before $after (not (has (regexFind "\\S+" $after) (regexFindAll "\\S+" $before -1))) }}
{{- fail (printf "the Secrets %s and %s must have the same admin token during this upgrade, because the rollout Job uses it; copy the token, and change it afterwards" $mounted.tokens $new) }}
{{- end }}
{{- end }}
{{- end }}
