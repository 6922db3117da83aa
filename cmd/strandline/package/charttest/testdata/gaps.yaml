# For `promtool test rules`. The source of each alert has a gap of two minutes while the alert is pending, and another one
# while it is firing. The alert must be active at every evaluation, which the test counts, and must end up firing.
rule_files: [../../chart/rules/kubernetes.yaml]
evaluation_interval: 1m
tests:
- name: ScrapeTargetsDown
  interval: 1m
  input_series:
  - {series: 'up{namespace="shop",job="web"}', values: 0x2 stale _ 0x9 stale _ 0x1}
  promql_expr_test:
  - expr: sum(count_over_time(ALERTS{alertname="ScrapeTargetsDown"}[2h])) and on () ALERTS{alertname="ScrapeTargetsDown",alertstate="firing"}
    eval_time: 18m
    exp_samples: [{labels: '{}', value: 19}]

- name: KubeStateMetricsDuplicated
  interval: 1m
  input_series:
  - {series: 'kube_node_info{node="a",instance="first"}', values: 1x2 stale _ 1x14 stale _ 1x1}
  - {series: 'kube_node_info{node="a",instance="second"}', values: 1x2 stale _ 1x14 stale _ 1x1}
  promql_expr_test:
  - expr: sum(count_over_time(ALERTS{alertname="KubeStateMetricsDuplicated"}[2h])) and on () ALERTS{alertname="KubeStateMetricsDuplicated",alertstate="firing"}
    eval_time: 23m
    exp_samples: [{labels: '{}', value: 24}]

- name: NotificationsFailing
  interval: 1m
  input_series:
  - {series: 'alertmanager_notifications_total{integration="slack"}', values: 0+4x2 stale _ 20+4x4 stale _ 48+4x1}
  - {series: 'alertmanager_notifications_failed_total{integration="slack"}', values: 0+1x2 stale _ 5+1x4 stale _ 12+1x1}
  promql_expr_test:
  - expr: sum(count_over_time(ALERTS{alertname="NotificationsFailing"}[2h])) and on () ALERTS{alertname="NotificationsFailing",alertstate="firing"}
    eval_time: 13m
    exp_samples: [{labels: '{}', value: 13}]

- name: PodCrashLooping
  interval: 1m
  input_series:
  - {series: 'kube_pod_info{namespace="shop",pod="a"}', values: 1x2 stale _ 1x9 stale _ 1x1}
  - {series: 'kube_pod_container_status_waiting_reason{namespace="shop",pod="a",container="app",reason="CrashLoopBackOff"}', values: 1x2 stale _ 1x9 stale _ 1x1}
  promql_expr_test:
  - expr: sum(count_over_time(ALERTS{alertname="PodCrashLooping"}[2h])) and on () ALERTS{alertname="PodCrashLooping",alertstate="firing"}
    eval_time: 18m
    exp_samples: [{labels: '{}', value: 19}]

- name: PodCannotStart
  interval: 1m
  input_series:
  - {series: 'kube_pod_info{namespace="shop",pod="a"}', values: 1x2 stale _ 1x9 stale _ 1x1}
  - {series: 'kube_pod_container_status_waiting_reason{namespace="shop",pod="a",container="app",reason="ErrImagePull"}', values: 1x2 stale _ 1x9 stale _ 1x1}
  promql_expr_test:
  - expr: sum(count_over_time(ALERTS{alertname="PodCannotStart"}[2h])) and on () ALERTS{alertname="PodCannotStart",alertstate="firing"}
    eval_time: 18m
    exp_samples: [{labels: '{}', value: 19}]

- name: PodUnschedulable
  interval: 1m
  input_series:
  - {series: 'kube_pod_info{namespace="shop",pod="a"}', values: 1x2 stale _ 1x9 stale _ 1x1}
  - {series: 'kube_pod_status_unschedulable{namespace="shop",pod="a"}', values: 1x2 stale _ 1x9 stale _ 1x1}
  promql_expr_test:
  - expr: sum(count_over_time(ALERTS{alertname="PodUnschedulable"}[2h])) and on () ALERTS{alertname="PodUnschedulable",alertstate="firing"}
    eval_time: 18m
    exp_samples: [{labels: '{}', value: 19}]

