# For `promtool test rules`. Each alert must be silent one evaluation before it fires, and must ignore the similar series.
# gaps.yaml tests the same alerts with a gap in their sources.
rule_files: [../../chart/rules/kubernetes.yaml]
evaluation_interval: 5m
tests:
- name: Watchdog
  interval: 1m
  alert_rule_test:
  - alertname: Watchdog
    eval_time: 0m
    exp_alerts:
    - exp_labels: {severity: none}
      exp_annotations: {summary: 'This alert always fires. If it stops arriving, other alerts cannot be delivered either.'}

# Strandline has its own alert.
- name: ScrapeTargetsDown
  interval: 1m
  input_series:
  - {series: 'up{namespace="shop",job="web",instance="a"}', values: 0x10}
  - {series: 'up{namespace="shop",job="web",instance="b"}', values: 1x10}
  - {series: 'up{namespace="shop",job="db",instance="a"}', values: 1x10}
  - {series: 'up{job="strandline"}', values: 0x10}
  alert_rule_test:
  - {alertname: ScrapeTargetsDown, eval_time: 5m}
  - alertname: ScrapeTargetsDown
    eval_time: 10m
    exp_alerts:
    - exp_labels: {severity: warning, namespace: shop, job: web}
      exp_annotations: {summary: '50% of the targets of job web are down.'}

- name: KubeStateMetricsDown
  interval: 1m
  input_series:
  - {series: 'kube_node_info{node="a"}', values: 1x9 stale}
  alert_rule_test:
  - {alertname: KubeStateMetricsDown, eval_time: 15m}
  - alertname: KubeStateMetricsDown
    eval_time: 20m
    exp_alerts:
    - exp_labels: {severity: critical}
      exp_annotations: {summary: 'The metrics of kube-state-metrics are missing, so the alerts for pods, workloads and jobs cannot fire.'}

- name: KubeStateMetricsDuplicated
  interval: 1m
  input_series:
  - {series: 'kube_node_info{node="a",instance="first"}', values: 1x20}
  - {series: 'kube_node_info{node="b",instance="first"}', values: 1x20}
  - {series: 'kube_node_info{node="a",instance="second"}', values: _x5 1x15}
  - {series: 'kube_node_info{node="a",instance="first",cluster="other"}', values: 1x20}
  alert_rule_test:
  - {alertname: KubeStateMetricsDuplicated, eval_time: 15m}
  - alertname: KubeStateMetricsDuplicated
    eval_time: 20m
    exp_alerts:
    - exp_labels: {severity: warning}
      exp_annotations: {summary: 'The metrics of kube-state-metrics are stored 2 times, so their sums are too high.'}

- name: NotificationsFailing
  interval: 1m
  input_series:
  - {series: 'alertmanager_notifications_total{integration="slack"}', values: 0+4x10}
  - {series: 'alertmanager_notifications_failed_total{integration="slack",reason="clientError"}', values: 0+1x10}
  - {series: 'alertmanager_notifications_total{integration="email"}', values: 0x10}
  - {series: 'alertmanager_notifications_failed_total{integration="email",reason="other"}', values: 0x10}
  alert_rule_test:
  - {alertname: NotificationsFailing, eval_time: 5m}
  - alertname: NotificationsFailing
    eval_time: 10m
    exp_alerts:
    - exp_labels: {severity: critical, integration: slack}
      exp_annotations: {summary: 'Alertmanager fails to send 25% of its slack notifications.'}

# The container runs between its crashes. One pod recovers, and one is deleted.
- name: PodCrashLooping
  interval: 1m
  input_series:
  - {series: 'kube_pod_container_status_waiting_reason{namespace="shop",pod="a",container="app",reason="CrashLoopBackOff"}', values: 1 1 1 stale _ _ 1 1 1 stale}
  - {series: 'kube_pod_init_container_status_waiting_reason{namespace="shop",pod="b",container="init",reason="CrashLoopBackOff"}', values: 1x10}
  - {series: 'kube_pod_container_status_waiting_reason{namespace="shop",pod="recovered",container="app",reason="CrashLoopBackOff"}', values: 1 1 1 stale}
  - {series: 'kube_pod_container_status_waiting_reason{namespace="shop",pod="deleted",container="app",reason="CrashLoopBackOff"}', values: 1x7 stale}
  - {series: 'kube_pod_info{namespace="shop",pod="a"}', values: 1x10}
  - {series: 'kube_pod_info{namespace="shop",pod="b"}', values: 1x10}
  - {series: 'kube_pod_info{namespace="shop",pod="recovered"}', values: 1x10}
  - {series: 'kube_pod_info{namespace="shop",pod="deleted"}', values: 1x7 stale}
  alert_rule_test:
  - {alertname: PodCrashLooping, eval_time: 5m}
  - alertname: PodCrashLooping
    eval_time: 10m
    exp_alerts:
    - exp_labels: {severity: warning, namespace: shop, pod: a, container: app}
      exp_annotations: {summary: 'Container app of pod shop/a keeps crashing.'}
    - exp_labels: {severity: warning, namespace: shop, pod: b, container: init}
      exp_annotations: {summary: 'Container init of pod shop/b keeps crashing.'}

