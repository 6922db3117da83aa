{{- if and (eq .Values.mode "cluster") (eq .Values.certificates.provider "cert-manager") }}
{{- $name := include "strandline.name" . }}
apiVersion: cert-manager.io/v1
kind: Certificate
metadata:
  {{- include "strandline.metadata" (list . "") | nindent 2 }}
spec:
  secretName: {{ include "strandline.certificateSecret" . }}
  dnsNames: {{ include "strandline.podNames" . }}
  usages: [digital signature, server auth, client auth]
  privateKey: {algorithm: ECDSA}
  issuerRef: {{ .Values.certificates.issuerRef | default (dict "name" (printf "%s-ca" $name)) | toJson }}
{{- if not .Values.certificates.issuerRef }}
---
apiVersion: cert-manager.io/v1
kind: Issuer
metadata:
  {{- include "strandline.metadata" (list . "-self-signed") | nindent 2 }}
spec:
  selfSigned: {}
---
apiVersion: cert-manager.io/v1
kind: Certificate
metadata:
  {{- include "strandline.metadata" (list . "-ca") | nindent 2 }}
spec:
  isCA: true
  commonName: {{ $name }} CA
  secretName: {{ $name }}-ca
  duration: 87600h
  # The pods receive a renewed CA at different times, so its key must stay the same.
  privateKey: {algorithm: ECDSA, rotationPolicy: Never}
  issuerRef: {name: {{ $name }}-self-signed}
---
apiVersion: cert-manager.io/v1
kind: Issuer
metadata:
  {{- include "strandline.metadata" (list . "-ca") | nindent 2 }}
spec:
  ca: {secretName: {{ $name }}-ca}
{{- end }}
{{- end }}