- name: PodNotReady
  interval: 1m
  input_series:
  - {series: 'kube_pod_info{namespace="shop",pod="a"}', values: 1x2 stale _ 1x14 stale _ 1x1}
  - {series: 'kube_pod_status_phase{namespace="shop",pod="a",phase="Running"}', values: 1x2 stale _ 1x14 stale _ 1x1}
  promql_expr_test:
  - expr: sum(count_over_time(ALERTS{alertname="PodNotReady"}[2h])) and on () ALERTS{alertname="PodNotReady",alertstate="firing"}
    eval_time: 23m
    exp_samples: [{labels: '{}', value: 24}]

- name: ContainerOOMKilled
  interval: 1m
  input_series:
  - {series: 'kube_pod_info{namespace="shop",pod="a"}', values: 1x2 stale _ 1x4 stale _ 1x1}
  - {series: 'kube_pod_container_status_restarts_total{namespace="shop",pod="a",container="app"}', values: 0+1x2 stale _ 5+1x4 stale _ 12+1x1}
  - {series: 'kube_pod_container_status_last_terminated_reason{namespace="shop",pod="a",container="app",reason="OOMKilled"}', values: 1x2 stale _ 1x4 stale _ 1x1}
  promql_expr_test:
  - expr: sum(count_over_time(ALERTS{alertname="ContainerOOMKilled"}[2h])) and on () ALERTS{alertname="ContainerOOMKilled",alertstate="firing"}
    eval_time: 13m
    exp_samples: [{labels: '{}', value: 13}]

- name: DeploymentReplicasUnavailable
  interval: 1m
  input_series:
  - {series: 'kube_node_info{node="a"}', values: 1x2 stale _ 1x14 stale _ 1x1}
  - {series: 'kube_deployment_spec_replicas{namespace="shop",deployment="web"}', values: 3x2 stale _ 3x14 stale _ 3x1}
  - {series: 'kube_deployment_status_replicas_available{namespace="shop",deployment="web"}', values: 1x2 stale _ 1x14 stale _ 1x1}
  promql_expr_test:
  - expr: sum(count_over_time(ALERTS{alertname="DeploymentReplicasUnavailable"}[2h])) and on () ALERTS{alertname="DeploymentReplicasUnavailable",alertstate="firing"}
    eval_time: 23m
    exp_samples: [{labels: '{}', value: 24}]

- name: DeploymentRolloutStuck
  interval: 1m
  input_series:
  - {series: 'kube_node_info{node="a"}', values: 1x2 stale _ 1x4 stale _ 1x1}
  - {series: 'kube_deployment_status_condition{namespace="shop",deployment="web",condition="Progressing",status="false"}', values: 1x2 stale _ 1x4 stale _ 1x1}
  promql_expr_test:
  - expr: sum(count_over_time(ALERTS{alertname="DeploymentRolloutStuck"}[2h])) and on () ALERTS{alertname="DeploymentRolloutStuck",alertstate="firing"}
    eval_time: 13m
    exp_samples: [{labels: '{}', value: 14}]

- name: StatefulSetReplicasUnavailable
  interval: 1m
  input_series:
  - {series: 'kube_node_info{node="a"}', values: 1x2 stale _ 1x14 stale _ 1x1}
  - {series: 'kube_statefulset_replicas{namespace="shop",statefulset="web"}', values: 3x2 stale _ 3x14 stale _ 3x1}
  - {series: 'kube_statefulset_status_replicas_ready{namespace="shop",statefulset="web"}', values: 1x2 stale _ 1x14 stale _ 1x1}
  promql_expr_test:
  - expr: sum(count_over_time(ALERTS{alertname="StatefulSetReplicasUnavailable"}[2h])) and on () ALERTS{alertname="StatefulSetReplicasUnavailable",alertstate="firing"}
    eval_time: 23m
    exp_samples: [{labels: '{}', value: 24}]

- name: DaemonSetPodsUnavailable
  interval: 1m
  input_series:
  - {series: 'kube_node_info{node="a"}', values: 1x2 stale _ 1x14 stale _ 1x1}
  - {series: 'kube_daemonset_status_number_unavailable{namespace="shop",daemonset="agent"}', values: 1x2 stale _ 1x14 stale _ 1x1}
  promql_expr_test:
  - expr: sum(count_over_time(ALERTS{alertname="DaemonSetPodsUnavailable"}[2h])) and on () ALERTS{alertname="DaemonSetPodsUnavailable",alertstate="firing"}
    eval_time: 23m
    exp_samples: [{labels: '{}', value: 24}]