# A change of the reason does not restart the wait.
- name: PodCannotStart
  interval: 1m
  input_series:
  - {series: 'kube_pod_container_status_waiting_reason{namespace="shop",pod="a",container="app",reason="ErrImagePull"}', values: 1x3 stale}
  - {series: 'kube_pod_container_status_waiting_reason{namespace="shop",pod="a",container="app",reason="ImagePullBackOff"}', values: _x4 1x6}
  - {series: 'kube_pod_init_container_status_waiting_reason{namespace="shop",pod="b",container="init",reason="CreateContainerConfigError"}', values: 1x10}
  - {series: 'kube_pod_container_status_waiting_reason{namespace="shop",pod="b",container="app",reason="PodInitializing"}', values: 1x10}
  alert_rule_test:
  - {alertname: PodCannotStart, eval_time: 5m}
  - alertname: PodCannotStart
    eval_time: 10m
    exp_alerts:
    - exp_labels: {severity: warning, namespace: shop, pod: a, container: app}
      exp_annotations: {summary: 'Container app of pod shop/a cannot start because of its image or configuration.'}
    - exp_labels: {severity: warning, namespace: shop, pod: b, container: init}
      exp_annotations: {summary: 'Container init of pod shop/b cannot start because of its image or configuration.'}

# The exporter is replaced in the meantime.
- name: PodUnschedulable
  interval: 1m
  input_series:
  - {series: 'kube_pod_status_unschedulable{namespace="shop",pod="a",instance="old"}', values: 1x6}
  - {series: 'kube_pod_status_unschedulable{namespace="shop",pod="a",instance="new"}', values: _x7 1x3}
  - {series: 'kube_pod_status_unschedulable{namespace="shop",pod="scheduled"}', values: 1x6 stale}
  alert_rule_test:
  - {alertname: PodUnschedulable, eval_time: 5m}
  - alertname: PodUnschedulable
    eval_time: 10m
    exp_alerts:
    - exp_labels: {severity: warning, namespace: shop, pod: a}
      exp_annotations: {summary: 'No node can run pod shop/a.'}

- name: PodNotReady
  interval: 1m
  input_series:
  - {series: 'kube_pod_status_phase{namespace="shop",pod="a",phase="Running"}', values: 1x15}
  - {series: 'kube_pod_status_ready{namespace="shop",pod="a",condition="true"}', values: 0x15}
  - {series: 'kube_pod_status_phase{namespace="shop",pod="ready",phase="Running"}', values: 1x15}
  - {series: 'kube_pod_status_ready{namespace="shop",pod="ready",condition="true"}', values: 1x15}
  - {series: 'kube_pod_status_phase{namespace="shop",pod="done",phase="Running"}', values: 0x15}
  - {series: 'kube_pod_status_phase{namespace="shop",pod="done",phase="Succeeded"}', values: 1x15}
  - {series: 'kube_pod_status_phase{namespace="shop",pod="batch",phase="Running"}', values: 1x15}
  - {series: 'kube_pod_owner{namespace="shop",pod="batch",owner_kind="Job"}', values: 1x15}
  - {series: 'kube_pod_status_phase{namespace="shop",pod="creating",phase="Pending"}', values: 1x15}
  - {series: 'kube_pod_status_phase{namespace="shop",pod="creating",phase="Running"}', values: 0x15}
  - {series: 'kube_pod_owner{namespace="shop",pod="creating",owner_kind="Job"}', values: 1x15}
  - {series: 'kube_pod_status_phase{namespace="shop",pod="initializing",phase="Pending"}', values: 1x15}
  - {series: 'kube_pod_init_container_status_running{namespace="shop",pod="initializing"}', values: 1x15}
  - {series: 'kube_pod_owner{namespace="shop",pod="initializing",owner_kind="Job"}', values: 1x15}
  alert_rule_test:
  - {alertname: PodNotReady, eval_time: 10m}
  - alertname: PodNotReady
    eval_time: 15m
    exp_alerts:
    - exp_labels: {severity: warning, namespace: shop, pod: a}
      exp_annotations: {summary: 'Pod shop/a is not ready.'}
    - exp_labels: {severity: warning, namespace: shop, pod: creating}
      exp_annotations: {summary: 'Pod shop/creating is not ready.'}

