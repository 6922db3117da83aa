# See `strandline manual kubernetes`.

# cluster or standalone. It cannot be changed by an upgrade.
mode: cluster
# Number of pods in cluster mode, from 3 to 32. Standalone mode always has one.
replicas: 3

# Name of the StatefulSet and prefix of all other names. It cannot be changed by an upgrade.
fullnameOverride: ""
# Labels for all objects and pods.
commonLabels: {}

image:
  repository: strandline
  # Defaults to the chart's appVersion.
  tag: ""
  pullPolicy: IfNotPresent
  pullSecrets: []

# Series, scraping and queries share the memory limit. The minimum is 512Mi.
# See "Sizing" in `strandline manual kubernetes`.
resources:
  requests: {cpu: 500m, memory: 2Gi}
  limits: {memory: 2Gi}

persistence:
  # Kubernetes does not allow an upgrade to change these two values. To enlarge the volumes, edit their claims.
  # A new installation deletes the oldest samples when its volumes are 80% full. See "Disk space" in `strandline manual kubernetes`.
  size: 100Gi
  storageClass: ""
  # Set retention-bytes to this percentage of size instead, also for existing data. With 0, a full volume rejects writes.
  retentionPercent: null

auth:
  # If false, clients that use a public host name other than ingress.host require it in config.hosts.
  enabled: true
  # Secret with the keys admin, read and write, each a bearer token. If empty, the tokens are generated.
  existingSecret: ""

# Certificates for mutual TLS between the pods. The provider cannot be changed by an upgrade.
certificates:
  # generated, cert-manager or existing.
  provider: generated
  # For existing: Secret with ca.crt, and POD.crt and POD.key for each pod.
  existingSecret: ""
  # For cert-manager: a CA issuer that is used for nothing else. If empty, the chart creates one.
  issuerRef: {}

kubernetes:
  # Built-in scrape jobs. They skip the targets that a ServiceMonitor or another object covers.
  scrape: [kubelet, cadvisor, apiserver, kube-state-metrics]
  # Namespaces in which kube-state-metrics is scraped. A pod there can store series for any namespace. The default is
  # kube-system, those of the release, trustedNamespaces and namespaces, and those to which its ClusterRole is bound.
  stateMetricsNamespaces: []
  # Do not verify the certificates of kubelets, which are self-signed in many clusters. They then receive a token that can
  # only read their metrics.
  kubeletInsecureTLS: true
  # Run ServiceMonitor, PodMonitor, Probe, ScrapeConfig and PrometheusRule objects.
  objects: true
  # Namespaces and label selector of these objects. If empty, all are selected.
  namespaces: []
  selector: ""
  # Confine each object to the series whose label of this name, usually namespace, has the object's namespace.
  enforcedNamespaceLabel: ""
  # Namespaces whose objects may use bearerTokenFile and are not confined, in addition to that of the release.
  trustedNamespaces: []
  # Namespaces in which the server may read the Secrets and ConfigMaps that objects refer to, or ["*"].
  secretNamespaces: []
  # Path of a kubeconfig file in the pods. If empty, the service account is used.
  kubeconfig: ""

# A Prometheus configuration file, for more scrape jobs, external labels and Alertmanager discovery.
prometheusConfig:
  global:
    scrape_interval: 30s
    # If you lower this, allow for kube-state-metrics, which returns about 32MiB for 3,000 pods.
    body_size_limit: 1GiB

# Alertmanager URLs.
alertmanagers: []
# Evaluate the alerts about Strandline itself. With auto, only if an Alertmanager is configured.
selfAlerts: auto