- name: AutoscalerAtMaximum
  interval: 1m
  input_series:
  - {series: 'kube_node_info{node="a"}', values: 1x2 stale _ 1x29 stale _ 1x1}
  - {series: 'kube_horizontalpodautoscaler_status_current_replicas{namespace="shop",horizontalpodautoscaler="web"}', values: 8x2 stale _ 8x29 stale _ 8x1}
  - {series: 'kube_horizontalpodautoscaler_spec_min_replicas{namespace="shop",horizontalpodautoscaler="web"}', values: 2x2 stale _ 2x29 stale _ 2x1}
  - {series: 'kube_horizontalpodautoscaler_spec_max_replicas{namespace="shop",horizontalpodautoscaler="web"}', values: 8x2 stale _ 8x29 stale _ 8x1}
  promql_expr_test:
  - expr: sum(count_over_time(ALERTS{alertname="AutoscalerAtMaximum"}[2h])) and on () ALERTS{alertname="AutoscalerAtMaximum",alertstate="firing"}
    eval_time: 38m
    exp_samples: [{labels: '{}', value: 39}]

- name: ResourceQuotaAlmostFull
  interval: 1m
  input_series:
  - {series: 'kube_node_info{node="a"}', values: 1x2 stale _ 1x14 stale _ 1x1}
  - {series: 'kube_resourcequota{namespace="shop",resourcequota="q",resource="pods",type="used"}', values: 20x2 stale _ 20x14 stale _ 20x1}
  - {series: 'kube_resourcequota{namespace="shop",resourcequota="q",resource="pods",type="hard"}', values: 20x2 stale _ 20x14 stale _ 20x1}
  promql_expr_test:
  - expr: sum(count_over_time(ALERTS{alertname="ResourceQuotaAlmostFull"}[2h])) and on () ALERTS{alertname="ResourceQuotaAlmostFull",alertstate="firing"}
    eval_time: 23m
    exp_samples: [{labels: '{}', value: 24}]

- name: JobFailed
  interval: 1m
  input_series:
  - {series: 'kube_node_info{node="a"}', values: 1x2 stale _ 1x4 stale _ 1x1}
  - {series: 'kube_job_failed{namespace="shop",job_name="migrate",condition="true"}', values: 1x2 stale _ 1x4 stale _ 1x1}
  promql_expr_test:
  - expr: sum(count_over_time(ALERTS{alertname="JobFailed"}[2h])) and on () ALERTS{alertname="JobFailed",alertstate="firing"}
    eval_time: 13m
    exp_samples: [{labels: '{}', value: 14}]

- name: CronJobOverdue
  interval: 1m
  input_series:
  - {series: 'kube_node_info{node="a"}', values: 1x2 stale _ 1x4 stale _ 1x1}
  - {series: 'kube_cronjob_next_schedule_time{namespace="shop",cronjob="backup"}', values: -7200x2 stale _ -7200x4 stale _ -7200x1}
  promql_expr_test:
  - expr: sum(count_over_time(ALERTS{alertname="CronJobOverdue"}[2h])) and on () ALERTS{alertname="CronJobOverdue",alertstate="firing"}
    eval_time: 13m
    exp_samples: [{labels: '{}', value: 14}]

- name: NodeNotReady
  interval: 1m
  input_series:
  - {series: 'kube_node_info{node="a"}', values: 1x2 stale _ 1x9 stale _ 1x1}
  - {series: 'kube_node_status_condition{node="a",condition="Ready",status="true"}', values: 0x2 stale _ 0x9 stale _ 0x1}
  promql_expr_test:
  - expr: sum(count_over_time(ALERTS{alertname="NodeNotReady"}[2h])) and on () ALERTS{alertname="NodeNotReady",alertstate="firing"}
    eval_time: 18m
    exp_samples: [{labels: '{}', value: 19}]

- name: NodeUnderPressure
  interval: 1m
  input_series:
  - {series: 'kube_node_info{node="a"}', values: 1x2 stale _ 1x4 stale _ 1x1}
  - {series: 'kube_node_status_condition{node="a",condition="DiskPressure",status="true"}', values: 1x2 stale _ 1x4 stale _ 1x1}
  promql_expr_test:
  - expr: sum(count_over_time(ALERTS{alertname="NodeUnderPressure"}[2h])) and on () ALERTS{alertname="NodeUnderPressure",alertstate="firing"}
    eval_time: 13m
    exp_samples: [{labels: '{}', value: 14}]

