# Generated from the Helm chart by `make manifests`.
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: strandline
  namespace: "metrics"
  labels:
    app.kubernetes.io/name: strandline
spec:
  serviceName: strandline-nodes
  replicas: 3
  # A node is not ready without a quorum, so the pods must start in parallel.
  podManagementPolicy: Parallel
  # The rollout Job replaces the pods. A rolling update would stop healthy pods while another one is down.
  # The null removes the default of a StatefulSet that was created with rolling updates.
  updateStrategy: {type: OnDelete, rollingUpdate: null}
  minReadySeconds: 10
  selector:
    matchLabels:
      app.kubernetes.io/name: strandline
  template:
    metadata:
      labels:
        app.kubernetes.io/name: strandline
    spec:
      serviceAccountName: "strandline"
      # Shutdown flushes the head to blocks and transfers leadership.
      terminationGracePeriodSeconds: 300
      enableServiceLinks: false
      securityContext:
        fsGroup: 65532
        fsGroupChangePolicy: OnRootMismatch
        runAsGroup: 65532
        runAsNonRoot: true
        runAsUser: 65532
        seccompProfile:
          type: RuntimeDefault
      affinity:
        podAntiAffinity:
          requiredDuringSchedulingIgnoredDuringExecution:
          - labelSelector:
              matchLabels:
                app.kubernetes.io/name: strandline
            topologyKey: kubernetes.io/hostname
      topologySpreadConstraints:
      - labelSelector:
          matchLabels:
            app.kubernetes.io/name: strandline
        maxSkew: 1
        topologyKey: topology.kubernetes.io/zone
        whenUnsatisfiable: ScheduleAnyway
      containers:
      - name: strandline
        image: "strandline:0.8.0"
        imagePullPolicy: IfNotPresent
        securityContext:
          allowPrivilegeEscalation: false
          readOnlyRootFilesystem: true
          capabilities: {drop: [ALL]}
        args:
        - serve
        - --config=/etc/strandline/strandline.yml
        - --kubernetes-trusted-namespaces=$(POD_NAMESPACE)
        - --cluster-node=$(POD_NAME)
        - --cluster-zone=$(ZONE)
        - --cluster-listen=0.0.0.0:9701
        - --cluster-advertise=$(POD_NAME).strandline-nodes:9701
        # The first three pods bootstrap the cluster, and the others join it.
        - --cluster-peers=strandline-0=strandline-0.strandline-nodes:9701,strandline-1=strandline-1.strandline-nodes:9701,strandline-2=strandline-2.strandline-nodes:9701
        - --cluster-join=strandline-join:9701
        - --cluster-tls-cert=/etc/strandline-certs/$(POD_NAME).crt
        - --cluster-tls-key=/etc/strandline-certs/$(POD_NAME).key
        - --cluster-tls-ca=/etc/strandline-certs/ca.crt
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
        - {name: STRANDLINE_RETENTION_DISK_PERCENT, value: "80"}
        - name: STRANDLINE_CLUSTER_EXPECTED_NODES # the default of cluster-expected-nodes
          valueFrom:
            configMapKeyRef: {name: strandline-size, key: replicas, optional: true}
        ports:
        - {name: http, containerPort: 9595}
        - {name: cluster, containerPort: 9701}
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
          limits:
            memory: 2Gi
          requests:
            cpu: 500m
            memory: 2Gi
        volumeMounts:
        - {name: data, mountPath: /var/lib/strandline}
        - {name: tmp, mountPath: /tmp} # used to recover corrupt metadata
        - {name: config, mountPath: /etc/strandline, readOnly: true}
        - {name: tokens, mountPath: /etc/strandline-tokens, readOnly: true}
        - {name: scrape-kubelet, mountPath: /var/run/secrets/strandline/kubelet, readOnly: true}
        - {name: scrape-metrics, mountPath: /var/run/secrets/strandline/metrics, readOnly: true}
        - {name: certs, mountPath: /etc/strandline-certs, readOnly: true}
        - {name: dashboards, mountPath: /etc/strandline-dashboards, readOnly: true}
      volumes:
      - name: tmp
        emptyDir: {}
      - name: config
        configMap: {name: "strandline"}
      - name: tokens
        secret: {secretName: strandline-tokens, defaultMode: 288} # 0440
      # These are optional, so that a missing token stops only its scrapes.
      - name: scrape-kubelet
        secret: {secretName: strandline-scrape-kubelet, defaultMode: 288, optional: true}
      - name: scrape-metrics
        secret: {secretName: strandline-scrape-metrics, defaultMode: 288, optional: true}
      - name: certs
        secret: {secretName: strandline-certs, defaultMode: 288}
      - name: dashboards
        configMap: {name: strandline-dashboards, optional: true}
  volumeClaimTemplates:
  - apiVersion: v1 # the API server adds these two fields, which Argo CD would report as a difference
    kind: PersistentVolumeClaim
    metadata:
      name: data
    spec:
      accessModes: [ReadWriteOnce]
      resources:
        requests: {storage: 100Gi}
