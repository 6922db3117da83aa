# The alerts of monitoring.enabled. Each has a runbook in `strandline manual runbooks`, which the chart links.
# The expressions aggregate away the labels of the exporter, so an alert continues when the exporter's pod is replaced,
# and fires once if two exporters report the same object.
#
# A gap in the source must neither resolve an alert nor restart its timer. A range bridges it, or else the last clause
# continues the alert from ALERTS while its source is missing, with the value -1. That lasts for five minutes. The firing
# alerts of kube-state-metrics continue until it returns, because it cannot disappear with a node or a volume.
# The chart adds the annotation strandline_no_data to these rules, so that a pending alert cannot fire on the value -1.
groups:
- name: monitoring
  rules:
  - alert: Watchdog
    expr: vector(1)
    labels: {severity: none}
    annotations:
      summary: This alert always fires. If it stops arriving, other alerts cannot be delivered either.
  - alert: ScrapeTargetsDown
    expr: |-
      1 - avg by (namespace, job) (up{job!="strandline"}) > 0.1
      or -max by (namespace, job) (ALERTS{alertname="ScrapeTargetsDown"})
      and on (namespace, job) (present_over_time(up[5m]) unless on (namespace, job) up)
    for: 10m
    labels: {severity: warning}
    annotations:
      summary: '{{ if lt $value 0.0 }}Some{{ else }}{{ $value | humanizePercentage }}{{ end }} of the targets of job {{ $labels.job }} are down.'
  - alert: KubeStateMetricsDown
    expr: absent(kube_node_info)
    for: 10m
    labels: {severity: critical}
    annotations:
      summary: The metrics of kube-state-metrics are missing, so the alerts for pods, workloads and jobs cannot fire.
  # The server reports only duplicate URLs, and a second installation has its own.
  - alert: KubeStateMetricsDuplicated
    expr: max(count by (cluster, node) (present_over_time(kube_node_info[5m]))) > 1
    for: 15m
    labels: {severity: warning}
    annotations:
      summary: The metrics of kube-state-metrics are stored {{ $value }} times, so their sums are too high.
  - alert: NotificationsFailing
    expr: |-
      sum by (integration) (rate(alertmanager_notifications_failed_total[15m]))
      / sum by (integration) (rate(alertmanager_notifications_total[15m])) > 0.1
    for: 5m
    labels: {severity: critical}
    annotations:
      summary: Alertmanager fails to send {{ $value | humanizePercentage }} of its {{ $labels.integration }} notifications.

