package condition

import "time"

// senderTemplate names a sender by the labels of strandline_write_sender_rejected_seconds.
const senderTemplate = `{{ or $labels.address "several addresses" }} with {{ with $labels.credential }}the credential {{ . }}{{ else }}no known credential{{ end }}`

// Conditions of writes and Kafka.
var (
	WritesFail = Declare(Spec{
		Name:     "StrandlineWritesFail",
		Severity: Critical,
		Expr: `sum without (credential, outcome) (rate(strandline_write_requests_total{outcome=~"unavailable|failed"}[5m]))
			> 0.05 * sum without (credential, outcome) (rate(strandline_write_requests_total{outcome=~"stored|partial|unavailable|failed"}[5m]))
			unless on (instance, node) (strandline_read_only == 1 or min_over_time(strandline_cluster_groups_without_leader[1m]) > 0
			or count by (instance, node) (strandline_cluster_node_unhealthy{cause=~"down|disk"}) > 1)`,
		Wait:    10 * time.Minute,
		Summary: "More than 5% of write requests to {{ or $labels.node $labels.instance }} are failing.",
		Remedy:  "Check the server log for the cause. Senders buffer the samples and retry for a limited time.",
	})

	SenderRejected = Declare(Spec{
		Name:     "StrandlineSenderRejected",
		Severity: Critical,
		Expr:     `max without (instance, node) (strandline_write_sender_rejected_seconds{outcome!~"partial|quota"})`,
		Summary:  "The writes of " + senderTemplate + " are rejected ({{ $labels.outcome }}), so their samples are not stored.",
		Remedy:   "Search the server log for the address to find the error and the sender's User-Agent. Correct the sender, or add its token again if it was missed in a rotation. See `strandline manual ingestion`.",
	})

	SenderThrottled = Declare(Spec{
		Name:     "StrandlineSenderThrottled",
		Severity: Warning,
		Expr: `max without (instance, node) (strandline_write_sender_rejected_seconds{outcome="quota"}
			and ignoring (address, outcome) (sum without (outcome) (rate(strandline_write_requests_total{outcome="quota"}[2m]))
			> 0.05 * sum without (outcome) (rate(strandline_write_requests_total[2m]))))`,
		Wait:        5 * time.Minute,
		PrimaryOnly: true,
		Summary:     "The writes of " + senderTemplate + " keep exceeding a quota, so their samples are late.",
		Remedy:      "The limit label of strandline_quota_refused_total shows which quota. Raise it or send less. Senders buffer the samples and retry for a limited time.",
	})

	// It reads stored metrics, so that it is held while the servers are down.
	SenderSilent = Declare(Spec{
		Name:        "StrandlineSenderSilent",
		Severity:    Critical,
		Group:       NodesGroup,
		Expr:        `max without (instance, node) (strandline_sender_silent_targets)`,
		PrimaryOnly: true,
		Summary:     `The sender {{ if eq $labels.sender "{}" }}without external labels{{ else }}{{ $labels.sender }}{{ end }}{{ with $labels.credential }} with the credential {{ . }}{{ end }} has stopped writing, so its targets ({{ $value }}) are not monitored.`,
		Remedy:      "Check that the sender is running and can reach Strandline. If it was removed on purpose, dismiss it on the overview of the web UI. The alert resolves after 24 hours at the latest. See `strandline manual rules`.",
	})

	SamplesRefused = Declare(Spec{
		Name:        "StrandlineSamplesRefused",
		Severity:    Warning,
		Group:       StoredGroup,
		Expr:        `sum without (reason) (rate(strandline_ingest_refused_series_total[10m])) > 0`,
		Wait:        15 * time.Minute,
		PrimaryOnly: true,
		Summary:     "{{ or $labels.node $labels.instance }} is rejecting samples, and senders will not retry them.",
		Remedy:      "The reason label of strandline_ingest_refused_series_total shows why, the notifications in the web UI name the sender, and the server log lists affected series. See `strandline manual errors`.",
	})

	SeriesLimitNear = Declare(Spec{
		Name:     "StrandlineSeriesLimitNear",
		Severity: Warning,
		Group:    StoredGroup,
		Expr:     `strandline_series_limit_used_ratio >= 0.8`,
		Wait:     10 * time.Minute,
		Summary:  "{{ or $labels.node $labels.instance }} is at {{ $value | humanizePercentage }} of its {{ $labels.setting }} limit{{ with $labels.of }} for {{ . }}{{ end }}.",
		Remedy:   "New series are rejected once the limit is reached. Look for high-cardinality labels in the web UI under Metrics > Cardinality, or raise the limit.",
	})

	KafkaUnreachable = Declare(Spec{
		Name:        "StrandlineKafkaUnreachable",
		Severity:    Warning,
		Expr:        `strandline_kafka_up == 0`,
		Wait:        5 * time.Minute,
		PrimaryOnly: true,
		Summary:     "{{ or $labels.node $labels.instance }} cannot read the offsets of its Kafka topics.",
		Remedy:      "The web UI and the server log show the error. Check the brokers, the credentials, and that every topic in kafka-topics exists.",
	})

	KafkaLag = Declare(Spec{
		Name:     "StrandlineKafkaLag",
		Severity: Warning,
		Group:    StoredGroup,
		Expr: `max without (instance, node) (strandline_kafka_lag_seconds) > 60
			unless on (job) (strandline_kafka_up == 0 or strandline_read_only == 1)`,
		Wait:        5 * time.Minute,
		PrimaryOnly: true,
		Summary:     "Records in the Kafka topic {{ $labels.topic }} have been waiting for {{ $value | humanizeDuration }}.",
		Remedy:      "The Cluster page of the web UI shows why a node has paused. Records are lost if the lag exceeds the retention of the topic. See `strandline manual ingestion`.",
	})

	KafkaRecordsSkipped = Declare(Spec{
		Name:        "StrandlineKafkaRecordsSkipped",
		Severity:    Warning,
		Group:       StoredGroup,
		Expr:        `rate(strandline_kafka_skipped_records_total[10m]) > 0`,
		PrimaryOnly: true,
		Summary:     "{{ or $labels.node $labels.instance }} has skipped {{ $labels.reason }} records of the Kafka topic {{ $labels.topic }}.",
		Remedy:      "The web UI and the server log show an offset and the error. For invalid records, check the format in kafka-topics. For deleted records, increase the retention of the topic.",
	})

	KafkaSamplesMissing = Declare(Spec{
		Name:        "StrandlineKafkaSamplesMissing",
		Severity:    Warning,
		Wait:        5 * time.Minute,
		Scope:       PerCluster,
		PrimaryOnly: true,
		Summary:     "Samples from Kafka may be missing, because another installation uses the same consumer group or a topic was created again.",
		Remedy:      "The notifications in the web UI show the cause. Give each installation its own kafka-group. See `strandline manual ingestion`.",
	})

	SeriesShared = Declare(Spec{
		Name:        "StrandlineSeriesShared",
		Severity:    Critical,
		Wait:        10 * time.Minute,
		Scope:       PerCluster,
		PrimaryOnly: true,
		Summary:     "Several senders write to the same series, so samples are lost, and sums and rates are wrong.",
		Remedy:      "The notifications in the web UI show an example. Give each Prometheus or agent its own external labels, and each OpenTelemetry process its own service.instance.id. See `strandline manual ingestion`.",
	})
)