- name: ContainerOOMKilled
  interval: 1m
  input_series:
  - {series: 'kube_pod_container_status_restarts_total{namespace="shop",pod="a",container="app"}', values: 0x7 1x2}
  - {series: 'kube_pod_container_status_last_terminated_reason{namespace="shop",pod="a",container="app",reason="OOMKilled"}', values: _x8 1x2}
  - {series: 'kube_pod_init_container_status_restarts_total{namespace="shop",pod="b",container="sidecar"}', values: 0x7 1x2}
  - {series: 'kube_pod_init_container_status_last_terminated_reason{namespace="shop",pod="b",container="sidecar",reason="OOMKilled"}', values: _x8 1x2}
  - {series: 'kube_pod_container_status_restarts_total{namespace="shop",pod="long-ago",container="app"}', values: 1x10}
  - {series: 'kube_pod_container_status_last_terminated_reason{namespace="shop",pod="long-ago",container="app",reason="OOMKilled"}', values: 1x10}
  - {series: 'kube_pod_container_status_restarts_total{namespace="shop",pod="error",container="app"}', values: 0+1x10}
  - {series: 'kube_pod_container_status_last_terminated_reason{namespace="shop",pod="error",container="app",reason="Error"}', values: 1x10}
  alert_rule_test:
  - {alertname: ContainerOOMKilled, eval_time: 5m}
  - alertname: ContainerOOMKilled
    eval_time: 10m
    exp_alerts:
    - exp_labels: {severity: warning, namespace: shop, pod: a, container: app}
      exp_annotations: {summary: 'Container app of pod shop/a ran out of memory and was restarted.'}
    - exp_labels: {severity: warning, namespace: shop, pod: b, container: sidecar}
      exp_annotations: {summary: 'Container sidecar of pod shop/b ran out of memory and was restarted.'}

- name: DeploymentReplicasUnavailable
  interval: 1m
  input_series:
  - {series: 'kube_deployment_spec_replicas{namespace="shop",deployment="web"}', values: 3x15}
  - {series: 'kube_deployment_status_replicas_available{namespace="shop",deployment="web"}', values: 1x15}
  - {series: 'kube_deployment_status_replicas_updated{namespace="shop",deployment="web"}', values: 3x15}
  - {series: 'kube_deployment_spec_replicas{namespace="shop",deployment="rolling"}', values: 30x15}
  - {series: 'kube_deployment_status_replicas_available{namespace="shop",deployment="rolling"}', values: 29x15}
  - {series: 'kube_deployment_status_replicas_updated{namespace="shop",deployment="rolling"}', values: 0+1x15}
  - {series: 'kube_deployment_spec_replicas{namespace="shop",deployment="healthy"}', values: 3x15}
  - {series: 'kube_deployment_status_replicas_available{namespace="shop",deployment="healthy"}', values: 3x15}
  - {series: 'kube_deployment_status_replicas_updated{namespace="shop",deployment="healthy"}', values: 3x15}
  alert_rule_test:
  - {alertname: DeploymentReplicasUnavailable, eval_time: 10m}
  - alertname: DeploymentReplicasUnavailable
    eval_time: 15m
    exp_alerts:
    - exp_labels: {severity: warning, namespace: shop, deployment: web}
      exp_annotations: {summary: 'Deployment shop/web lacks 2 of its replicas.'}

- name: DeploymentRolloutStuck
  interval: 1m
  input_series:
  - {series: 'kube_deployment_status_condition{namespace="shop",deployment="web",condition="Progressing",status="false"}', values: 1x5}
  - {series: 'kube_deployment_status_condition{namespace="shop",deployment="healthy",condition="Progressing",status="false"}', values: 0x5}
  - {series: 'kube_deployment_status_condition{namespace="shop",deployment="healthy",condition="Progressing",status="true"}', values: 1x5}
  alert_rule_test:
  - {alertname: DeploymentRolloutStuck, eval_time: 0m}
  - alertname: DeploymentRolloutStuck
    eval_time: 5m
    exp_alerts:
    - exp_labels: {severity: warning, namespace: shop, deployment: web}
      exp_annotations: {summary: 'The rollout of Deployment shop/web has exceeded its progress deadline.'}

- name: StatefulSetReplicasUnavailable
  interval: 1m
  input_series:
  - {series: 'kube_statefulset_replicas{namespace="shop",statefulset="web"}', values: 3x15}
  - {series: 'kube_statefulset_status_replicas_ready{namespace="shop",statefulset="web"}', values: 1x15}
  - {series: 'kube_statefulset_status_replicas_updated{namespace="shop",statefulset="web"}', values: 3x15}
  - {series: 'kube_statefulset_replicas{namespace="shop",statefulset="rolling"}', values: 30x15}
  - {series: 'kube_statefulset_status_replicas_ready{namespace="shop",statefulset="rolling"}', values: 29x15}
  - {series: 'kube_statefulset_status_replicas_updated{namespace="shop",statefulset="rolling"}', values: 0+1x15}
  - {series: 'kube_statefulset_replicas{namespace="shop",statefulset="healthy"}', values: 3x15}
  - {series: 'kube_statefulset_status_replicas_ready{namespace="shop",statefulset="healthy"}', values: 3x15}
  - {series: 'kube_statefulset_status_replicas_updated{namespace="shop",statefulset="healthy"}', values: 3x15}
  alert_rule_test:
  - {alertname: StatefulSetReplicasUnavailable, eval_time: 10m}
  - alertname: StatefulSetReplicasUnavailable
    eval_time: 15m
    exp_alerts:
    - exp_labels: {severity: warning, namespace: shop, statefulset: web}
      exp_annotations: {summary: 'StatefulSet shop/web lacks 2 of its replicas.'}

