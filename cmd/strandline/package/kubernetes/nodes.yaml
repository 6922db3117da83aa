apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: strandline
  labels: {app.kubernetes.io/name: strandline}
spec:
  serviceName: strandline-nodes
  replicas: 3
  # Bootstrapping requires all nodes, so the pods must start in parallel.
  podManagementPolicy: Parallel
  selector:
    matchLabels: {app.kubernetes.io/name: strandline}
  template:
    metadata:
      labels: {app.kubernetes.io/name: strandline}
    spec:
      # Shutdown flushes the head to blocks and transfers leadership.
      terminationGracePeriodSeconds: 300
      automountServiceAccountToken: false
      securityContext:
        runAsNonRoot: true
        runAsUser: 65532
        runAsGroup: 65532
        fsGroup: 65532
        fsGroupChangePolicy: OnRootMismatch
        seccompProfile: {type: RuntimeDefault}
      affinity:
        podAntiAffinity:
          requiredDuringSchedulingIgnoredDuringExecution:
          - topologyKey: kubernetes.io/hostname
            labelSelector:
              matchLabels: {app.kubernetes.io/name: strandline}
      # The volumes stay in the zone where they were created, so the first scheduling decides.
      topologySpreadConstraints:
      - topologyKey: topology.kubernetes.io/zone
        maxSkew: 1
        whenUnsatisfiable: ScheduleAnyway
        labelSelector:
          matchLabels: {app.kubernetes.io/name: strandline}
      containers:
      - name: strandline
        image: strandline
        args:
        - serve
        - --config=/etc/strandline/strandline.yml
        - --cluster-node=$(POD_NAME)
        - --cluster-zone=$(ZONE)
        - --cluster-listen=0.0.0.0:9701
        - --cluster-peers=strandline-0=strandline-0.strandline-nodes:9701,strandline-1=strandline-1.strandline-nodes:9701,strandline-2=strandline-2.strandline-nodes:9701
        - --cluster-tls-cert=/etc/strandline-certs/$(POD_NAME).crt
        - --cluster-tls-key=/etc/strandline-certs/$(POD_NAME).key
        - --cluster-tls-ca=/etc/strandline-certs/ca.crt
        env:
        - name: POD_NAME
          valueFrom:
            fieldRef: {fieldPath: metadata.name}
        - name: ZONE # empty unless Kubernetes copies this label from the host to the pod
          valueFrom:
            fieldRef: {fieldPath: "metadata.labels['topology.kubernetes.io/zone']"}
        ports:
        - {name: http, containerPort: 9595}
        - {name: cluster, containerPort: 9701}
        # A node that is replaying its WAL or waiting for its peers is live, but not ready.
        livenessProbe:
          httpGet: {path: /-/healthy, port: http}
          periodSeconds: 10
          failureThreshold: 6
        readinessProbe:
          httpGet: {path: /-/ready, port: http}
          periodSeconds: 5
        # The server divides its memory limit: 2Gi allows 1.7 million active series and 424 MiB for
        # queries. The minimum is 512Mi. See the sizing page of the manual.
        resources:
          requests: {cpu: 500m, memory: 2Gi}
          limits: {memory: 2Gi}
        securityContext:
          allowPrivilegeEscalation: false
          readOnlyRootFilesystem: true
          capabilities: {drop: [ALL]}
        volumeMounts:
        - {name: data, mountPath: /var/lib/strandline}
        - {name: config, mountPath: /etc/strandline}
        - {name: certs, mountPath: /etc/strandline-certs, readOnly: true}
        - {name: tmp, mountPath: /tmp} # used to recover corrupt metadata
      volumes:
      - name: tmp
        emptyDir: {}
      - name: config
        configMap: {name: strandline}
      - name: certs
        secret: {secretName: strandline-certs, defaultMode: 288} # 0440
  volumeClaimTemplates:
  - metadata:
      name: data
    spec:
      accessModes: [ReadWriteOnce]
      resources:
        requests: {storage: 100Gi}
