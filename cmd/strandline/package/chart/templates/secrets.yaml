{{- /*
Generated values are kept across upgrades and, like the volumes, after an uninstall. With `helm template`, lookup finds
nothing and they are generated again. The Secrets are immutable, so that applying the result fails instead of locking out
all senders and splitting the cluster.
*/}}
{{- $generated := lookup "v1" "Secret" .Release.Namespace (printf "%s-tokens" (include "strandline.name" .)) }}
{{- $tokens := $generated.data | default dict }}
{{- /* The Secret stays in the release after a switch to auth.existingSecret. Helm 3 cannot roll back to an object that it has kept. */}}
{{- $owned := and $generated.immutable (eq (dig "metadata" "annotations" "meta.helm.sh/release-name" "" $generated) .Release.Name) }}
{{- if or (not .Values.auth.existingSecret) $owned }}
{{- /* The Secret exists even without auth.enabled, because the rollout that disables it needs the admin token. */}}
apiVersion: v1
kind: Secret
metadata:
  {{- include "strandline.metadata" (list . "-tokens") | nindent 2 }}
  annotations: {helm.sh/resource-policy: keep}
immutable: true
data:
  {{- range list "admin" "read" "write" }}
  {{- $_ := set $tokens . (get $tokens . | default (randAlphaNum 43 | b64enc)) }}
  {{ . }}: {{ get $tokens . | quote }}
  {{- end }}
{{- end }}
{{- /* The data source is in this file, because another one would generate different tokens. */}}
{{- if include "strandline.hasDataSource" . }}
{{- with .Values.auth.existingSecret }}{{ $tokens = (lookup "v1" "Secret" $.Release.Namespace .).data | default dict }}{{ end }}
---
{{ include "strandline.dataSource" (list . (get $tokens "read" | b64dec)) }}
{{- end }}
{{- if and (eq .Values.mode "cluster") (eq .Values.certificates.provider "generated") }}
{{- $data := (lookup "v1" "Secret" .Release.Namespace (include "strandline.certificateSecret" .)).data }}
{{- if not $data }}
{{- /* One certificate names all possible pods, so scaling needs no new one, and the key of the CA is discarded. */}}
{{- $ca := genCAWithKey (printf "%s CA" (include "strandline.name" .)) 3650 (genPrivateKey "ecdsa") }}
{{- $cert := genSignedCertWithKey (include "strandline.name" .) nil (include "strandline.podNames" . | fromJsonArray) 3650 $ca (genPrivateKey "ecdsa") }}
{{- $data = dict "ca.crt" (b64enc $ca.Cert) "tls.crt" (b64enc $cert.Cert) "tls.key" (b64enc $cert.Key) }}
{{- end }}
---
apiVersion: v1
kind: Secret
metadata:
  {{- include "strandline.metadata" (list . "-generated-tls") | nindent 2 }}
  annotations: {helm.sh/resource-policy: keep}
immutable: true
type: kubernetes.io/tls
data:
  {{- toYaml $data | nindent 2 }}
{{- end }}
