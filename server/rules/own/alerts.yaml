# Alerts for Strandline itself, based on its /metrics endpoint. The server evaluates them if the
# self-alerts setting is enabled. Prometheus and vmalert can also load this file, provided that the
# scrape job is named strandline.
#
# This file is generated from the declarations in cmd/strandline/internal/condition.
groups:
# The interval is short so that StrandlineNodeDown can inhibit StrandlineNoLeader within Alertmanager's default group_wait.
- name: strandline-nodes
  interval: 5s
  rules:
  - alert: StrandlineNodeDown
    expr: >-
      up{job="strandline"} == 0
    for: 1m
    labels: {severity: critical}
    annotations:
      summary: "Node {{ or $labels.node $labels.instance }} is down."
      description: "Check the end of its server log and restart it. The cluster loses no data and accepts writes as long as a quorum of nodes is up."
  - alert: StrandlineSenderSilent
    expr: >-
      max without (instance, node) (strandline_sender_silent_targets)
    labels: {severity: critical}
    annotations:
      summary: "The sender {{ if eq $labels.sender \"{}\" }}without external labels{{ else }}{{ $labels.sender }}{{ end }}{{ with $labels.credential }} with the credential {{ . }}{{ end }} has stopped writing, so its targets ({{ $value }}) are not monitored."
      description: "Check that the sender is running and can reach Strandline. If it was removed on purpose, dismiss it on the overview of the web UI. The alert resolves after 24 hours at the latest. See `strandline manual rules`."
