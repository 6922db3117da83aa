{{- if eq .Values.mode "cluster" }}
{{- $name := include "strandline.name" . }}
apiVersion: v1
kind: ServiceAccount
metadata:
  {{- include "strandline.metadata" (list . "-rollout") | nindent 2 }}
{{- if .Values.rbac.create }}
{{- $claims := list }}
{{- range slice (include "strandline.podNames" . | fromJsonArray) 3 }}{{ $claims = append $claims (printf "data-%s" .) }}{{ end }}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata:
  {{- include "strandline.metadata" (list . "-rollout") | nindent 2 }}
rules:
- apiGroups: [apps]
  resources: [statefulsets] # without resourceNames, in which Kustomize would substitute the name of its ConfigMap
  verbs: [get]
- apiGroups: [""]
  resources: [pods]
  verbs: [list]
- apiGroups: [""]
  resources: [pods]
  resourceNames: {{ include "strandline.podNames" . }}
  verbs: [delete]
- apiGroups: [""]
  resources: [pods/eviction]
  resourceNames: {{ include "strandline.podNames" . }}
  verbs: [create]
- apiGroups: [""]
  resources: [persistentvolumeclaims]
  resourceNames: {{ toJson $claims }}
  verbs: [get, delete]
{{- if not .Values.rollout.hooks }}
- apiGroups: [batch]
  resources: [jobs]
  resourceNames: [{{ $name }}-rollout]
  verbs: [get, patch]
{{- end }}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata:
  {{- include "strandline.metadata" (list . "-rollout") | nindent 2 }}
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: Role, name: {{ $name }}-rollout}
subjects:
- {kind: ServiceAccount, name: {{ $name }}-rollout, namespace: {{ quote .Release.Namespace }}}
{{- end }}
{{- /* Both hooks have the same name, so that each one first deletes a Job that is still running. */}}
{{- range $phase := ternary (list "drain" "finish") (list "finish") .Values.rollout.hooks }}
{{- with $ }}
---
apiVersion: batch/v1
kind: Job
metadata:
  {{- include "strandline.metadata" (list . "-rollout") | nindent 2 }}
  annotations:
    {{- if .Values.rollout.hooks }}
    helm.sh/hook: {{ ternary "pre-upgrade,pre-rollback" "post-install,post-upgrade,post-rollback" (eq $phase "drain") }}
    helm.sh/hook-delete-policy: before-hook-creation,hook-succeeded
    helm.sh/hook-output-log-policy: hook-failed
    {{- else }}
    argocd.argoproj.io/hook: Sync # otherwise, Argo CD would recreate the finished Job forever
    strandline/argocd-keep-seconds: {{ dig "keepSeconds" 300 .Values.rollout | int | quote }}
    {{- end }}
spec:
  {{- if not .Values.rollout.hooks }}
  # The finished Job is deleted, so that the next apply runs it again. Argo CD must first see the result, so a Job that
  # it has created raises this value to strandline/argocd-keep-seconds when it starts.
  ttlSecondsAfterFinished: 0
  {{- end }}
  podReplacementPolicy: Failed
  template:
    metadata:
      labels:
        {{- merge (dict "app.kubernetes.io/name" (printf "%s-rollout" $name)) (.Values.rollout.podLabels | default dict) (.Values.commonLabels | default dict) | toYaml | nindent 8 }}
      {{- with .Values.rollout.podAnnotations }}
      annotations:
        {{- toYaml . | nindent 8 }}
      {{- end }}
    spec:
      serviceAccountName: {{ $name }}-rollout
      restartPolicy: Never
      {{- include "strandline.pod" . | nindent 6 }}
      {{- with (.Values.affinity).nodeAffinity }}
      affinity: {nodeAffinity: {{ toJson . }}}
      {{- end }}
      containers:
      - name: rollout
        {{- include "strandline.container" . | nindent 8 }}
        args:
        - cluster
        - rollout
        - {{ $name }}
        - --namespace=$(POD_NAMESPACE)
        - --server=http://{{ $name }}:9595
        - --token-file=/etc/strandline-tokens/admin
        {{- with .Values.kubernetes.kubeconfig }}
        - --kubeconfig={{ . }}
        {{- end }}
        {{- if eq $phase "drain" }}
        - --drain-to={{ .Values.replicas }}
        {{- end }}
        env:
        - name: POD_NAMESPACE
          valueFrom:
            fieldRef: {fieldPath: metadata.namespace}
        {{- if not .Values.rollout.hooks }}
        - {name: STRANDLINE_ROLLOUT_JOB, value: {{ $name }}-rollout}
        {{- end }}
        resources:
          requests: {cpu: 10m, memory: 64Mi}
          limits: {memory: 256Mi}
        volumeMounts:
        - {name: tokens, mountPath: /etc/strandline-tokens, readOnly: true}
        {{- if .Values.kubernetes.kubeconfig }}
        {{- with .Values.extraVolumeMounts }}
        {{- toYaml . | nindent 8 }}
        {{- end }}
        {{- end }}
      volumes:
      - name: tokens
        secret: {secretName: {{ include "strandline.tokenSecret" . }}, defaultMode: 288} # 0440
      {{- if .Values.kubernetes.kubeconfig }}
      {{- with .Values.extraVolumes }}
      {{- toYaml . | nindent 6 }}
      {{- end }}
      {{- end }}
{{- end }}
{{- end }}
{{- end }}