- name: pods
  rules:
  # A container is not waiting while it runs between two crashes, and the longest back-off is five minutes.
  - alert: PodCrashLooping
    expr: |-
      max by (namespace, pod, container) (
        max_over_time(kube_pod_container_status_waiting_reason{reason="CrashLoopBackOff"}[5m])
        or max_over_time(kube_pod_init_container_status_waiting_reason{reason="CrashLoopBackOff"}[5m])) == 1
      and on (namespace, pod) kube_pod_info
      or -max by (namespace, pod, container) (ALERTS{alertname="PodCrashLooping",alertstate="firing"}
        or ALERTS{alertname="PodCrashLooping"} and on () present_over_time(kube_pod_info[5m])) unless on () kube_pod_info
    for: 10m
    labels: {severity: warning}
    annotations:
      summary: Container {{ $labels.container }} of pod {{ $labels.namespace }}/{{ $labels.pod }} keeps crashing.
  # The reason is not a label of the alert, because it alternates between ErrImagePull and ImagePullBackOff.
  - alert: PodCannotStart
    expr: |-
      max by (namespace, pod, container) (
        kube_pod_container_status_waiting_reason{reason=~".*Image.*|CreateContainer.*Error"}
        or kube_pod_init_container_status_waiting_reason{reason=~".*Image.*|CreateContainer.*Error"}) == 1
      or -max by (namespace, pod, container) (ALERTS{alertname="PodCannotStart",alertstate="firing"}
        or ALERTS{alertname="PodCannotStart"} and on () present_over_time(kube_pod_info[5m])) unless on () kube_pod_info
    for: 10m
    labels: {severity: warning}
    annotations:
      summary: Container {{ $labels.container }} of pod {{ $labels.namespace }}/{{ $labels.pod }} cannot start because of its image or configuration.
  - alert: PodUnschedulable
    expr: |-
      max by (namespace, pod) (kube_pod_status_unschedulable) == 1
      or -max by (namespace, pod) (ALERTS{alertname="PodUnschedulable",alertstate="firing"}
        or ALERTS{alertname="PodUnschedulable"} and on () present_over_time(kube_pod_info[5m])) unless on () kube_pod_info
    for: 10m
    labels: {severity: warning}
    annotations:
      summary: No node can run pod {{ $labels.namespace }}/{{ $labels.pod }}.
  # The pod of a Job need not become ready, but it must start.
  - alert: PodNotReady
    expr: |-
      max by (namespace, pod) (kube_pod_status_phase{phase=~"Pending|Running|Unknown"}) == 1
      unless on (namespace, pod) kube_pod_status_ready{condition="true"} == 1
      unless on (namespace, pod) (kube_pod_owner{owner_kind="Job"} and on (namespace, pod) (
        kube_pod_status_phase{phase!="Pending"} == 1 or kube_pod_init_container_status_running == 1))
      or -max by (namespace, pod) (ALERTS{alertname="PodNotReady",alertstate="firing"}
        or ALERTS{alertname="PodNotReady"} and on () present_over_time(kube_pod_info[5m])) unless on () kube_pod_info
    for: 15m
    labels: {severity: warning}
    annotations:
      summary: Pod {{ $labels.namespace }}/{{ $labels.pod }} is not ready.
  - alert: ContainerOOMKilled
    expr: |-
      max by (namespace, pod, container) (
        increase(kube_pod_container_status_restarts_total[15m])
        or increase(kube_pod_init_container_status_restarts_total[15m])) > 0
      and on (namespace, pod, container) (
        kube_pod_container_status_last_terminated_reason{reason="OOMKilled"}
        or kube_pod_init_container_status_last_terminated_reason{reason="OOMKilled"}) == 1
      or -max by (namespace, pod, container) (ALERTS{alertname="ContainerOOMKilled",alertstate="firing"}
        or ALERTS{alertname="ContainerOOMKilled"} and on () present_over_time(kube_pod_info[5m])) unless on () kube_pod_info
    labels: {severity: warning}
    annotations:
      summary: Container {{ $labels.container }} of pod {{ $labels.namespace }}/{{ $labels.pod }} ran out of memory and was restarted.