- name: DaemonSetPodsUnavailable
  interval: 1m
  input_series:
  - {series: 'kube_daemonset_status_number_unavailable{namespace="shop",daemonset="agent"}', values: 2x15}
  - {series: 'kube_daemonset_status_updated_number_scheduled{namespace="shop",daemonset="agent"}', values: 5x15}
  - {series: 'kube_daemonset_status_number_unavailable{namespace="shop",daemonset="rolling"}', values: 1x15}
  - {series: 'kube_daemonset_status_updated_number_scheduled{namespace="shop",daemonset="rolling"}', values: 0+1x15}
  - {series: 'kube_daemonset_status_number_unavailable{namespace="shop",daemonset="healthy"}', values: 0x15}
  alert_rule_test:
  - {alertname: DaemonSetPodsUnavailable, eval_time: 10m}
  - alertname: DaemonSetPodsUnavailable
    eval_time: 15m
    exp_alerts:
    - exp_labels: {severity: warning, namespace: shop, daemonset: agent}
      exp_annotations: {summary: 'DaemonSet shop/agent is unavailable on 2 of its nodes.'}

- name: AutoscalerAtMaximum
  interval: 1m
  input_series:
  - {series: 'kube_horizontalpodautoscaler_status_current_replicas{namespace="shop",horizontalpodautoscaler="web"}', values: 8x30}
  - {series: 'kube_horizontalpodautoscaler_spec_min_replicas{namespace="shop",horizontalpodautoscaler="web"}', values: 2x30}
  - {series: 'kube_horizontalpodautoscaler_spec_max_replicas{namespace="shop",horizontalpodautoscaler="web"}', values: 8x30}
  - {series: 'kube_horizontalpodautoscaler_status_current_replicas{namespace="shop",horizontalpodautoscaler="below"}', values: 7x30}
  - {series: 'kube_horizontalpodautoscaler_spec_min_replicas{namespace="shop",horizontalpodautoscaler="below"}', values: 2x30}
  - {series: 'kube_horizontalpodautoscaler_spec_max_replicas{namespace="shop",horizontalpodautoscaler="below"}', values: 8x30}
  - {series: 'kube_horizontalpodautoscaler_status_current_replicas{namespace="shop",horizontalpodautoscaler="fixed"}', values: 2x30}
  - {series: 'kube_horizontalpodautoscaler_spec_min_replicas{namespace="shop",horizontalpodautoscaler="fixed"}', values: 2x30}
  - {series: 'kube_horizontalpodautoscaler_spec_max_replicas{namespace="shop",horizontalpodautoscaler="fixed"}', values: 2x30}
  alert_rule_test:
  - {alertname: AutoscalerAtMaximum, eval_time: 25m}
  - alertname: AutoscalerAtMaximum
    eval_time: 30m
    exp_alerts:
    - exp_labels: {severity: warning, namespace: shop, horizontalpodautoscaler: web}
      exp_annotations: {summary: 'HorizontalPodAutoscaler shop/web is at its maximum of 8 replicas.'}

# A quota of zero forbids a resource.
- name: ResourceQuotaAlmostFull
  interval: 1m
  input_series:
  - {series: 'kube_resourcequota{namespace="shop",resourcequota="q",resource="pods",type="used"}', values: 19x15}
  - {series: 'kube_resourcequota{namespace="shop",resourcequota="q",resource="pods",type="hard"}', values: 20x15}
  - {series: 'kube_resourcequota{namespace="shop",resourcequota="q",resource="secrets",type="used"}', values: 17x15}
  - {series: 'kube_resourcequota{namespace="shop",resourcequota="q",resource="secrets",type="hard"}', values: 20x15}
  - {series: 'kube_resourcequota{namespace="shop",resourcequota="q",resource="services",type="used"}', values: 1x15}
  - {series: 'kube_resourcequota{namespace="shop",resourcequota="q",resource="services",type="hard"}', values: 0x15}
  alert_rule_test:
  - {alertname: ResourceQuotaAlmostFull, eval_time: 10m}
  - alertname: ResourceQuotaAlmostFull
    eval_time: 15m
    exp_alerts:
    - exp_labels: {severity: warning, namespace: shop, resourcequota: q, resource: pods}
      exp_annotations: {summary: 'Namespace shop uses 95% of its quota for pods.'}

# The CronJob has succeeded after backup-1, but not after backup-3.
- name: JobFailed
  interval: 1m
  input_series:
  - {series: 'kube_job_failed{namespace="shop",job_name="migrate",condition="true"}', values: 1x5}
  - {series: 'kube_job_failed{namespace="shop",job_name="done",condition="true"}', values: 0x5}
  - {series: 'kube_job_failed{namespace="shop",job_name="backup-1",condition="true"}', values: 1x5}
  - {series: 'kube_job_status_start_time{namespace="shop",job_name="backup-1"}', values: 100x5}
  - {series: 'kube_job_owner{namespace="shop",job_name="backup-1",owner_kind="CronJob",owner_name="backup",owner_is_controller="true"}', values: 1x5}
  - {series: 'kube_job_failed{namespace="shop",job_name="backup-3",condition="true"}', values: 1x5}
  - {series: 'kube_job_status_start_time{namespace="shop",job_name="backup-3"}', values: 300x5}
  - {series: 'kube_job_owner{namespace="shop",job_name="backup-3",owner_kind="CronJob",owner_name="backup",owner_is_controller="true"}', values: 1x5}
  - {series: 'kube_cronjob_status_last_successful_time{namespace="shop",cronjob="backup"}', values: 200x5}
  alert_rule_test:
  - {alertname: JobFailed, eval_time: 0m}
  - alertname: JobFailed
    eval_time: 5m
    exp_alerts:
    - exp_labels: {severity: warning, namespace: shop, job_name: migrate}
      exp_annotations: {summary: 'Job shop/migrate has failed.'}
    - exp_labels: {severity: warning, namespace: shop, job_name: backup-3}
      exp_annotations: {summary: 'Job shop/backup-3 has failed.'}

