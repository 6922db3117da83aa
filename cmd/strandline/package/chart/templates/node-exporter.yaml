{{- if include "strandline.installs" (list . "nodeExporter") }}
{{- $component := list . "node-exporter" }}
{{- $values := .Values.monitoring.nodeExporter }}
apiVersion: apps/v1
kind: DaemonSet
metadata:
  {{- include "strandline.componentMetadata" $component | nindent 2 }}
spec:
  updateStrategy:
    rollingUpdate: {maxUnavailable: 10%}
  selector:
    matchLabels:
      {{- include "strandline.componentSelector" $component | nindent 6 }}
  template:
    metadata:
      labels:
        {{- include "strandline.componentLabels" $component | nindent 8 }}
    spec:
      automountServiceAccountToken: false
      # The network statistics and the mounts must be those of the host.
      hostNetwork: true
      hostPID: true
      {{- $placement := dict "nodeSelector" $values.nodeSelector "tolerations" $values.tolerations }}
      {{- include "strandline.pod" (dict "Values" (merge (omit .Values "nodeSelector" "tolerations") $placement)) | nindent 6 }}
      containers:
      - name: node-exporter
        {{- include "strandline.componentContainer" (list . $values) | nindent 8 }}
        args:
        - --web.listen-address=[$(POD_IP)]:{{ $values.port }}
        - --path.rootfs=/host
        # The mounts and network devices of pods would add new series for every pod.
        - --collector.filesystem.mount-points-exclude=^/(dev|proc|sys|run|var/lib/(containerd|containers|docker|kubelet)/.+)($|/)
        - --collector.netdev.device-exclude=^(veth|cali|lxc|azv|eni|gke).+
        - --collector.netclass.ignored-devices=^(veth|cali|lxc|azv|eni|gke).+
        {{- range $values.extraArgs }}
        - {{ quote . }}
        {{- end }}
        env:
        - name: POD_IP
          valueFrom:
            fieldRef: {fieldPath: status.podIP}
        ports:
        - {name: http, containerPort: {{ $values.port }}}
        livenessProbe:
          httpGet: {path: /, port: http}
          timeoutSeconds: 5
          failureThreshold: 6
        readinessProbe:
          httpGet: {path: /, port: http}
          timeoutSeconds: 5
        volumeMounts:
        - {name: host, mountPath: /host, readOnly: true, mountPropagation: HostToContainer}
      volumes:
      - name: host
        hostPath: {path: /}
{{- end }}