# Replicas are expected to be unavailable while a rollout makes progress.
- name: workloads
  rules:
  - alert: DeploymentReplicasUnavailable
    expr: |-
      max by (namespace, deployment) (kube_deployment_spec_replicas - kube_deployment_status_replicas_available) > 0
      unless on (namespace, deployment) changes(kube_deployment_status_replicas_updated[10m]) > 0
      or -max by (namespace, deployment) (ALERTS{alertname="DeploymentReplicasUnavailable",alertstate="firing"}
        or ALERTS{alertname="DeploymentReplicasUnavailable"} and on () present_over_time(kube_node_info[5m])) unless on () kube_node_info
    for: 15m
    labels: {severity: warning}
    annotations:
      summary: Deployment {{ $labels.namespace }}/{{ $labels.deployment }} lacks {{ if lt $value 0.0 }}some{{ else }}{{ $value }}{{ end }} of its replicas.
  - alert: DeploymentRolloutStuck
    expr: |-
      max by (namespace, deployment) (kube_deployment_status_condition{condition="Progressing",status="false"}) == 1
      or -max by (namespace, deployment) (ALERTS{alertname="DeploymentRolloutStuck",alertstate="firing"}
        or ALERTS{alertname="DeploymentRolloutStuck"} and on () present_over_time(kube_node_info[5m])) unless on () kube_node_info
    for: 5m
    labels: {severity: warning}
    annotations:
      summary: The rollout of Deployment {{ $labels.namespace }}/{{ $labels.deployment }} has exceeded its progress deadline.
  - alert: StatefulSetReplicasUnavailable
    expr: |-
      max by (namespace, statefulset) (kube_statefulset_replicas - kube_statefulset_status_replicas_ready) > 0
      unless on (namespace, statefulset) changes(kube_statefulset_status_replicas_updated[10m]) > 0
      or -max by (namespace, statefulset) (ALERTS{alertname="StatefulSetReplicasUnavailable",alertstate="firing"}
        or ALERTS{alertname="StatefulSetReplicasUnavailable"} and on () present_over_time(kube_node_info[5m])) unless on () kube_node_info
    for: 15m
    labels: {severity: warning}
    annotations:
      summary: StatefulSet {{ $labels.namespace }}/{{ $labels.statefulset }} lacks {{ if lt $value 0.0 }}some{{ else }}{{ $value }}{{ end }} of its replicas.
  - alert: DaemonSetPodsUnavailable
    expr: |-
      max by (namespace, daemonset) (kube_daemonset_status_number_unavailable) > 0
      unless on (namespace, daemonset) changes(kube_daemonset_status_updated_number_scheduled[10m]) > 0
      or -max by (namespace, daemonset) (ALERTS{alertname="DaemonSetPodsUnavailable",alertstate="firing"}
        or ALERTS{alertname="DaemonSetPodsUnavailable"} and on () present_over_time(kube_node_info[5m])) unless on () kube_node_info
    for: 15m
    labels: {severity: warning}
    annotations:
      summary: DaemonSet {{ $labels.namespace }}/{{ $labels.daemonset }} is unavailable on {{ if lt $value 0.0 }}some{{ else }}{{ $value }}{{ end }} of its nodes.
  - alert: AutoscalerAtMaximum
    expr: |-
      max by (namespace, horizontalpodautoscaler) (
        kube_horizontalpodautoscaler_status_current_replicas >= kube_horizontalpodautoscaler_spec_max_replicas
        and kube_horizontalpodautoscaler_spec_max_replicas > kube_horizontalpodautoscaler_spec_min_replicas)
      or -max by (namespace, horizontalpodautoscaler) (ALERTS{alertname="AutoscalerAtMaximum",alertstate="firing"}
        or ALERTS{alertname="AutoscalerAtMaximum"} and on () present_over_time(kube_node_info[5m])) unless on () kube_node_info
    for: 30m
    labels: {severity: warning}
    annotations:
      summary: HorizontalPodAutoscaler {{ $labels.namespace }}/{{ $labels.horizontalpodautoscaler }} is at its maximum{{ if ge $value 0.0 }} of {{ $value }} replicas{{ end }}.
  - alert: ResourceQuotaAlmostFull
    expr: |-
      max by (namespace, resourcequota, resource) (
        kube_resourcequota{type="used"} / ignoring (type) (kube_resourcequota{type="hard"} > 0)) > 0.9
      or -max by (namespace, resourcequota, resource) (ALERTS{alertname="ResourceQuotaAlmostFull",alertstate="firing"}
        or ALERTS{alertname="ResourceQuotaAlmostFull"} and on () present_over_time(kube_node_info[5m])) unless on () kube_node_info
    for: 15m
    labels: {severity: warning}
    annotations:
      summary: Namespace {{ $labels.namespace }} uses {{ if lt $value 0.0 }}more than 90%{{ else }}{{ $value | humanizePercentage }}{{ end }} of its quota for {{ $labels.resource }}.

- name: jobs
  rules:
  # A CronJob keeps its last failed Job, even after later ones have succeeded.
  - alert: JobFailed
    expr: |-
      max by (namespace, job_name) (kube_job_failed{condition="true"}) == 1
      unless on (namespace, job_name) (
        max by (namespace, job_name) (kube_job_status_start_time)
        * on (namespace, job_name) group_left (cronjob) max by (namespace, job_name, cronjob) (
          label_replace(kube_job_owner{owner_kind="CronJob",owner_is_controller="true"}, "cronjob", "$1", "owner_name", "(.+)"))
        < on (namespace, cronjob) group_left () max by (namespace, cronjob) (kube_cronjob_status_last_successful_time))
      or -max by (namespace, job_name) (ALERTS{alertname="JobFailed",alertstate="firing"}
        or ALERTS{alertname="JobFailed"} and on () present_over_time(kube_node_info[5m])) unless on () kube_node_info
    for: 5m
    labels: {severity: warning}
    annotations:
      summary: Job {{ $labels.namespace }}/{{ $labels.job_name }} has failed.
  - alert: CronJobOverdue
    expr: |-
      time() - max by (namespace, cronjob) (kube_cronjob_next_schedule_time) > 3600
      unless on (namespace, cronjob) kube_cronjob_spec_suspend == 1
      or -max by (namespace, cronjob) (ALERTS{alertname="CronJobOverdue",alertstate="firing"}
        or ALERTS{alertname="CronJobOverdue"} and on () present_over_time(kube_node_info[5m])) unless on () kube_node_info
    for: 5m
    labels: {severity: warning}
    annotations:
      summary: CronJob {{ $labels.namespace }}/{{ $labels.cronjob }} should have started a Job {{ if lt $value 0.0 }}more than an hour{{ else }}{{ $value | humanizeDuration }}{{ end }} ago.

