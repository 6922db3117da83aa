{{- /* The Secret for Grafana's sidecar. The argument is a list of the context and the read token, which is empty if it is unknown. */}}
{{- define "strandline.dataSource" -}}
{{- $ := first . }}
{{- $values := $.Values.grafanaDataSource }}
{{- if not (and $values.name $values.uid) }}
{{- fail "grafanaDataSource.name and grafanaDataSource.uid are required; upgrade with --reset-then-reuse-values, because --reuse-values omits the defaults of a newer chart" }}
{{- end }}
{{- $options := dict "timeInterval" (($.Values.prometheusConfig.global).scrape_interval | default "1m") }}
{{- $source := dict "name" $values.name "uid" $values.uid "isDefault" (not (empty $values.isDefault)) "type" "prometheus" "access" "proxy" "jsonData" $options
  "url" (printf "http://%s.%s:9595" (include "strandline.name" $) $.Release.Namespace) }}
{{- if $.Values.auth.enabled }}
{{- /* During a rotation, the new token is on the last line. Grafana expands environment variables, and $$ to a dollar sign. */}}
{{- $token := last . | trim | splitList "\n" | last | trim | replace "$" "$$" }}
{{- with $values.tokenVariable }}{{ $token = printf "${%s}" . }}{{ end }}
{{- if not $token }}
{{- fail "the Grafana data source requires the read token, but auth.existingSecret cannot be read; set grafanaDataSource.tokenVariable, or set grafanaDataSource.enabled=false" }}
{{- end }}
{{- $_ := set $options "httpHeaderName1" "Authorization" }}
{{- $_ := set $source "secureJsonData" (dict "httpHeaderValue1" (print "Bearer " $token)) }}
{{- end -}}
{{- /* Releases in different namespaces can share a Grafana, whose sidecar stores all files in one directory. */}}
{{- $name := printf "%s-%s-datasource" (include "strandline.name" $) $.Release.Namespace -}}
apiVersion: v1
kind: Secret
metadata:
  name: {{ $name }}
  namespace: {{ $values.namespace | default $.Release.Namespace | quote }}
  labels:
    {{- merge (include "strandline.labels" $ | fromYaml) ($values.labels | default dict) | toYaml | nindent 4 }}
stringData:
  {{ $name }}.yaml: |
    {{- dict "apiVersion" 1 "datasources" (list $source) | toYaml | nindent 4 }}
{{- end }}