- name: NodeMemoryLow
  interval: 1m
  input_series:
  - {series: 'node_memory_MemAvailable_bytes{instance="i",node="a"}', values: 5x2 stale _ 5x14 stale _ 5x1}
  - {series: 'node_memory_MemTotal_bytes{instance="i",node="a"}', values: 100x2 stale _ 100x14 stale _ 100x1}
  promql_expr_test:
  - expr: sum(count_over_time(ALERTS{alertname="NodeMemoryLow"}[2h])) and on () ALERTS{alertname="NodeMemoryLow",alertstate="firing"}
    eval_time: 23m
    exp_samples: [{labels: '{}', value: 24}]

- name: NodeCPUSaturated
  interval: 1m
  input_series:
  - {series: 'node_cpu_seconds_total{instance="i",node="a",mode="idle"}', values: 0+3x2 stale _ 15+3x29 stale _ 111+3x1}
  promql_expr_test:
  - expr: sum(count_over_time(ALERTS{alertname="NodeCPUSaturated"}[2h])) and on () ALERTS{alertname="NodeCPUSaturated",alertstate="firing"}
    eval_time: 38m
    exp_samples: [{labels: '{}', value: 38}]

- name: NodeFilesystemAlmostFull
  interval: 1m
  input_series:
  - {series: 'node_filesystem_avail_bytes{instance="i",node="a",mountpoint="/"}', values: 5x2 stale _ 5x14 stale _ 5x1}
  - {series: 'node_filesystem_size_bytes{instance="i",node="a",mountpoint="/"}', values: 100x2 stale _ 100x14 stale _ 100x1}
  - {series: 'node_filesystem_readonly{instance="i",node="a",mountpoint="/"}', values: 0x2 stale _ 0x14 stale _ 0x1}
  promql_expr_test:
  - expr: sum(count_over_time(ALERTS{alertname="NodeFilesystemAlmostFull"}[2h])) and on () ALERTS{alertname="NodeFilesystemAlmostFull",alertstate="firing"}
    eval_time: 23m
    exp_samples: [{labels: '{}', value: 24}]

- name: NodeFilesystemInodesLow
  interval: 1m
  input_series:
  - {series: 'node_filesystem_files_free{instance="i",node="a",mountpoint="/"}', values: 5x2 stale _ 5x14 stale _ 5x1}
  - {series: 'node_filesystem_files{instance="i",node="a",mountpoint="/"}', values: 100x2 stale _ 100x14 stale _ 100x1}
  - {series: 'node_filesystem_readonly{instance="i",node="a",mountpoint="/"}', values: 0x2 stale _ 0x14 stale _ 0x1}
  promql_expr_test:
  - expr: sum(count_over_time(ALERTS{alertname="NodeFilesystemInodesLow"}[2h])) and on () ALERTS{alertname="NodeFilesystemInodesLow",alertstate="firing"}
    eval_time: 23m
    exp_samples: [{labels: '{}', value: 24}]

- name: NodeClockSkewed
  interval: 1m
  input_series:
  - {series: 'node_time_seconds{instance="i",node="a"}', values: 30+60x2 stale _ 330+60x9 stale _ 1050+60x1}
  promql_expr_test:
  - expr: sum(count_over_time(ALERTS{alertname="NodeClockSkewed"}[2h])) and on () ALERTS{alertname="NodeClockSkewed",alertstate="firing"}
    eval_time: 18m
    exp_samples: [{labels: '{}', value: 19}]

- name: VolumeAlmostFull
  interval: 1m
  input_series:
  - {series: 'kubelet_volume_stats_available_bytes{namespace="shop",persistentvolumeclaim="data"}', values: 4x2 stale _ 4x4 stale _ 4x1}
  - {series: 'kubelet_volume_stats_capacity_bytes{namespace="shop",persistentvolumeclaim="data"}', values: 100x2 stale _ 100x4 stale _ 100x1}
  promql_expr_test:
  - expr: sum(count_over_time(ALERTS{alertname="VolumeAlmostFull"}[2h])) and on () ALERTS{alertname="VolumeAlmostFull",alertstate="firing"}
    eval_time: 13m
    exp_samples: [{labels: '{}', value: 14}]

