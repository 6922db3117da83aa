{{- include "strandline.validate" . }}
{{- $name := include "strandline.name" . }}
{{- $cluster := eq .Values.mode "cluster" }}
{{- $scrapeAccounts := include "strandline.scrapeAccounts" . | fromYaml }}
apiVersion: apps/v1
kind: StatefulSet
metadata:
  {{- include "strandline.metadata" (list . "") | nindent 2 }}
spec:
  serviceName: {{ $name }}-nodes
  replicas: {{ ternary .Values.replicas 1 $cluster }}
  # A node is not ready without a quorum, so the pods must start in parallel.
  podManagementPolicy: Parallel
  {{- if $cluster }}
  # The rollout Job replaces the pods. A rolling update would stop healthy pods while another one is down.
  # The null removes the default of a StatefulSet that was created with rolling updates.
  updateStrategy: {type: OnDelete, rollingUpdate: null}
  {{- end }}
  minReadySeconds: {{ .Values.rollout.minReadySeconds }}
  selector:
    matchLabels:
      {{- include "strandline.selector" . | nindent 6 }}
  template:
    metadata:
      labels:
        {{- merge (include "strandline.selector" . | fromYaml) .Values.podLabels (.Values.commonLabels | default dict) | toYaml | nindent 8 }}
      {{- with .Values.podAnnotations }}
      annotations:
        {{- toYaml . | nindent 8 }}
      {{- end }}
    spec:
      serviceAccountName: {{ include "strandline.serviceAccount" . | quote }}
      # Shutdown flushes the head to blocks and transfers leadership.
      terminationGracePeriodSeconds: 300
      {{- include "strandline.pod" . | nindent 6 }}
      {{- with include "strandline.affinity" . }}
      affinity:
        {{- . | nindent 8 }}
      {{- end }}
      {{- with include "strandline.spreadConstraints" . }}
      topologySpreadConstraints:
      {{- . | nindent 6 }}
      {{- end }}
      containers:
      - name: strandline
        {{- include "strandline.container" . | nindent 8 }}
        args:
        - serve
        - --config=/etc/strandline/strandline.yml
        - --kubernetes-trusted-namespaces={{ prepend .Values.kubernetes.trustedNamespaces "$(POD_NAMESPACE)" | join "," }}
        {{- if $cluster }}
        {{- $certificate := ternary "$(POD_NAME)" "tls" (eq .Values.certificates.provider "existing") }}
        - --cluster-node=$(POD_NAME)
        {{- if not (hasKey .Values.config "cluster-zone") }}
        - --cluster-zone=$(ZONE)
        {{- end }}
        - --cluster-listen=0.0.0.0:9701
        - --cluster-advertise=$(POD_NAME).{{ $name }}-nodes:9701
        # The first three pods bootstrap the cluster, and the others join it.
        - --cluster-peers={{ range until 3 }}{{ if . }},{{ end }}{{ $name }}-{{ . }}={{ $name }}-{{ . }}.{{ $name }}-nodes:9701{{ end }}
        - --cluster-join={{ $name }}-join:9701
        - --cluster-tls-cert=/etc/strandline-certs/{{ $certificate }}.crt
        - --cluster-tls-key=/etc/strandline-certs/{{ $certificate }}.key
        - --cluster-tls-ca=/etc/strandline-certs/ca.crt
        {{- end }}
        {{- with .Values.restore }}
        {{- if .from }}
        # The server restores only into an empty volume, and only if no other pod belongs to a cluster.
        {{- range $flag, $value := dict "from" .from "store-id" .storeId "time" .time "replaces" .replaces "allow-missing" .allowMissing }}
        {{- if $value }}
        - {{ printf "--restore-%s=%v" $flag $value | quote }}
        {{- end }}
        {{- end }}
        {{- end }}
        {{- end }}
        env:
        - name: POD_NAME
          valueFrom:
            fieldRef: {fieldPath: metadata.name}
        - name: POD_NAMESPACE
          valueFrom:
            fieldRef: {fieldPath: metadata.namespace}
        - name: ZONE # empty unless Kubernetes copies this label from the host to the pod
          valueFrom:
            fieldRef: {fieldPath: "metadata.labels['topology.kubernetes.io/zone']"}
        # The defaults of config.auto-reload and retention-disk-percent. The server of an older image.tag would reject the flags.
        - {name: STRANDLINE_AUTO_RELOAD, value: "true"}
        - {name: STRANDLINE_RETENTION_DISK_PERCENT, value: {{ include "strandline.diskPercent" . | quote }}}
        {{- if $cluster }}
        - name: STRANDLINE_CLUSTER_EXPECTED_NODES # the default of cluster-expected-nodes
          valueFrom:
            configMapKeyRef: {name: {{ $name }}-size, key: replicas, optional: true}
        {{- end }}
        {{- with .Values.extraEnv }}
        {{- toYaml . | nindent 8 }}
        {{- end }}
        {{- with .Values.objectStore.existingSecret }}
        envFrom:
        - secretRef: {name: {{ quote . }}}
        {{- end }}
        ports:
        - {name: http, containerPort: 9595}
        {{- if $cluster }}
        - {name: cluster, containerPort: 9701}
        {{- end }}
        # A node that is replaying its WAL or waiting for its peers is live, but not ready.
        livenessProbe:
          httpGet: {path: /-/healthy, port: http}
          periodSeconds: 10
          timeoutSeconds: 5
          failureThreshold: 6
        # A node that has lost its quorum stays ready, because it still serves reads.
        readinessProbe:
          httpGet: {path: "/-/ready?degraded=true", port: http}
          periodSeconds: 5
          timeoutSeconds: 5
        # Requests continue to arrive until every proxy has removed the endpoint.
        lifecycle:
          preStop:
            sleep: {seconds: 5}
        resources:
          {{- toYaml .Values.resources | nindent 10 }}
        volumeMounts:
        - {name: data, mountPath: /var/lib/strandline}
        - {name: tmp, mountPath: /tmp} # used to recover corrupt metadata
        - {name: config, mountPath: /etc/strandline, readOnly: true}
        - {name: tokens, mountPath: /etc/strandline-tokens, readOnly: true}
        {{- range $account, $_ := $scrapeAccounts }}
        - {name: scrape-{{ $account }}, mountPath: /var/run/secrets/strandline/{{ $account }}, readOnly: true}
        {{- end }}
        {{- if $cluster }}
        - {name: certs, mountPath: /etc/strandline-certs, readOnly: true}
        {{- end }}
        {{- if .Values.dashboards }}
        - {name: dashboards, mountPath: /etc/strandline-dashboards, readOnly: true}
        {{- end }}
        {{- with .Values.extraVolumeMounts }}
        {{- toYaml . | nindent 8 }}
        {{- end }}
      volumes:
      - name: tmp
        emptyDir: {}
      - name: config
        {{- with .Values.existingConfigMap }}
        configMap: {name: {{ quote . }}}
        {{- else }}
        secret: {secretName: {{ $name }}{{ include "strandline.configSuffix" . }}, defaultMode: 288}
        {{- end }}
      - name: tokens
        secret: {secretName: {{ include "strandline.tokenSecret" . }}, defaultMode: 288} # 0440
      # These are optional, so that a missing token stops only its scrapes.
      {{- range $account, $_ := $scrapeAccounts }}
      - name: scrape-{{ $account }}
        secret: {secretName: {{ $name }}-scrape-{{ $account }}, defaultMode: 288, optional: true}
      {{- end }}
      {{- if $cluster }}
      - name: certs
        secret: {secretName: {{ include "strandline.certificateSecret" . }}, defaultMode: 288}
      {{- end }}
      {{- if .Values.dashboards }}
      - name: dashboards
        configMap: {name: {{ $name }}-dashboards, optional: true}
      {{- end }}
      {{- with .Values.extraVolumes }}
      {{- toYaml . | nindent 6 }}
      {{- end }}
  volumeClaimTemplates:
  - apiVersion: v1 # the API server adds these two fields, which Argo CD would report as a difference
    kind: PersistentVolumeClaim
    metadata:
      name: data
    spec:
      accessModes: [ReadWriteOnce]
      {{- with .Values.persistence.storageClass }}
      storageClassName: {{ quote . }}
      {{- end }}
      resources:
        requests: {storage: {{ .Values.persistence.size }}}