- name: nodes
  rules:
  - alert: NodeNotReady
    expr: |-
      max by (node) (kube_node_status_condition{condition="Ready",status="true"}) == 0
      unless on (node) kube_node_spec_unschedulable == 1
      or -max by (node) (ALERTS{alertname="NodeNotReady",alertstate="firing"}
        or ALERTS{alertname="NodeNotReady"} and on () present_over_time(kube_node_info[5m])) unless on () kube_node_info
    for: 10m
    labels: {severity: critical}
    annotations:
      summary: Node {{ $labels.node }} is not ready.
  - alert: NodeUnderPressure
    expr: |-
      max by (node, condition) (kube_node_status_condition{condition=~"(Memory|Disk|PID)Pressure",status="true"}) == 1
      or -max by (node, condition) (ALERTS{alertname="NodeUnderPressure",alertstate="firing"}
        or ALERTS{alertname="NodeUnderPressure"} and on () present_over_time(kube_node_info[5m])) unless on () kube_node_info
    for: 5m
    labels: {severity: warning}
    annotations:
      summary: Node {{ $labels.node }} reports {{ $labels.condition }} and may evict pods.
  - alert: NodeMemoryLow
    expr: |-
      min by (instance, node) (node_memory_MemAvailable_bytes / node_memory_MemTotal_bytes) < 0.1
      or -max by (instance, node) (ALERTS{alertname="NodeMemoryLow"})
      and on (instance, node) (present_over_time(node_memory_MemTotal_bytes[5m]) unless on (instance, node) node_memory_MemTotal_bytes)
    for: 15m
    labels: {severity: warning}
    annotations:
      summary: Node {{ or $labels.node $labels.instance }} has {{ if lt $value 0.0 }}less than 10%{{ else }}{{ $value | humanizePercentage }}{{ end }} of its memory available.
  - alert: NodeCPUSaturated
    expr: 1 - avg by (instance, node) (rate(node_cpu_seconds_total{mode="idle"}[5m])) > 0.9
    for: 30m
    labels: {severity: warning}
    annotations:
      summary: The CPUs of node {{ or $labels.node $labels.instance }} are {{ $value | humanizePercentage }} busy.
  # The kubelet starts to evict pods at 10% of free space and 5% of free inodes.
  - alert: NodeFilesystemAlmostFull
    expr: |-
      min by (instance, node, mountpoint) (
        node_filesystem_avail_bytes / node_filesystem_size_bytes and node_filesystem_readonly == 0) < 0.12
      or -max by (instance, node, mountpoint) (ALERTS{alertname="NodeFilesystemAlmostFull"})
      and on (instance, node) (present_over_time(node_filesystem_size_bytes[5m]) unless on (instance, node) node_filesystem_size_bytes)
    for: 15m
    labels: {severity: warning}
    annotations:
      summary: '{{ $labels.mountpoint }} on node {{ or $labels.node $labels.instance }} has {{ if lt $value 0.0 }}less than 12%{{ else }}{{ $value | humanizePercentage }}{{ end }} of its space left.'
  - alert: NodeFilesystemInodesLow
    expr: |-
      min by (instance, node, mountpoint) (
        node_filesystem_files_free / node_filesystem_files and node_filesystem_readonly == 0) < 0.1
      or -max by (instance, node, mountpoint) (ALERTS{alertname="NodeFilesystemInodesLow"})
      and on (instance, node) (present_over_time(node_filesystem_files[5m]) unless on (instance, node) node_filesystem_files)
    for: 15m
    labels: {severity: warning}
    annotations:
      summary: '{{ $labels.mountpoint }} on node {{ or $labels.node $labels.instance }} has {{ if lt $value 0.0 }}less than 10%{{ else }}{{ $value | humanizePercentage }}{{ end }} of its inodes left.'
  - alert: NodeClockSkewed
    expr: |-
      max by (instance, node) (abs(node_time_seconds - timestamp(node_time_seconds))) > 10
      or -max by (instance, node) (ALERTS{alertname="NodeClockSkewed"})
      and on (instance, node) (present_over_time(node_time_seconds[5m]) unless on (instance, node) node_time_seconds)
    for: 10m
    labels: {severity: warning}
    annotations:
      summary: The clock of node {{ or $labels.node $labels.instance }} is wrong by {{ if lt $value 0.0 }}more than 10s{{ else }}{{ $value | humanizeDuration }}{{ end }}.