- name: CronJobOverdue
  interval: 1m
  input_series:
  - {series: 'kube_cronjob_next_schedule_time{namespace="shop",cronjob="backup"}', values: -6900x5}
  - {series: 'kube_cronjob_spec_suspend{namespace="shop",cronjob="backup"}', values: 0x5}
  - {series: 'kube_cronjob_next_schedule_time{namespace="shop",cronjob="suspended"}', values: -6900x5}
  - {series: 'kube_cronjob_spec_suspend{namespace="shop",cronjob="suspended"}', values: 1x5}
  - {series: 'kube_cronjob_next_schedule_time{namespace="shop",cronjob="late"}', values: -600x5}
  alert_rule_test:
  - {alertname: CronJobOverdue, eval_time: 0m}
  - alertname: CronJobOverdue
    eval_time: 5m
    exp_alerts:
    - exp_labels: {severity: warning, namespace: shop, cronjob: backup}
      exp_annotations: {summary: 'CronJob shop/backup should have started a Job 2h 0m 0s ago.'}

- name: NodeNotReady
  interval: 1m
  input_series:
  - {series: 'kube_node_status_condition{node="a",condition="Ready",status="true"}', values: 0x10}
  - {series: 'kube_node_spec_unschedulable{node="a"}', values: 0x10}
  - {series: 'kube_node_status_condition{node="cordoned",condition="Ready",status="true"}', values: 0x10}
  - {series: 'kube_node_spec_unschedulable{node="cordoned"}', values: 1x10}
  - {series: 'kube_node_status_condition{node="ready",condition="Ready",status="true"}', values: 1x10}
  - {series: 'kube_node_status_condition{node="ready",condition="Ready",status="false"}', values: 0x10}
  alert_rule_test:
  - {alertname: NodeNotReady, eval_time: 5m}
  - alertname: NodeNotReady
    eval_time: 10m
    exp_alerts:
    - exp_labels: {severity: critical, node: a}
      exp_annotations: {summary: 'Node a is not ready.'}

- name: NodeUnderPressure
  interval: 1m
  input_series:
  - {series: 'kube_node_status_condition{node="a",condition="DiskPressure",status="true"}', values: 1x5}
  - {series: 'kube_node_status_condition{node="a",condition="MemoryPressure",status="true"}', values: 0x5}
  - {series: 'kube_node_status_condition{node="a",condition="MemoryPressure",status="false"}', values: 1x5}
  - {series: 'kube_node_status_condition{node="a",condition="Ready",status="true"}', values: 1x5}
  alert_rule_test:
  - {alertname: NodeUnderPressure, eval_time: 0m}
  - alertname: NodeUnderPressure
    eval_time: 5m
    exp_alerts:
    - exp_labels: {severity: warning, node: a, condition: DiskPressure}
      exp_annotations: {summary: 'Node a reports DiskPressure and may evict pods.'}

- name: NodeMemoryLow
  interval: 1m
  input_series:
  - {series: 'node_memory_MemAvailable_bytes{instance="i",node="a"}', values: 5x15}
  - {series: 'node_memory_MemTotal_bytes{instance="i",node="a"}', values: 100x15}
  - {series: 'node_memory_MemAvailable_bytes{instance="j",node="b"}', values: 11x15}
  - {series: 'node_memory_MemTotal_bytes{instance="j",node="b"}', values: 100x15}
  alert_rule_test:
  - {alertname: NodeMemoryLow, eval_time: 10m}
  - alertname: NodeMemoryLow
    eval_time: 15m
    exp_alerts:
    - exp_labels: {severity: warning, instance: i, node: a}
      exp_annotations: {summary: 'Node a has 5% of its memory available.'}

# One busy CPU is not enough. Without a node label, the summary has the instance.
- name: NodeCPUSaturated
  interval: 1m
  input_series:
  - {series: 'node_cpu_seconds_total{instance="i",cpu="0",mode="idle"}', values: 0+3x35}
  - {series: 'node_cpu_seconds_total{instance="i",cpu="0",mode="user"}', values: 0+57x35}
  - {series: 'node_cpu_seconds_total{instance="j",cpu="0",mode="idle"}', values: 0x35}
  - {series: 'node_cpu_seconds_total{instance="j",cpu="1",mode="idle"}', values: 0+30x35}
  alert_rule_test:
  - {alertname: NodeCPUSaturated, eval_time: 30m}
  - alertname: NodeCPUSaturated
    eval_time: 35m
    exp_alerts:
    - exp_labels: {severity: warning, instance: i}
      exp_annotations: {summary: 'The CPUs of node i are 95% busy.'}