- name: VolumeFillingUp
  interval: 1m
  input_series:
  - {series: 'kubelet_volume_stats_available_bytes{namespace="shop",persistentvolumeclaim="data"}', values: 2000-1x2 stale _ 1995-1x59 stale _ 1933-1x1}
  - {series: 'kubelet_volume_stats_capacity_bytes{namespace="shop",persistentvolumeclaim="data"}', values: 10000x2 stale _ 10000x59 stale _ 10000x1}
  promql_expr_test:
  - expr: sum(count_over_time(ALERTS{alertname="VolumeFillingUp"}[2h])) and on () ALERTS{alertname="VolumeFillingUp",alertstate="firing"}
    eval_time: 68m
    exp_samples: [{labels: '{}', value: 68}]

- name: VolumeInodesLow
  interval: 1m
  input_series:
  - {series: 'kubelet_volume_stats_inodes_free{namespace="shop",persistentvolumeclaim="data"}', values: 4x2 stale _ 4x14 stale _ 4x1}
  - {series: 'kubelet_volume_stats_inodes{namespace="shop",persistentvolumeclaim="data"}', values: 100x2 stale _ 100x14 stale _ 100x1}
  promql_expr_test:
  - expr: sum(count_over_time(ALERTS{alertname="VolumeInodesLow"}[2h])) and on () ALERTS{alertname="VolumeInodesLow",alertstate="firing"}
    eval_time: 23m
    exp_samples: [{labels: '{}', value: 24}]

- name: VolumeClaimUnbound
  interval: 1m
  input_series:
  - {series: 'kube_node_info{node="a"}', values: 1x2 stale _ 1x14 stale _ 1x1}
  - {series: 'kube_persistentvolumeclaim_status_phase{namespace="shop",persistentvolumeclaim="data",phase="Pending"}', values: 1x2 stale _ 1x14 stale _ 1x1}
  - {series: 'kube_pod_spec_volumes_persistentvolumeclaims_info{namespace="shop",persistentvolumeclaim="data"}', values: 1x2 stale _ 1x14 stale _ 1x1}
  promql_expr_test:
  - expr: sum(count_over_time(ALERTS{alertname="VolumeClaimUnbound"}[2h])) and on () ALERTS{alertname="VolumeClaimUnbound",alertstate="firing"}
    eval_time: 23m
    exp_samples: [{labels: '{}', value: 24}]

- name: KubeletCertificateExpiring
  interval: 1m
  input_series:
  - {series: 'kubelet_certificate_manager_client_ttl_seconds{node="a"}', values: 3600x2 stale _ 3600x14 stale _ 3600x1}
  promql_expr_test:
  - expr: sum(count_over_time(ALERTS{alertname="KubeletCertificateExpiring"}[2h])) and on () ALERTS{alertname="KubeletCertificateExpiring",alertstate="firing"}
    eval_time: 23m
    exp_samples: [{labels: '{}', value: 24}]

- name: APIClientCertificateExpiring
  interval: 1m
  input_series:
  - {series: 'apiserver_client_certificate_expiration_seconds_bucket{le="86400"}', values: 0x2 stale _ 0x14 stale _ 0x1}
  - {series: 'apiserver_client_certificate_expiration_seconds_bucket{le="604800"}', values: 0+9x2 stale _ 45+9x14 stale _ 198+9x1}
  promql_expr_test:
  - expr: sum(count_over_time(ALERTS{alertname="APIClientCertificateExpiring"}[2h])) and on () ALERTS{alertname="APIClientCertificateExpiring",alertstate="firing"}
    eval_time: 23m
    exp_samples: [{labels: '{}', value: 23}]

- name: CertificateRenewalOverdue
  interval: 1m
  input_series:
  - {series: 'certmanager_certificate_renewal_timestamp_seconds{namespace="shop",name="web"}', values: _x61 1x2 stale _ 1x4 stale _ 1x1}
  promql_expr_test:
  - expr: sum(count_over_time(ALERTS{alertname="CertificateRenewalOverdue"}[2h])) and on () ALERTS{alertname="CertificateRenewalOverdue",alertstate="firing"}
    eval_time: 74m
    exp_samples: [{labels: '{}', value: 14}]