# Exporters, alerts and Alertmanager, for a cluster that has no other monitoring. See `strandline manual kubernetes`.
monitoring:
  # Install each of the following components that is enabled.
  enabled: false
  kubeStateMetrics:
    enabled: true
    image: {repository: registry.k8s.io/kube-state-metrics/kube-state-metrics, tag: v2.17.0}
    # The memory grows with the number of objects, so there is no limit.
    resources:
      requests: {cpu: 20m, memory: 128Mi}
    extraArgs: []
  nodeExporter:
    enabled: true
    image: {repository: quay.io/prometheus/node-exporter, tag: v1.9.1}
    # An existing namespace with the Pod Security level privileged. Defaults to that of the release.
    namespace: ""
    # Port on the host. The label instance always has the port 9100, so that it does not depend on this value.
    port: 9100
    resources:
      requests: {cpu: 20m, memory: 32Mi}
      limits: {memory: 256Mi}
    nodeSelector: {kubernetes.io/os: linux}
    tolerations: [{operator: Exists}]
    extraArgs: []
  alertmanager:
    enabled: true
    image: {repository: quay.io/prometheus/alertmanager, tag: v0.28.1}
    replicas: 2
    # For silences and the record of notifications. It cannot be changed by an upgrade.
    volumeSize: 1Gi
    resources:
      requests: {cpu: 20m, memory: 64Mi}
      limits: {memory: 512Mi}
    # An Alertmanager configuration file. Unless one of its routes mentions the alert Watchdog, the chart adds a route
    # that sends it to the receiver named watchdog, or discards it if there is none.
    config:
      route:
        receiver: default
        group_by: [namespace, alertname]
      # Add an integration, such as pagerduty_configs, to be notified.
      receivers:
      - name: default
      inhibit_rules:
      - source_matchers: ['alertname=~"PodCrashLooping|PodCannotStart|PodUnschedulable"']
        target_matchers: ['alertname="PodNotReady"']
        equal: [namespace, pod]
      - source_matchers: ['alertname="VolumeAlmostFull"']
        target_matchers: ['alertname="VolumeFillingUp"']
        equal: [namespace, persistentvolumeclaim]
      - source_matchers: ['alertname="StrandlineNodeDown"', 'node!=""']
        target_matchers: ['alertname="StrandlineNoLeader"']
        equal: [instance, node]
      - source_matchers: ['alertname=~"StrandlinePrimaryUnreachable|StrandlineStandbyStopped"']
        target_matchers: ['alertname="StrandlineRemoteWriteBehind"', 'destination="standby-peer"']
        equal: [job]
      templates: [/etc/alertmanager/config/*.tmpl]
    # Notification templates by file name, which must end in .tmpl.
    templates: {}
    # Names of Secrets with the credentials of receivers. Each is mounted at /etc/alertmanager/secrets/NAME.
    secrets: []
    # NetworkPolicy peers that may connect to Alertmanager, in addition to Strandline.
    allowFrom: []
    extraArgs: []
  # The alerts in `strandline manual runbooks`.
  alerts:
    enabled: true
    # Names of alerts to omit.
    disabled: []
    # Fields to change by alert name, such as `PodNotReady: {for: 30m, labels: {severity: critical}}`.
    overrides: {}

# A Secret from which Grafana's sidecar provisions a data source. It contains a copy of the read token.
grafanaDataSource:
  # With auto, only if monitoring.enabled is set.
  enabled: auto
  # An existing namespace that the sidecar watches. Defaults to that of the release.
  namespace: ""
  labels: {grafana_datasource: "1"}
  name: Strandline
  uid: strandline
  # Grafana does not start if two data sources are the default.
  isDefault: false
  # Environment variable of Grafana that contains the token. If it is set, the token is not copied.
  tokenVariable: ""

# Add the Kubernetes dashboards to the web UI.
dashboards: true

objectStore:
  # s3://bucket/prefix
  url: ""
  endpoint: ""
  region: ""
  # How far back the continuous backup can be restored, such as 14d. If empty, there is no backup.
  backupKeep: ""
  # Age at which blocks move to the bucket, such as 60d. If empty, all data stays on the volumes.
  tierAfter: ""
  # Secret with AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY.
  existingSecret: ""

# Restore a continuous backup if all volumes are empty. A volume that has data is never changed, and a pod with a new
# volume joins an existing cluster. See "Restoring from the bucket" in `strandline manual kubernetes`.
restore:
  # s3://bucket/prefix. The endpoint, the region and the credentials are those of objectStore.
  from: ""
  # Store ID of the backup, if the prefix contains more than one.
  storeId: ""
  # Point in time, such as 2026-01-31T09:15:00Z. If empty, the latest point is restored.
  time: ""
  # ID of the newest store in objectStore.url, if you restore an older one.
  replaces: ""
  # If objects of the backup are lost, restore the remaining data.
  allowMissing: false

# Server settings, such as `retention: 1y` or `oidc-providers`. They override those of the chart, but tokens are added.
# A setting that is null is omitted.
config: {}
# ConfigMap with strandline.yml and prometheus.yml, which replace the files that the chart generates.
existingConfigMap: ""

service:
  type: ClusterIP
  annotations: {}

ingress:
  enabled: false
  host: ""
  className: ""
  annotations: {}
  # Secret with the TLS certificate for the host.
  tlsSecret: ""

networkPolicy:
  enabled: true
  # NetworkPolicy peers that may connect to the HTTP port. If empty, all may.
  from: []

rbac:
  create: true
serviceAccount:
  # If false, the account must exist. The chart still creates the accounts for scraping and for the rollout Job.
  create: true
  # Defaults to the name of the StatefulSet.
  name: ""
  annotations: {}

rollout:
  # Run the rollout Jobs as Helm hooks. If false, an ordinary Job replaces the pods, and you must drain nodes
  # before you lower replicas.
  hooks: true
  # How long a finished Job that Argo CD has created is kept, so that Argo CD can see its result.
  keepSeconds: 300
  # How long a pod must be ready before the next one is replaced.
  minReadySeconds: 10
  # For the pod of the Job. Use them to disable a sidecar that would keep the Job from finishing.
  podLabels: {}
  podAnnotations: {}

# Allow at most one pod per host.
hostAntiAffinity: true
# A podAntiAffinity replaces hostAntiAffinity. The nodeAffinity, like nodeSelector and tolerations, also applies to the
# rollout Job, kube-state-metrics and Alertmanager.
affinity: {}
# If empty, the pods of a cluster are spread across zones where possible. The default labelSelector selects these pods.
topologySpreadConstraints: []
nodeSelector: {}
tolerations: []
priorityClassName: ""
podAnnotations: {}
podLabels: {}
# Omit the user and group IDs of podSecurityContext, because OpenShift assigns its own.
openshift: false
podSecurityContext:
  runAsNonRoot: true
  runAsUser: 65532
  runAsGroup: 65532
  fsGroup: 65532
  fsGroupChangePolicy: OnRootMismatch
  seccompProfile: {type: RuntimeDefault}
extraEnv: []
extraVolumes: []
extraVolumeMounts: []