- name: NodeFilesystemAlmostFull
  interval: 1m
  input_series:
  - {series: 'node_filesystem_avail_bytes{node="a",mountpoint="/"}', values: 11x15}
  - {series: 'node_filesystem_size_bytes{node="a",mountpoint="/"}', values: 100x15}
  - {series: 'node_filesystem_readonly{node="a",mountpoint="/"}', values: 0x15}
  - {series: 'node_filesystem_avail_bytes{node="a",mountpoint="/var"}', values: 13x15}
  - {series: 'node_filesystem_size_bytes{node="a",mountpoint="/var"}', values: 100x15}
  - {series: 'node_filesystem_readonly{node="a",mountpoint="/var"}', values: 0x15}
  - {series: 'node_filesystem_avail_bytes{node="a",mountpoint="/usr"}', values: 0x15}
  - {series: 'node_filesystem_size_bytes{node="a",mountpoint="/usr"}', values: 100x15}
  - {series: 'node_filesystem_readonly{node="a",mountpoint="/usr"}', values: 1x15}
  alert_rule_test:
  - {alertname: NodeFilesystemAlmostFull, eval_time: 10m}
  - alertname: NodeFilesystemAlmostFull
    eval_time: 15m
    exp_alerts:
    - exp_labels: {severity: warning, node: a, mountpoint: /}
      exp_annotations: {summary: '/ on node a has 11% of its space left.'}

# Some file systems have no fixed number of inodes.
- name: NodeFilesystemInodesLow
  interval: 1m
  input_series:
  - {series: 'node_filesystem_files_free{node="a",mountpoint="/"}', values: 9x15}
  - {series: 'node_filesystem_files{node="a",mountpoint="/"}', values: 100x15}
  - {series: 'node_filesystem_readonly{node="a",mountpoint="/"}', values: 0x15}
  - {series: 'node_filesystem_files_free{node="a",mountpoint="/boot"}', values: 0x15}
  - {series: 'node_filesystem_files{node="a",mountpoint="/boot"}', values: 0x15}
  - {series: 'node_filesystem_readonly{node="a",mountpoint="/boot"}', values: 0x15}
  - {series: 'node_filesystem_files_free{node="a",mountpoint="/usr"}', values: 0x15}
  - {series: 'node_filesystem_files{node="a",mountpoint="/usr"}', values: 100x15}
  - {series: 'node_filesystem_readonly{node="a",mountpoint="/usr"}', values: 1x15}
  alert_rule_test:
  - {alertname: NodeFilesystemInodesLow, eval_time: 10m}
  - alertname: NodeFilesystemInodesLow
    eval_time: 15m
    exp_alerts:
    - exp_labels: {severity: warning, node: a, mountpoint: /}
      exp_annotations: {summary: '/ on node a has 9% of its inodes left.'}

- name: NodeClockSkewed
  interval: 1m
  input_series:
  - {series: 'node_time_seconds{node="a"}', values: -30+60x10}
  - {series: 'node_time_seconds{node="b"}', values: 2+60x10}
  alert_rule_test:
  - {alertname: NodeClockSkewed, eval_time: 5m}
  - alertname: NodeClockSkewed
    eval_time: 10m
    exp_alerts:
    - exp_labels: {severity: warning, node: a}
      exp_annotations: {summary: 'The clock of node a is wrong by 30s.'}

- name: VolumeAlmostFull
  interval: 1m
  input_series:
  - {series: 'kubelet_volume_stats_available_bytes{namespace="shop",persistentvolumeclaim="data"}', values: 4x5}
  - {series: 'kubelet_volume_stats_capacity_bytes{namespace="shop",persistentvolumeclaim="data"}', values: 100x5}
  - {series: 'kubelet_volume_stats_available_bytes{namespace="shop",persistentvolumeclaim="logs"}', values: 6x5}
  - {series: 'kubelet_volume_stats_capacity_bytes{namespace="shop",persistentvolumeclaim="logs"}', values: 100x5}
  - {series: 'kubelet_volume_stats_available_bytes{namespace="shop",persistentvolumeclaim="assets"}', values: 0x5}
  - {series: 'kubelet_volume_stats_capacity_bytes{namespace="shop",persistentvolumeclaim="assets"}', values: 100x5}
  - {series: 'kube_persistentvolumeclaim_access_mode{namespace="shop",persistentvolumeclaim="assets",access_mode="ReadOnlyMany"}', values: 1x5}
  alert_rule_test:
  - {alertname: VolumeAlmostFull, eval_time: 0m}
  - alertname: VolumeAlmostFull
    eval_time: 5m
    exp_alerts:
    - exp_labels: {severity: critical, namespace: shop, persistentvolumeclaim: data}
      exp_annotations: {summary: 'Volume shop/data has 4% of its space left.'}