- name: volumes
  rules:
  - alert: VolumeAlmostFull
    expr: |-
      min by (namespace, persistentvolumeclaim) (kubelet_volume_stats_available_bytes / kubelet_volume_stats_capacity_bytes) < 0.05
      unless on (namespace, persistentvolumeclaim) last_over_time(kube_persistentvolumeclaim_access_mode{access_mode="ReadOnlyMany"}[1h])
      or -max by (namespace, persistentvolumeclaim) (ALERTS{alertname="VolumeAlmostFull"})
      and on (namespace, persistentvolumeclaim) (present_over_time(kubelet_volume_stats_capacity_bytes[5m]) unless on (instance) kubelet_volume_stats_capacity_bytes)
    for: 5m
    labels: {severity: critical}
    annotations:
      summary: Volume {{ $labels.namespace }}/{{ $labels.persistentvolumeclaim }} has {{ if lt $value 0.0 }}less than 5%{{ else }}{{ $value | humanizePercentage }}{{ end }} of its space left.
  - alert: VolumeFillingUp
    expr: |-
      min by (namespace, persistentvolumeclaim) (
        kubelet_volume_stats_available_bytes / kubelet_volume_stats_capacity_bytes < 0.25
        and predict_linear(kubelet_volume_stats_available_bytes[6h], 4 * 86400) < 0)
      or -max by (namespace, persistentvolumeclaim) (ALERTS{alertname="VolumeFillingUp"})
      and on (namespace, persistentvolumeclaim) (present_over_time(kubelet_volume_stats_capacity_bytes[5m]) unless on (instance) kubelet_volume_stats_capacity_bytes)
    for: 1h
    labels: {severity: warning}
    annotations:
      summary: Volume {{ $labels.namespace }}/{{ $labels.persistentvolumeclaim }} is predicted to be full within four days.
  - alert: VolumeInodesLow
    expr: |-
      min by (namespace, persistentvolumeclaim) (kubelet_volume_stats_inodes_free / kubelet_volume_stats_inodes) < 0.05
      or -max by (namespace, persistentvolumeclaim) (ALERTS{alertname="VolumeInodesLow"})
      and on (namespace, persistentvolumeclaim) (present_over_time(kubelet_volume_stats_inodes[5m]) unless on (instance) kubelet_volume_stats_inodes)
    for: 15m
    labels: {severity: warning}
    annotations:
      summary: Volume {{ $labels.namespace }}/{{ $labels.persistentvolumeclaim }} has {{ if lt $value 0.0 }}less than 5%{{ else }}{{ $value | humanizePercentage }}{{ end }} of its inodes left.
  # With WaitForFirstConsumer, a claim stays pending until a pod uses it.
  - alert: VolumeClaimUnbound
    expr: |-
      max by (namespace, persistentvolumeclaim) (kube_persistentvolumeclaim_status_phase{phase=~"Pending|Lost"}) == 1
      and on (namespace, persistentvolumeclaim) kube_pod_spec_volumes_persistentvolumeclaims_info
      or -max by (namespace, persistentvolumeclaim) (ALERTS{alertname="VolumeClaimUnbound",alertstate="firing"}
        or ALERTS{alertname="VolumeClaimUnbound"} and on () present_over_time(kube_node_info[5m])) unless on () kube_node_info
    for: 15m
    labels: {severity: warning}
    annotations:
      summary: PersistentVolumeClaim {{ $labels.namespace }}/{{ $labels.persistentvolumeclaim }} has no volume, but a pod requires it.