# These alerts are about the whole cluster, and read the stored metrics of all nodes.
- name: strandline
  interval: 30s
  rules:
  - alert: StrandlineDiscoveryFails
    expr: >-
      max without (instance, node) (strandline_discovery_failing) == 1
    for: 5m
    labels: {severity: warning}
    annotations:
      summary: "Service discovery of {{ with $labels.scrape_job }}job {{ . }}{{ else }}the Alertmanagers{{ end }} is failing, so targets may be missing or outdated."
      description: "The notifications in the web UI show the error, and strandline_discovery_failing shows the affected nodes."
  - alert: StrandlineDiskFillsUp
    expr: >-
      min without (tier) (predict_linear(strandline_disk_free_bytes[6h], 4 * 86400)) < 0
      unless (strandline_read_only == 1 or max without (tier) (strandline_tier_full) == 1)
    for: 1h
    labels: {severity: warning}
    annotations:
      summary: "A disk on {{ or $labels.node $labels.instance }} is predicted to be full within four days."
      description: "Enlarge the disk, or store less data by lowering retention or retention-bytes."
  - alert: StrandlineKafkaLag
    expr: >-
      max without (instance, node) (strandline_kafka_lag_seconds) > 60
      unless on (job) (strandline_kafka_up == 0 or strandline_read_only == 1)
    for: 5m
    labels: {severity: warning}
    annotations:
      summary: "Records in the Kafka topic {{ $labels.topic }} have been waiting for {{ $value | humanizeDuration }}."
      description: "The Cluster page of the web UI shows why a node has paused. Records are lost if the lag exceeds the retention of the topic. See `strandline manual ingestion`."
  - alert: StrandlineKafkaRecordsSkipped
    expr: >-
      rate(strandline_kafka_skipped_records_total[10m]) > 0
    labels: {severity: warning}
    annotations:
      summary: "{{ or $labels.node $labels.instance }} has skipped {{ $labels.reason }} records of the Kafka topic {{ $labels.topic }}."
      description: "The web UI and the server log show an offset and the error. For invalid records, check the format in kafka-topics. For deleted records, increase the retention of the topic."
  - alert: StrandlineKubernetesObjectInvalid
    expr: >-
      max without (instance, node) (strandline_kubernetes_object_invalid) == 1
    for: 5m
    labels: {severity: warning}
    annotations:
      summary: "{{ $labels.kind }} {{ $labels.namespace }}/{{ $labels.name }} is invalid. Its last valid version is used, if there is one."
      description: "The Targets page of the web UI shows the cause."
  - alert: StrandlineMetricsMissing
    expr: >-
      absent(up{job="strandline"})
      or (present_over_time(up{job="strandline"}[1d]) unless on (node) up{job="strandline"})
      and on (node) label_replace(max by (peer) (strandline_cluster_peer_connected
      and on (instance, node) up{job="strandline"} == 1) == 1, "node", "$1", "peer", "(.+)")
      unless on (node) label_replace(max by (member) (strandline_cluster_node_unhealthy), "node", "$1", "member", "(.+)")
    for: 2m
    labels: {severity: critical}
    annotations:
      summary: "Metrics from {{ or $labels.node \"the server\" }} are missing, so its dashboards and some alerts do not work."
      description: "Check the server log, then the self-scrape-interval setting or the strandline scrape job in Prometheus."
  - alert: StrandlineMoveFailing
    expr: >-
      max(strandline_cluster_moves{state="failing"}) > 0
      unless sum(rate(strandline_cluster_fetched_bytes_total[5m])) > 0
    for: 10m
    labels: {severity: warning}
    annotations:
      summary: "{{ $value }} shard moves are not making progress."
      description: "Run `strandline cluster status` to see the moves and their errors."
  - alert: StrandlineObjectDeletionPending
    expr: >-
      max without (instance, node) (strandline_object_store_gc_unusual_deletion) == 1
    labels: {severity: warning}
    annotations:
      summary: "An unusually large part of the object-store tier or of the backups will be deleted."
      description: "The web UI shows the cause and the remaining time. If this server runs on a copy of a data directory, stop it. Otherwise, confirm the deletion with `strandline backup release-objects`."
  - alert: StrandlineRemoteWriteBehind
    expr: >-
      max without (instance, node) (strandline_remote_write_lag_seconds) > 60
      unless on (job, destination) label_replace(strandline_condition_active{condition="StrandlineStandbyStopped"} == 1, "destination", "standby-peer", "", "")
    for: 5m
    labels: {severity: warning}
    annotations:
      summary: "Remote write to {{ $labels.destination }} is behind by {{ $value | humanizeDuration }}."
      description: "The Cluster page of the web UI shows the last error. The samples are sent later, unless retention or downsampling removes them first. See `strandline manual remote-write`."
  - alert: StrandlineRemoteWriteRejected
    expr: >-
      sum without (instance, node) (rate(strandline_remote_write_rejected_samples_total{destination!="standby-peer"}[10m])) > 0
    labels: {severity: warning}
    annotations:
      summary: "The remote write destination {{ $labels.destination }} has rejected samples."
      description: "The Cluster page of the web UI and the server log show the reason. Correct it, and run `strandline resend`. See `strandline manual remote-write`."
  - alert: StrandlineRulesSuspended
    expr: >-
      min without (instance, node) (strandline_rules_suspended) > 0
    for: 1m
    labels: {severity: warning}
    annotations:
      summary: "{{ $value }} stored rule groups, SLOs or alert subscriptions are not evaluated, so their alerts cannot fire."
      description: "Their team was removed or renamed, or they are invalid with the current settings. See the notifications in the web UI, and Alerts > Rules."
  - alert: StrandlineSamplesRefused
    expr: >-
      sum without (reason) (rate(strandline_ingest_refused_series_total[10m])) > 0
    for: 15m
    labels: {severity: warning}
    annotations:
      summary: "{{ or $labels.node $labels.instance }} is rejecting samples, and senders will not retry them."
      description: "The reason label of strandline_ingest_refused_series_total shows why, the notifications in the web UI name the sender, and the server log lists affected series. See `strandline manual errors`."
  - alert: StrandlineScrapeMemoryLow
    expr: >-
      sum by (job) (strandline_scrape_memory_used_ratio)
      / clamp_min(count by (job) (last_over_time(strandline_scrape_memory_used_ratio[1h])) - 1, 1) > 0.8
    for: 10m
    labels: {severity: warning}
    annotations:
      summary: "Scrape targets need {{ $value | humanizePercentage }} of the memory for scraping. In a cluster, this assumes that one node is down."
      description: "The scrapes of targets that do not fit are skipped, for example during a rolling restart. Raise the memory limit or scrape-memory-bytes, add nodes, or scrape fewer series."
  - alert: StrandlineSeriesLimitNear
    expr: >-
      strandline_series_limit_used_ratio >= 0.8
    for: 10m
    labels: {severity: warning}
    annotations:
      summary: "{{ or $labels.node $labels.instance }} is at {{ $value | humanizePercentage }} of its {{ $labels.setting }} limit{{ with $labels.of }} for {{ . }}{{ end }}."
      description: "New series are rejected once the limit is reached. Look for high-cardinality labels in the web UI under Metrics > Cardinality, or raise the limit."
  - alert: StrandlineSettingsDiffer
    expr: >-
      max without (instance, node) (strandline_cluster_setting_differs) == 1
      unless on (job) strandline_config_last_reload_successful == 0
    for: 1h
    labels: {severity: warning}
    annotations:
      summary: "The setting {{ $labels.setting }} on node {{ $labels.member }} has differed from other nodes for more than an hour."
      description: "Run `strandline cluster status` to see the values. Give all nodes the same value, then reload or restart them."
  - alert: StrandlineStoreIDChanged
    expr: >-
      max without (instance, node) (strandline_object_store_id_changed) == 1
    labels: {severity: warning}
    annotations:
      summary: "Strandline has switched to a new store ID in the object store."
      description: "A copy of the data directory may be using the same prefix. The server log shows the reason; see `strandline manual backup`. The alert resolves after 24 hours."
  - alert: StrandlineTokenExpires
    expr: >-
      min without (instance, node) (strandline_token_expiry_timestamp_seconds) < time() + 14 * 86400
    labels: {severity: warning}
    annotations:
      summary: "Token {{ $labels.name }} is valid only until {{ $value | humanizeTimestamp }}."
      description: "Give its clients a new token, and then remove it from the configuration. Writers drop the samples that are rejected after it expires."
  - alert: StrandlineUnderReplicated
    expr: >-
      min by (job) (strandline_cluster_shards_under_replicated) > 0
      unless on (job) (min without (peer) (strandline_cluster_peer_connected) == 0 and count without (peer) (strandline_cluster_peer_connected) < 3)
    for: 1h
    labels: {severity: warning}
    annotations:
      summary: "{{ $value }} shards have had fewer than three available replicas for more than an hour."
      description: "Another failure can make them unavailable. Run `strandline cluster status` to see why they are not being rebuilt. After a node was removed by force, run `strandline cluster rebalance`."
  - alert: StrandlineWebhookBehind
    expr: >-
      max without (instance, node) (strandline_webhook_lag_seconds > 60
      or rate(strandline_rule_webhook_messages_dropped_total[10m]) > 0
      or rate(strandline_alert_subscription_messages_dropped_total[10m]) > 0)
    for: 5m
    labels: {severity: warning}
    annotations:
      summary: "A webhook is failing or too slow, so its notifications are late or lost."
      description: "The web UI shows the queued messages and the error under Alerts > Rules, and the server log shows the receiver. Messages are retried for 24 hours. See `strandline manual webhooks`."