- name: VolumeFillingUp
  interval: 1m
  input_series:
  - {series: 'kubelet_volume_stats_available_bytes{namespace="shop",persistentvolumeclaim="data"}', values: 2000-1x65}
  - {series: 'kubelet_volume_stats_capacity_bytes{namespace="shop",persistentvolumeclaim="data"}', values: 10000x65}
  - {series: 'kubelet_volume_stats_available_bytes{namespace="shop",persistentvolumeclaim="steady"}', values: 2000x65}
  - {series: 'kubelet_volume_stats_capacity_bytes{namespace="shop",persistentvolumeclaim="steady"}', values: 10000x65}
  - {series: 'kubelet_volume_stats_available_bytes{namespace="shop",persistentvolumeclaim="new"}', values: 5000-1x65}
  - {series: 'kubelet_volume_stats_capacity_bytes{namespace="shop",persistentvolumeclaim="new"}', values: 10000x65}
  alert_rule_test:
  - {alertname: VolumeFillingUp, eval_time: 60m}
  - alertname: VolumeFillingUp
    eval_time: 65m
    exp_alerts:
    - exp_labels: {severity: warning, namespace: shop, persistentvolumeclaim: data}
      exp_annotations: {summary: 'Volume shop/data is predicted to be full within four days.'}

- name: VolumeInodesLow
  interval: 1m
  input_series:
  - {series: 'kubelet_volume_stats_inodes_free{namespace="shop",persistentvolumeclaim="data"}', values: 4x15}
  - {series: 'kubelet_volume_stats_inodes{namespace="shop",persistentvolumeclaim="data"}', values: 100x15}
  - {series: 'kubelet_volume_stats_inodes_free{namespace="shop",persistentvolumeclaim="logs"}', values: 6x15}
  - {series: 'kubelet_volume_stats_inodes{namespace="shop",persistentvolumeclaim="logs"}', values: 100x15}
  - {series: 'kubelet_volume_stats_inodes_free{namespace="shop",persistentvolumeclaim="nfs"}', values: 0x15}
  - {series: 'kubelet_volume_stats_inodes{namespace="shop",persistentvolumeclaim="nfs"}', values: 0x15}
  alert_rule_test:
  - {alertname: VolumeInodesLow, eval_time: 10m}
  - alertname: VolumeInodesLow
    eval_time: 15m
    exp_alerts:
    - exp_labels: {severity: warning, namespace: shop, persistentvolumeclaim: data}
      exp_annotations: {summary: 'Volume shop/data has 4% of its inodes left.'}

- name: VolumeClaimUnbound
  interval: 1m
  input_series:
  - {series: 'kube_persistentvolumeclaim_status_phase{namespace="shop",persistentvolumeclaim="data",phase="Pending"}', values: 1x15}
  - {series: 'kube_pod_spec_volumes_persistentvolumeclaims_info{namespace="shop",persistentvolumeclaim="data",pod="a"}', values: 1x15}
  - {series: 'kube_persistentvolumeclaim_status_phase{namespace="shop",persistentvolumeclaim="unused",phase="Pending"}', values: 1x15}
  - {series: 'kube_persistentvolumeclaim_status_phase{namespace="shop",persistentvolumeclaim="bound",phase="Pending"}', values: 0x15}
  - {series: 'kube_pod_spec_volumes_persistentvolumeclaims_info{namespace="shop",persistentvolumeclaim="bound",pod="a"}', values: 1x15}
  alert_rule_test:
  - {alertname: VolumeClaimUnbound, eval_time: 10m}
  - alertname: VolumeClaimUnbound
    eval_time: 15m
    exp_alerts:
    - exp_labels: {severity: warning, namespace: shop, persistentvolumeclaim: data}
      exp_annotations: {summary: 'PersistentVolumeClaim shop/data has no volume, but a pod requires it.'}

- name: KubeletCertificateExpiring
  interval: 1m
  input_series:
  - {series: 'kubelet_certificate_manager_client_ttl_seconds{node="a"}', values: 1e7x15}
  - {series: 'kubelet_certificate_manager_server_ttl_seconds{node="a"}', values: 3600x15}
  - {series: 'kubelet_certificate_manager_client_ttl_seconds{node="b"}', values: 7200x15}
  - {series: 'kubelet_certificate_manager_client_ttl_seconds{node="c"}', values: 1e7x15}
  alert_rule_test:
  - {alertname: KubeletCertificateExpiring, eval_time: 10m}
  - alertname: KubeletCertificateExpiring
    eval_time: 15m
    exp_alerts:
    - exp_labels: {severity: critical, node: a}
      exp_annotations: {summary: 'A certificate of the kubelet on node a expires in 1h 0m 0s.'}
    - exp_labels: {severity: critical, node: b}
      exp_annotations: {summary: 'A certificate of the kubelet on node b expires in 2h 0m 0s.'}

- name: APIClientCertificateExpiring
  interval: 1m
  input_series:
  - {series: 'apiserver_client_certificate_expiration_seconds_bucket{le="86400.0"}', values: 7x25}
  - {series: 'apiserver_client_certificate_expiration_seconds_bucket{le="604800.0"}', values: 7x7 8+1x17}
  - {series: 'apiserver_client_certificate_expiration_seconds_bucket{le="+Inf"}', values: 7+100x25}
  alert_rule_test:
  - {alertname: APIClientCertificateExpiring, eval_time: 20m}
  - alertname: APIClientCertificateExpiring
    eval_time: 25m
    exp_alerts:
    - exp_labels: {severity: warning}
      exp_annotations: {summary: 'A client of the API server uses a certificate that expires within seven days.'}