- name: certificates
  rules:
  - alert: KubeletCertificateExpiring
    expr: |-
      min by (node) (
        last_over_time(kubelet_certificate_manager_client_ttl_seconds[5m]) < 2 * 86400
        or last_over_time(kubelet_certificate_manager_server_ttl_seconds[5m]) < 2 * 86400)
    for: 15m
    labels: {severity: critical}
    annotations:
      summary: A certificate of the kubelet on node {{ $labels.node }} expires in {{ $value | humanizeDuration }}.
  # A certificate with less than a day left counts only if one with more was in use during the last day. Otherwise, it is
  # short-lived.
  - alert: APIClientCertificateExpiring
    expr: |-
      sum(increase(apiserver_client_certificate_expiration_seconds_bucket{le=~"604800(\\.0)?"}[15m]))
      - sum(increase(apiserver_client_certificate_expiration_seconds_bucket{le=~"86400(\\.0)?"}[15m])) > 0.5
      or sum(increase(apiserver_client_certificate_expiration_seconds_bucket{le=~"86400(\\.0)?"}[15m])) > 0
      and sum(increase(apiserver_client_certificate_expiration_seconds_bucket{le=~"604800(\\.0)?"}[1d]))
      - sum(increase(apiserver_client_certificate_expiration_seconds_bucket{le=~"86400(\\.0)?"}[1d])) > 0.5
    for: 15m
    labels: {severity: warning}
    annotations:
      summary: A client of the API server uses a certificate that expires within seven days.
  # Unlike the remaining validity, the time of renewal suits certificates of any lifetime.
  - alert: CertificateRenewalOverdue
    expr: |-
      time() - max by (namespace, exported_namespace, name) (certmanager_certificate_renewal_timestamp_seconds > 0) > 3600
      or -max by (namespace, exported_namespace, name) (ALERTS{alertname="CertificateRenewalOverdue"})
      and on (namespace, exported_namespace, name) (present_over_time(certmanager_certificate_renewal_timestamp_seconds[5m]) unless on (job) certmanager_certificate_renewal_timestamp_seconds)
    for: 5m
    labels: {severity: warning}
    annotations:
      summary: cert-manager should have renewed Certificate {{ or $labels.exported_namespace $labels.namespace }}/{{ $labels.name }} {{ if lt $value 0.0 }}more than an hour{{ else }}{{ $value | humanizeDuration }}{{ end }} ago.

- name: apiserver
  rules:
  # After a clean stop, there is no target, because an API server removes its own endpoint.
  - alert: APIServerDown
    expr: group(present_over_time(up{job="apiserver"}[1d])) unless max(up{job="apiserver"}) == 1
    for: 5m
    labels: {severity: critical}
    annotations:
      summary: No API server can be scraped.
  - alert: APIServerErrors
    expr: sum(rate(apiserver_request_total{code=~"5.."}[5m])) / sum(rate(apiserver_request_total[5m])) > 0.05
    for: 10m
    labels: {severity: critical}
    annotations:
      summary: '{{ $value | humanizePercentage }} of the requests to the API server fail.'
  - alert: APIServerSlow
    expr: |-
      1 - sum(rate(apiserver_request_sli_duration_seconds_bucket{verb=~"GET|POST|PUT|PATCH|APPLY|DELETE",subresource!~"attach|exec|log|portforward|proxy",le=~"1(\\.0)?"}[5m]))
      / sum(rate(apiserver_request_sli_duration_seconds_count{verb=~"GET|POST|PUT|PATCH|APPLY|DELETE",subresource!~"attach|exec|log|portforward|proxy"}[5m])) > 0.05
    for: 15m
    labels: {severity: warning}
    annotations:
      summary: '{{ $value | humanizePercentage }} of the requests for single objects take the API server more than a second.'