# Every node evaluates this group on the last minutes of its own metrics, which it keeps in memory. These
# alerts are therefore also sent without a quorum and without storage.
- name: strandline-availability
  interval: 10s
  query_offset: 0s
  rules:
  - alert: StrandlineAlertsNotSent
    expr: >-
      (rate(strandline_alertmanager_errors_total[5m]) > 0 or rate(strandline_alertmanager_dropped_total[5m]) > 0)
      unless on (job) strandline_cluster_node_unhealthy{cause="alertmanager"}
    for: 10m
    labels: {severity: critical}
    annotations:
      summary: "{{ or $labels.node $labels.instance }} is failing to send alerts to {{ $labels.alertmanager }}."
      description: "Check the URL in the alertmanagers setting, and that Alertmanager is running. The server log shows the error."
  - alert: StrandlineBackupBehind
    expr: >-
      strandline_backup_recovery_point_age_seconds > 300
    for: 5m
    labels: {severity: critical}
    annotations:
      summary: "A restore from the object store would lose the last {{ $value | humanizeDuration }} of data on {{ or $labels.node $labels.instance }}."
      description: "The web UI and the server log show the cause. If strandline_backup_restorable is 0 and there is no error, the first backup is still being uploaded."
  - alert: StrandlineBackupFails
    expr: >-
      strandline_backup_last_successful == 0
    labels: {severity: warning}
    annotations:
      summary: "The last scheduled backup on {{ or $labels.node $labels.instance }} failed."
      description: "The server log shows the cause. Check the backup-dir setting and the free space on its disk."
  - alert: StrandlineBlocksDamaged
    expr: >-
      sum without (shard) (strandline_blocks_quarantined) > 0
    for: 10m
    labels: {severity: critical}
    annotations:
      summary: "{{ $value }} blocks on {{ or $labels.node $labels.instance }} are corrupt or missing."
      description: "Queries that read these blocks fail. A cluster restores them from other replicas automatically. If the alert persists, or on a standalone server, check the disk and see `strandline manual recovery`."
  - alert: StrandlineCertificateEnds
    expr: >-
      strandline_certificate_expiry_timestamp_seconds - time() < 14 * 86400
    labels: {severity: warning}
    annotations:
      summary: "Certificate {{ $labels.file }} on {{ or $labels.node $labels.instance }} expires in {{ $value | humanizeDuration }}."
      description: "Replace the file. The server reloads certificates and CAs automatically. To change a CA, see `strandline manual security`."
  - alert: StrandlineDiskSlow
    expr: >-
      rate(strandline_log_fsync_seconds_total[5m]) / rate(strandline_log_fsyncs_total[5m]) > 0.5
    for: 10m
    labels: {severity: warning}
    annotations:
      summary: "WAL fsyncs on {{ or $labels.node $labels.instance }} take {{ $value | humanizeDuration }} on average."
      description: "Every write waits for an fsync. The disk may be overloaded by another process, or it may be failing."
  - alert: StrandlineDiskTooSmall
    expr: >-
      min without (tier) (strandline_disk_full_in_seconds) < 30 * 86400 unless strandline_read_only == 1
    for: 1h
    labels: {severity: warning}
    annotations:
      summary: "A disk on {{ or $labels.node $labels.instance }} will be full in about {{ $value | humanizeDuration }}, before the retention frees any space."
      description: "Enlarge the disk, shorten retention, or set retention-bytes to delete the oldest samples in time. A full disk rejects writes."
  - alert: StrandlineJobPostponed
    expr: >-
      max without (state) (strandline_jobs{state="postponed"}) > 0
    labels: {severity: warning}
    annotations:
      summary: "{{ or $labels.node $labels.instance }} has postponed a {{ $labels.kind }} job because it crashed repeatedly while the job was running."
      description: "Find the cause in the server log, and raise the memory limit if the server was OOM-killed. A clean restart retries the job immediately."
  - alert: StrandlineKafkaSamplesMissing
    expr: >-
      max without (condition, instance, node) (strandline_condition_active{condition="StrandlineKafkaSamplesMissing"} == 1)
    for: 5m
    labels: {severity: warning}
    annotations:
      summary: "Samples from Kafka may be missing, because another installation uses the same consumer group or a topic was created again."
      description: "The notifications in the web UI show the cause. Give each installation its own kafka-group. See `strandline manual ingestion`."
  - alert: StrandlineKafkaUnreachable
    expr: >-
      strandline_kafka_up == 0
    for: 5m
    labels: {severity: warning}
    annotations:
      summary: "{{ or $labels.node $labels.instance }} cannot read the offsets of its Kafka topics."
      description: "The web UI and the server log show the error. Check the brokers, the credentials, and that every topic in kafka-topics exists."
  - alert: StrandlineKubernetesAPIFails
    expr: >-
      strandline_kubernetes_api_failing == 1
    for: 5m
    labels: {severity: warning}
    annotations:
      summary: "{{ or $labels.node $labels.instance }} cannot read from the Kubernetes API server, so targets and rules may be missing or outdated."
      description: "The web UI shows the cause. Check the API server, the network policies and the permissions of the service account."
  - alert: StrandlineLogDamaged
    expr: >-
      strandline_log_damaged_total > 0
    labels: {severity: critical}
    annotations:
      summary: "WAL corruption was detected on {{ or $labels.node $labels.instance }} at startup."
      description: "Check the disk. The startup messages in the server log show which data was lost. The alert resolves after the next restart."
  - alert: StrandlineMemoryShort
    expr: >-
      process_resident_memory_bytes{job="strandline"} > 0.95 * go_gc_gomemlimit_bytes{job="strandline"}
    for: 15m
    labels: {severity: warning}
    annotations:
      summary: "{{ or $labels.node $labels.instance }} is using more than 95% of its memory limit."
      description: "The server will slow down and may run out of memory. Add memory, store fewer series, or reduce head-bytes, query-max-samples or the cache sizes."
  - alert: StrandlineNoAlertmanager
    expr: >-
      max without (condition) (strandline_condition_active{condition="StrandlineNoAlertmanager"} == 1
      unless on (instance, node) (strandline_discovery_failing{scrape_job=""} == 1 or strandline_kubernetes_api_failing == 1))
    for: 10m
    labels: {severity: critical}
    annotations:
      summary: "Service discovery on {{ or $labels.node $labels.instance }} finds no Alertmanager for an entry of the alerting section."
      description: "Check that Alertmanager is running, and check the relabel_configs of the entry that the notifications in the web UI name."
  - alert: StrandlineNoLeader
    expr: >-
      strandline_cluster_groups_without_leader > 0
    for: 1m
    labels: {severity: critical}
    annotations:
      summary: "{{ or $labels.node $labels.instance }} sees {{ $value }} shards without a leader. These shards cannot accept writes."
      description: "A quorum of nodes must be running and able to reach each other. Run `strandline cluster status` to find unreachable nodes."
  - alert: StrandlineNodeUnhealthy
    expr: >-
      max by (member, cause) (strandline_cluster_node_unhealthy{cause!~"down|disk|link|isolated|discovery"} == 1
      unless on (instance, node) max by (instance, node) (strandline_cluster_peer_connected) == 0)
    for: 40s
    labels: {severity: warning}
    annotations:
      summary: "Node {{ $labels.member }} is unhealthy (cause: {{ $labels.cause }})."
      description: "Other nodes take over its work if they can. Run `strandline cluster status` for details, and see `strandline manual cluster` for the causes."
  - alert: StrandlineOIDCProviderFails
    expr: >-
      rate(strandline_oidc_request_failures_total[15m]) / rate(strandline_oidc_requests_total[15m]) > 0.5
    for: 10m
    labels: {severity: warning}
    annotations:
      summary: "Most requests from {{ or $labels.node $labels.instance }} to the OpenID Connect provider {{ $labels.issuer }} are failing (endpoint: {{ $labels.endpoint }})."
      description: "Users may be unable to sign in, and JWTs with a new key are rejected. The server log has the cause. Check the provider, the network, its CA certificate and the client secret."
  - alert: StrandlineObjectCleanupFails
    expr: >-
      strandline_object_store_gc_failing == 1
      unless on (instance, node) strandline_object_store_failing == 1
    labels: {severity: warning}
    annotations:
      summary: "Garbage collection in the object store failed on {{ or $labels.node $labels.instance }}."
      description: "Unused objects stay in the bucket until a daily run succeeds. The web UI and the server log show the error."
  - alert: StrandlineObjectTierFails
    expr: >-
      strandline_object_tier_failing == 1
      unless on (instance, node) (strandline_backup_recovery_point_age_seconds > 300 and strandline_object_store_failing == 1)
    for: 30m
    labels: {severity: warning}
    annotations:
      summary: "The object-store tier on {{ or $labels.node $labels.instance }} cannot move or find blocks."
      description: "The web UI and the server log show the error. Old blocks stay on the local disk, and queries that need a missing object fail."
  - alert: StrandlineObjectsReplaced
    expr: >-
      max without (condition) (strandline_condition_active{condition="StrandlineObjectsReplaced"} == 1)
    labels: {severity: warning}
    annotations:
      summary: "The object-store tier on {{ or $labels.node $labels.instance }} has replaced missing objects with those of another copy of the data directory."
      description: "The server log lists the objects, which include the writes and deletes of that copy. Unless this server was restored from a disk snapshot, stop the other copy. The alert resolves after the next restart."
  - alert: StrandlinePeerUnreachable
    expr: >-
      strandline_cluster_peer_connected == 0
      and on (instance, node, peer) label_replace(strandline_cluster_node_unhealthy{cause="link"}, "peer", "$1", "member", "(.+)")
    for: 40s
    labels: {severity: warning}
    annotations:
      summary: "{{ or $labels.node $labels.instance }} cannot connect to node {{ $labels.peer }}, although other nodes can."
      description: "Check the network and firewalls between the two nodes, and their certificates (cluster-tls-cert). Until then, requests are relayed through a third node."
  - alert: StrandlinePrimaryUnreachable
    expr: >-
      max without (condition, instance, node) (strandline_condition_active{condition="StrandlinePrimaryUnreachable"} == 1
      unless on (instance, node) strandline_cluster_node_unhealthy{cause="isolated"})
    for: 2m
    labels: {severity: critical}
    annotations:
      summary: "The standby cannot reach its primary, or another store has replaced it. If the primary is down or empty, your alerts cannot fire."
      description: "Run `strandline standby` on the standby to see the error. If the primary cannot be restarted soon with its data, run `strandline promote` there. See `strandline manual standby`."
  - alert: StrandlineQueriesFail
    expr: >-
      sum without (error) (rate(strandline_query_failures_total{error=~"internal|timeout|unavailable"}[5m]))
      > 0.05 * sum without (engine) (rate(strandline_queries_total[5m]))
      unless on (instance, node) (strandline_read_only == 1 or min_over_time(strandline_cluster_groups_without_leader[1m]) > 0
      or count by (instance, node) (strandline_cluster_node_unhealthy{cause=~"down|disk"}) > 1)
      unless on (instance, node) strandline_blocks_quarantined > 0
    for: 10m
    labels: {severity: warning}
    annotations:
      summary: "More than 5% of queries on {{ or $labels.node $labels.instance }} are failing."
      description: "The error label of strandline_query_failures_total shows the type of failure, and the server log shows the cause. Use `strandline query --trace` to analyze slow queries."
  - alert: StrandlineReadOnly
    expr: >-
      strandline_read_only == 1
    labels: {severity: critical}
    annotations:
      summary: "{{ or $labels.node $labels.instance }} is rejecting writes because its disk is almost full."
      description: "Free up space, enlarge the disk or shorten the retention period. Writes resume automatically."
  - alert: StrandlineRemoteWriteIncomplete
    expr: >-
      max without (condition, instance, node) (strandline_condition_active{condition="StrandlineRemoteWriteIncomplete"} == 1)
    labels: {severity: warning}
    annotations:
      summary: "A remote write destination lacks samples that will not be sent automatically."
      description: "The notifications in the web UI show the destination and the period. Run `strandline resend` if the samples still exist. The alert resolves after 24 hours at the latest."
  - alert: StrandlineRemoteWriteMixesMetrics
    expr: >-
      max without (condition, instance, node) (strandline_condition_active{condition="StrandlineRemoteWriteMixesMetrics"} == 1)
    for: 15m
    labels: {severity: warning}
    annotations:
      summary: "This server's own metrics are forwarded to another Strandline server, where they disturb the built-in alerts."
      description: "Change their job label with write_relabel_configs, or see `strandline manual standby`."
  - alert: StrandlineReplicaBehind
    expr: >-
      strandline_cluster_staleness_seconds > 60
      unless on (instance, node) (strandline_read_only == 1 or min_over_time(strandline_cluster_groups_without_leader[1m]) > 0
      or strandline_cluster_node_unhealthy{cause=~"link|inbound|outbound"})
    for: 5m
    labels: {severity: warning}
    annotations:
      summary: "Replication on {{ or $labels.node $labels.instance }} is lagging by {{ $value | humanizeDuration }}."
      description: "Its disk or network may be too slow, or it may be catching up after a restart. Do not stop another node until it has caught up."
  - alert: StrandlineReplicaIncomplete
    expr: >-
      strandline_cluster_replicas_incomplete > 0
      unless (strandline_cluster_shards_under_replicated > 0 and min without (peer) (strandline_cluster_peer_connected) == 1)
    for: 1h
    labels: {severity: warning}
    annotations:
      summary: "{{ $value }} replicas on {{ or $labels.node $labels.instance }} have been incomplete for more than an hour."
      description: "The server log of that node shows what they are waiting for. The cluster-fetch-rate setting may be too low for their size."
  - alert: StrandlineRetentionNotApplied
    expr: >-
      max without (condition, instance, node) (strandline_condition_active{condition="StrandlineRetentionNotApplied"} == 1
      unless on (job) (strandline_cluster_setting_differs{setting=~"retention.*"} == 1 or strandline_cluster_node_unhealthy{cause=~"down|isolated"}))
    for: 1h
    labels: {severity: warning}
    annotations:
      summary: "The configured retention has not been in effect for more than an hour, so the disks can fill up."
      description: "The notifications in the web UI show the cause. Start all nodes, and give them the same retention settings. See `strandline manual retention`."
  - alert: StrandlineRetentionReductionPending
    expr: >-
      max without (condition, instance, node) (strandline_condition_active{condition="StrandlineRetentionReductionPending"} == 1)
    labels: {severity: critical}
    annotations:
      summary: "The retention settings would delete or downsample a large share of the samples, and wait for a confirmation."
      description: "Either the settings have changed, or much data is overdue after downtime or a restore. To keep the data, increase retention, retention-bytes or the periods in retention-rules, and reload. If the deletion is intended, run `strandline retention confirm`. The disks can fill up until you do either. See `strandline manual retention`."
  - alert: StrandlineRuleEvaluationsMissed
    expr: >-
      sum without (rule_group) (rate(strandline_rule_group_iterations_missed_total[5m])) > 0
      unless on (instance, node) (strandline_read_only == 1 or min_over_time(strandline_cluster_groups_without_leader[1m]) > 0
      or count by (instance, node) (strandline_cluster_node_unhealthy{cause=~"down|disk"}) > 1)
    for: 10m
    labels: {severity: warning}
    annotations:
      summary: "{{ or $labels.node $labels.instance }} is skipping rule evaluations, so alerts are late and recorded series have gaps."
      description: "A group takes longer than its interval, or waits for the storage. The web UI shows the duration of each group under Alerts > Rules. Divide the group or increase its interval."
  - alert: StrandlineRuleResultsOutdated
    expr: >-
      max without (condition, instance, node) (strandline_condition_active{condition="StrandlineRuleResultsOutdated"} == 1)
    for: 15m
    labels: {severity: warning}
    annotations:
      summary: "Some recorded results can be wrong or missing, because they could not be repaired after late samples or missed evaluations."
      description: "Run the `strandline backfill` commands that the notifications in the web UI show. The alert resolves after 24 hours at the latest."
  - alert: StrandlineRulesFail
    expr: >-
      (sum without (rule_group) (rate(strandline_rule_evaluation_failures_total[5m])) > 0
      or rate(strandline_alert_subscription_evaluation_failures_total[5m]) > 0)
      unless on (instance, node) (strandline_read_only == 1 or min_over_time(strandline_cluster_groups_without_leader[1m]) > 0
      or count by (instance, node) (strandline_cluster_node_unhealthy{cause=~"down|disk"}) > 1)
    for: 10m
    labels: {severity: warning}
    annotations:
      summary: "Rule evaluations on {{ or $labels.node $labels.instance }} are failing, so some alerts may not fire."
      description: "See the error of each rule and alert subscription in the web UI under Alerts > Rules and Alerts > Subscriptions."
  - alert: StrandlineScrapesSkipped
    expr: >-
      max_over_time(strandline_scrape_skipped_targets[1m]) > 0
      unless on (instance, node) (strandline_read_only == 1 or min_over_time(strandline_cluster_groups_without_leader[1m]) > 0
      or count by (instance, node) (strandline_cluster_node_unhealthy{cause=~"down|disk"}) > 1)
    for: 5m
    labels: {severity: critical}
    annotations:
      summary: "{{ or $labels.node $labels.instance }} cannot scrape or store some targets (reason: {{ $labels.reason }}), so their alerts can neither fire nor resolve."
      description: "The Targets page of the web UI shows the error of each target. If the reason is memory, raise the memory limit or scrape-memory-bytes, or add nodes. See `strandline manual scraping`."
  - alert: StrandlineSenderRejected
    expr: >-
      max without (instance, node) (strandline_write_sender_rejected_seconds{outcome!~"partial|quota"})
    labels: {severity: critical}
    annotations:
      summary: "The writes of {{ or $labels.address \"several addresses\" }} with {{ with $labels.credential }}the credential {{ . }}{{ else }}no known credential{{ end }} are rejected ({{ $labels.outcome }}), so their samples are not stored."
      description: "Search the server log for the address to find the error and the sender's User-Agent. Correct the sender, or add its token again if it was missed in a rotation. See `strandline manual ingestion`."
  - alert: StrandlineSenderThrottled
    expr: >-
      max without (instance, node) (strandline_write_sender_rejected_seconds{outcome="quota"}
      and ignoring (address, outcome) (sum without (outcome) (rate(strandline_write_requests_total{outcome="quota"}[2m]))
      > 0.05 * sum without (outcome) (rate(strandline_write_requests_total[2m]))))
    for: 5m
    labels: {severity: warning}
    annotations:
      summary: "The writes of {{ or $labels.address \"several addresses\" }} with {{ with $labels.credential }}the credential {{ . }}{{ else }}no known credential{{ end }} keep exceeding a quota, so their samples are late."
      description: "The limit label of strandline_quota_refused_total shows which quota. Raise it or send less. Senders buffer the samples and retry for a limited time."
  - alert: StrandlineSeriesShared
    expr: >-
      max without (condition, instance, node) (strandline_condition_active{condition="StrandlineSeriesShared"} == 1)
    for: 10m
    labels: {severity: critical}
    annotations:
      summary: "Several senders write to the same series, so samples are lost, and sums and rates are wrong."
      description: "The notifications in the web UI show an example. Give each Prometheus or agent its own external labels, and each OpenTelemetry process its own service.instance.id. See `strandline manual ingestion`."
  - alert: StrandlineSettingsNotRead
    expr: >-
      strandline_config_last_reload_successful == 0
    for: 5m
    labels: {severity: warning}
    annotations:
      summary: "{{ or $labels.node $labels.instance }} failed to reload its configuration and is using the previous one."
      description: "Run `strandline check config FILE` to find the error, fix it, and reload again."
  - alert: StrandlineStandbyDiffers
    expr: >-
      max without (condition, instance, node) (strandline_condition_active{condition="StrandlineStandbyDiffers"} == 1)
    for: 15m
    labels: {severity: warning}
    annotations:
      summary: "The two sides of the standby pair have different settings, or one side lacks a deletion or another change."
      description: "Run `strandline standby` on both sides to see the differences and the remedies. List intended differences in `standby-allowed-differences`. See `strandline manual standby`."
  - alert: StrandlineStandbyIncomplete
    expr: >-
      max without (condition, instance, node) (strandline_condition_active{condition="StrandlineStandbyIncomplete"} == 1)
    for: 5m
    labels: {severity: warning}
    annotations:
      summary: "One side of the standby pair lacks samples that it has rejected or lost."
      description: "Run `strandline standby` to see the period. Correct the cause, and run `strandline resend standby-peer` on the side that has the samples. See `strandline manual standby`."
  - alert: StrandlineStandbyStopped
    expr: >-
      max without (condition, instance, node) (strandline_condition_active{condition="StrandlineStandbyStopped"} == 1)
    for: 5m
    labels: {severity: warning}
    annotations:
      summary: "The standby is not being synchronized, although the two sides are running."
      description: "Run `strandline standby` on both sides to see the cause and the remedy. See `strandline manual standby`."
  - alert: StrandlineStateMetricsUntrusted
    expr: >-
      max without (condition, instance, node) (strandline_condition_active{condition="StrandlineStateMetricsUntrusted"} == 1)
    for: 10m
    labels: {severity: warning}
    annotations:
      summary: "kube-state-metrics is not scraped, because it runs in a namespace that is not trusted."
      description: "The notifications in the web UI show the namespace. If you have installed it there, add the namespace to kubernetes-trusted-namespaces, or to kubernetes.stateMetricsNamespaces in the Helm chart. Otherwise, remove kube-state-metrics from kubernetes-scrape."
  - alert: StrandlineTierFull
    expr: >-
      max without (tier) (strandline_tier_full) == 1 unless strandline_read_only == 1
    for: 10m
    labels: {severity: warning}
    annotations:
      summary: "Compaction on {{ or $labels.node $labels.instance }} is paused because the disk of a tier is full."
      description: "Enlarge the disk or shorten the retention period. The tier label of strandline_tier_full shows which tier is full."
  - alert: StrandlineUploadsFail
    expr: >-
      strandline_object_store_failing == 1
      unless on (instance, node) (strandline_backup_recovery_point_age_seconds > 300 or strandline_object_tier_failing == 1)
    for: 15m
    labels: {severity: warning}
    annotations:
      summary: "Uploads from {{ or $labels.node $labels.instance }} to the object store are failing."
      description: "The server log shows the error. Run `strandline check config --test-object-store FILE` on that node to test its access."
  - alert: StrandlineWritesFail
    expr: >-
      sum without (credential, outcome) (rate(strandline_write_requests_total{outcome=~"unavailable|failed"}[5m]))
      > 0.05 * sum without (credential, outcome) (rate(strandline_write_requests_total{outcome=~"stored|partial|unavailable|failed"}[5m]))
      unless on (instance, node) (strandline_read_only == 1 or min_over_time(strandline_cluster_groups_without_leader[1m]) > 0
      or count by (instance, node) (strandline_cluster_node_unhealthy{cause=~"down|disk"}) > 1)
    for: 10m
    labels: {severity: critical}
    annotations:
      summary: "More than 5% of write requests to {{ or $labels.node $labels.instance }} are failing."
      description: "Check the server log for the cause. Senders buffer the samples and retry for a limited time."