- name: APIClientCertificateExpiring ignores short-lived certificates
  interval: 1m
  input_series:
  - {series: 'apiserver_client_certificate_expiration_seconds_bucket{le="86400.0"}', values: 0+9x60}
  - {series: 'apiserver_client_certificate_expiration_seconds_bucket{le="604800.0"}', values: 0+9x60}
  alert_rule_test:
  - {alertname: APIClientCertificateExpiring, eval_time: 60m}

- name: APIClientCertificateExpiring continues on the last day
  interval: 1m
  input_series:
  - {series: 'apiserver_client_certificate_expiration_seconds_bucket{le="86400.0"}', values: 0x19 0+1x60 60x20}
  - {series: 'apiserver_client_certificate_expiration_seconds_bucket{le="604800.0"}', values: 0+1x80 80x20}
  alert_rule_test:
  - alertname: APIClientCertificateExpiring
    eval_time: 80m
    exp_alerts:
    - exp_labels: {severity: warning}
      exp_annotations: {summary: 'A client of the API server uses a certificate that expires within seven days.'}
  - {alertname: APIClientCertificateExpiring, eval_time: 100m}

# A certificate that has not been issued has the time 0.
- name: CertificateRenewalOverdue
  interval: 1m
  input_series:
  - {series: 'certmanager_certificate_renewal_timestamp_seconds{namespace="cert-manager",exported_namespace="shop",name="web"}', values: 1x70}
  - {series: 'certmanager_certificate_renewal_timestamp_seconds{namespace="cert-manager",exported_namespace="shop",name="valid"}', values: 1e6x70}
  - {series: 'certmanager_certificate_renewal_timestamp_seconds{namespace="cert-manager",exported_namespace="shop",name="new"}', values: 0x70}
  alert_rule_test:
  - {alertname: CertificateRenewalOverdue, eval_time: 65m}
  - alertname: CertificateRenewalOverdue
    eval_time: 70m
    exp_alerts:
    - exp_labels: {severity: warning, namespace: cert-manager, exported_namespace: shop, name: web}
      exp_annotations: {summary: 'cert-manager should have renewed Certificate shop/web 1h 9m 59s ago.'}

# One API server is enough.
- name: APIServerDown
  interval: 1m
  input_series:
  - {series: 'up{job="apiserver",instance="a"}', values: 0x15}
  - {series: 'up{job="apiserver",instance="b"}', values: 1x9 0x5}
  alert_rule_test:
  - {alertname: APIServerDown, eval_time: 10m}
  - alertname: APIServerDown
    eval_time: 15m
    exp_alerts:
    - exp_labels: {severity: critical}
      exp_annotations: {summary: 'No API server can be scraped.'}

- name: APIServerDown after a clean stop
  interval: 1m
  input_series:
  - {series: 'up{job="apiserver",instance="a"}', values: _x10 1x9 stale}
  alert_rule_test:
  - {alertname: APIServerDown, eval_time: 5m}
  - {alertname: APIServerDown, eval_time: 20m}
  - alertname: APIServerDown
    eval_time: 25m
    exp_alerts:
    - exp_labels: {severity: critical}
      exp_annotations: {summary: 'No API server can be scraped.'}

- name: APIServerErrors
  interval: 1m
  input_series:
  - {series: 'apiserver_request_total{code="200"}', values: 0+70x15}
  - {series: 'apiserver_request_total{code="404"}', values: 0+20x15}
  - {series: 'apiserver_request_total{code="503"}', values: 0+10x15}
  alert_rule_test:
  - {alertname: APIServerErrors, eval_time: 10m}
  - alertname: APIServerErrors
    eval_time: 15m
    exp_alerts:
    - exp_labels: {severity: critical}
      exp_annotations: {summary: '10% of the requests to the API server fail.'}

# Lists and streams may take longer.
- name: APIServerSlow
  interval: 1m
  input_series:
  - {series: 'apiserver_request_sli_duration_seconds_bucket{verb="GET",le="1.0"}', values: 0+80x20}
  - {series: 'apiserver_request_sli_duration_seconds_bucket{verb="GET",le="10.0"}', values: 0+100x20}
  - {series: 'apiserver_request_sli_duration_seconds_count{verb="GET"}', values: 0+100x20}
  - {series: 'apiserver_request_sli_duration_seconds_count{verb="LIST"}', values: 0+100x20}
  - {series: 'apiserver_request_sli_duration_seconds_count{verb="GET",subresource="log"}', values: 0+100x20}
  alert_rule_test:
  - {alertname: APIServerSlow, eval_time: 15m}
  - alertname: APIServerSlow
    eval_time: 20m
    exp_alerts:
    - exp_labels: {severity: warning}
      exp_annotations: {summary: '20% of the requests for single objects take the API server more than a second.'}
