{{- if include "strandline.installs" (list . "alertmanager") }}
{{- $component := list . "alertmanager" }}
{{- $name := include "strandline.componentName" $component }}
{{- $values := .Values.monitoring.alertmanager }}
{{- $files := merge (dict "alertmanager.yml" (include "strandline.alertmanagerConfig" .)) ($values.templates | default dict) }}
{{- $replicated := gt (int $values.replicas) 1 }}
apiVersion: v1
kind: Secret
metadata:
  {{- include "strandline.componentMetadata" $component | nindent 2 }}
data:
  {{- range $file, $text := $files }}
  {{ quote $file }}: {{ b64enc $text | quote }}
  {{- end }}
---
# Gives each pod a DNS name. Strandline sends every alert to all pods, which deduplicate the notifications.
apiVersion: v1
kind: Service
metadata:
  {{- include "strandline.componentMetadata" $component | nindent 2 }}
spec:
  clusterIP: None
  publishNotReadyAddresses: true
  selector:
    {{- include "strandline.componentSelector" $component | nindent 4 }}
  ports:
  - {name: http, port: 9093, targetPort: http}
---
apiVersion: apps/v1
kind: StatefulSet
metadata:
  {{- include "strandline.componentMetadata" $component | nindent 2 }}
spec:
  serviceName: {{ $name }}
  replicas: {{ $values.replicas }}
  # With OrderedReady, a corrected configuration would not replace a pod that cannot start.
  podManagementPolicy: Parallel
  minReadySeconds: {{ .Values.rollout.minReadySeconds }}
  selector:
    matchLabels:
      {{- include "strandline.componentSelector" $component | nindent 6 }}
  template:
    metadata:
      labels:
        {{- include "strandline.componentLabels" $component | nindent 8 }}
      annotations:
        checksum/config: {{ toJson $files | sha256sum | quote }} # a change replaces the pods
    spec:
      automountServiceAccountToken: false
      {{- include "strandline.pod" . | nindent 6 }}
      affinity:
        {{- with (.Values.affinity).nodeAffinity }}
        nodeAffinity: {{ toJson . }}
        {{- end }}
        podAntiAffinity:
          preferredDuringSchedulingIgnoredDuringExecution:
          - weight: 100
            podAffinityTerm:
              topologyKey: kubernetes.io/hostname
              labelSelector:
                matchLabels:
                  {{- include "strandline.componentSelector" $component | nindent 18 }}
      containers:
      - name: alertmanager
        {{- include "strandline.componentContainer" (list . $values) | nindent 8 }}
        args:
        - --config.file=/etc/alertmanager/config/alertmanager.yml
        - --storage.path=/alertmanager
        {{- if $replicated }}
        - --cluster.listen-address=[$(POD_IP)]:9094
        {{- range include "strandline.alertmanagerHosts" . | fromJsonArray }}
        - --cluster.peer={{ . }}:9094
        {{- end }}
        # Every restart changes the address of a peer. Another pod can get the old one, so it is not retried for long.
        - --cluster.reconnect-timeout=5m
        {{- else }}
        - --cluster.listen-address=
        {{- end }}
        {{- range $values.extraArgs }}
        - {{ quote . }}
        {{- end }}
        env:
        - name: POD_IP
          valueFrom:
            fieldRef: {fieldPath: status.podIP}
        ports:
        - {name: http, containerPort: 9093}
        - {name: gossip-tcp, containerPort: 9094}
        - {name: gossip-udp, containerPort: 9094, protocol: UDP}
        livenessProbe:
          httpGet: {path: /-/healthy, port: http}
          timeoutSeconds: 5
          failureThreshold: 6
        readinessProbe:
          httpGet: {path: /-/ready, port: http}
          periodSeconds: 5
          timeoutSeconds: 5
        volumeMounts:
        - {name: data, mountPath: /alertmanager}
        - {name: config, mountPath: /etc/alertmanager/config, readOnly: true}
        {{- range $i, $secret := $values.secrets }}
        - {name: secret-{{ $i }}, mountPath: /etc/alertmanager/secrets/{{ $secret }}, readOnly: true}
        {{- end }}
      volumes:
      - name: config
        secret: {secretName: {{ $name }}, defaultMode: 288} # 0440
      {{- range $i, $secret := $values.secrets }}
      - name: secret-{{ $i }}
        secret: {secretName: {{ quote $secret }}, defaultMode: 288}
      {{- end }}
  volumeClaimTemplates:
  - apiVersion: v1
    kind: PersistentVolumeClaim
    metadata:
      name: data
    spec:
      accessModes: [ReadWriteOnce]
      {{- with .Values.persistence.storageClass }}
      storageClassName: {{ quote . }}
      {{- end }}
      resources:
        requests: {storage: {{ $values.volumeSize }}}
{{- if $replicated }}
---
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  {{- include "strandline.componentMetadata" $component | nindent 2 }}
spec:
  maxUnavailable: 1
  selector:
    matchLabels:
      {{- include "strandline.componentSelector" $component | nindent 6 }}
{{- end }}
{{- if .Values.networkPolicy.enabled }}
---
# Alertmanager has no authentication, so anyone who can connect can silence alerts.
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  {{- include "strandline.componentMetadata" $component | nindent 2 }}
spec:
  podSelector:
    matchLabels:
      {{- include "strandline.componentSelector" $component | nindent 6 }}
  policyTypes: [Ingress]
  ingress:
  - ports: [{port: 9093}]
    from:
    - podSelector:
        {{- include "strandline.labelSelector" . | nindent 8 }}
    {{- with $values.allowFrom }}
    {{- toYaml . | nindent 4 }}
    {{- end }}
  - ports: [{port: 9094}, {port: 9094, protocol: UDP}]
    from:
    - podSelector:
        matchLabels:
          {{- include "strandline.componentSelector" $component | nindent 10 }}
{{- end }}
{{- end }}