- name: APIServerDown
  interval: 1m
  input_series:
  - {series: 'up{job="apiserver"}', values: 0x2 stale _ 0x4 stale _ 0x1}
  promql_expr_test:
  - expr: sum(count_over_time(ALERTS{alertname="APIServerDown"}[2h])) and on () ALERTS{alertname="APIServerDown",alertstate="firing"}
    eval_time: 13m
    exp_samples: [{labels: '{}', value: 14}]

- name: APIServerErrors
  interval: 1m
  input_series:
  - {series: 'apiserver_request_total{code="503"}', values: 0+9x2 stale _ 45+9x9 stale _ 153+9x1}
  promql_expr_test:
  - expr: sum(count_over_time(ALERTS{alertname="APIServerErrors"}[2h])) and on () ALERTS{alertname="APIServerErrors",alertstate="firing"}
    eval_time: 18m
    exp_samples: [{labels: '{}', value: 18}]

- name: APIServerSlow
  interval: 1m
  input_series:
  - {series: 'apiserver_request_sli_duration_seconds_bucket{verb="GET",le="1"}', values: 0x2 stale _ 0x14 stale _ 0x1}
  - {series: 'apiserver_request_sli_duration_seconds_count{verb="GET"}', values: 0+9x2 stale _ 45+9x14 stale _ 198+9x1}
  promql_expr_test:
  - expr: sum(count_over_time(ALERTS{alertname="APIServerSlow"}[2h])) and on () ALERTS{alertname="APIServerSlow",alertstate="firing"}
    eval_time: 23m
    exp_samples: [{labels: '{}', value: 23}]

# This alert reports the gap itself, but not a short one.
- name: KubeStateMetricsDown
  interval: 1m
  input_series:
  - {series: 'kube_node_info{node="a"}', values: 1x2 stale _x5 1x10}
  promql_expr_test:
  - {expr: 'count_over_time(ALERTS{alertname="KubeStateMetricsDown",alertstate="firing"}[1h])', eval_time: 19m}

# Node a is firing when a long gap starts, and b is pending. Both have recovered when it ends.
- name: a long gap keeps only the firing alerts
  interval: 1m
  input_series:
  - {series: 'kube_node_info{node="a"}', values: 1x12 stale _x27 1x2}
  - {series: 'kube_node_status_condition{node="a",condition="Ready",status="true"}', values: 0x12 stale _x27 1x2}
  - {series: 'kube_node_status_condition{node="b",condition="Ready",status="true"}', values: 1x10 0 0 stale _x27 1x2}
  - {series: 'kube_daemonset_status_number_unavailable{namespace="shop",daemonset="agent"}', values: 2x16 stale}
  - {series: 'kube_persistentvolumeclaim_access_mode{namespace="shop",persistentvolumeclaim="assets",access_mode="ReadOnlyMany"}', values: 1x12 stale}
  - {series: 'kubelet_volume_stats_available_bytes{namespace="shop",persistentvolumeclaim="assets"}', values: 0x43}
  - {series: 'kubelet_volume_stats_capacity_bytes{namespace="shop",persistentvolumeclaim="assets"}', values: 100x43}
  alert_rule_test:
  - alertname: NodeNotReady
    eval_time: 40m
    exp_alerts:
    - exp_labels: {severity: critical, node: a}
      exp_annotations: {summary: 'Node a is not ready.'}
  - alertname: DaemonSetPodsUnavailable
    eval_time: 40m
    exp_alerts:
    - exp_labels: {severity: warning, namespace: shop, daemonset: agent}
      exp_annotations: {summary: 'DaemonSet shop/agent is unavailable on some of its nodes.'}
  - {alertname: VolumeAlmostFull, eval_time: 40m}
  - {alertname: NodeNotReady, eval_time: 41m}

# The alerts of a deleted node end after five minutes, and those of a deleted object immediately.
- name: a deletion is not a gap
  interval: 1m
  input_series:
  - {series: 'kube_node_info{node="b"}', values: 1x22}
  - {series: 'kube_node_status_condition{node="a",condition="Ready",status="true"}', values: 0x16 stale}
  - {series: 'node_memory_MemAvailable_bytes{instance="i",node="a"}', values: 5x16 stale}
  - {series: 'node_memory_MemTotal_bytes{instance="i",node="a"}', values: 100x16 stale}
  alert_rule_test:
  - {alertname: NodeNotReady, eval_time: 17m}
  - {alertname: NodeMemoryLow, eval_time: 21m}
