package condition

import "time"

// senderTemplate names a sender by the labels of strandline_write_sender_rejected_seconds.
const senderTemplate = `{{ or $labels.address "several addresses" }} with {{ with $labels.credential }}the credential {{ . }}{{ else }}no known credential{{ end }}`

// Conditions of writes and Kafka.
var (
	WritesFail = declare(Condition{
		name:     "StrandlineWritesFail",
		severity: critical,
		expr: `sum without (credential, outcome) (rate(strandline_write_requests_total{outcome=~"unavailable|failed"}[5m]))
			> 0.05 * sum without (credential, outcome) (rate(strandline_write_requests_total{outcome=~"stored|partial|unavailable|failed"}[5m]))
			unless on (instance, node) (strandline_read_only == 1 or min_over_time(strandline_cluster_groups_without_leader[1m]) > 0
			or count by (instance, node) (strandline_cluster_node_unhealthy{cause=~"down|disk"}) > 1)`,
		wait:    10 * time.Minute,
		summary: "More than 5% of write requests to {{ or $labels.node $labels.instance }} are failing.",
		remedy:  "Check the server log for the cause. Senders buffer the samples and retry for a limited time.",
	})

	SenderRejected = declare(Condition{
		name:     "StrandlineSenderRejected",
		severity: critical,
		expr:     `max without (instance, node) (strandline_write_sender_rejected_seconds{outcome!~"partial|quota"})`,
		summary:  "The writes of " + senderTemplate + " are rejected ({{ $labels.outcome }}), so their samples are not stored.",
		remedy:   "Search the server log for the address to find the error and the sender's User-Agent. Correct the sender, or add its token again if it was missed in a rotation. See `strandline manual ingestion`.",
	})

	SenderThrottled = declare(Condition{
		name:     "StrandlineSenderThrottled",
		severity: warning,
		expr: `max without (instance, node) (strandline_write_sender_rejected_seconds{outcome="quota"}
			and ignoring (address, outcome) (sum without (outcome) (rate(strandline_write_requests_total{outcome="quota"}[2m]))
			> 0.05 * sum without (outcome) (rate(strandline_write_requests_total[2m]))))`,
		wait:        5 * time.Minute,
		primaryOnly: true,
		summary:     "The writes of " + senderTemplate + " keep exceeding a quota, so their samples are late.",
		remedy:      "The limit label of strandline_quota_refused_total shows which quota. Raise it or send less. Senders buffer the samples and retry for a limited time.",
	})

	// It reads stored metrics, so that it is held while the servers are down.
	SenderSilent = declare(Condition{
		name:        "StrandlineSenderSilent",
		severity:    critical,
		group:       nodesGroup,
		expr:        `max without (instance, node) (strandline_sender_silent_targets)`,
		primaryOnly: true,
		summary:     `The sender {{ if eq $labels.sender "{}" }}without external labels{{ else }}{{ $labels.sender }}{{ end }}{{ with $labels.credential }} with the credential {{ . }}{{ end }} has stopped writing, so its targets ({{ $value }}) are not monitored.`,
		remedy:      "Check that the sender is running and can reach Strandline. If it was removed on purpose, dismiss it on the overview of the web UI. The alert resolves after 24 hours at the latest. See `strandline manual rules`.",
	})

	SamplesRefused = declare(Condition{
		name:        "StrandlineSamplesRefused",
		severity:    warning,
		group:       storedGroup,
		expr:        `sum without (reason) (rate(strandline_ingest_refused_series_total[10m])) > 0`,
		wait:        15 * time.Minute,
		primaryOnly: true,
		summary:     "{{ or $labels.node $labels.instance }} is rejecting samples, and senders will not retry them.",
		remedy:      "The reason label of strandline_ingest_refused_series_total shows why, the notifications in the web UI name the sender, and the server log lists affected series. See `strandline manual errors`.",
	})

	SeriesLimitNear = declare(Condition{
		name:     "StrandlineSeriesLimitNear",
		severity: warning,
		group:    storedGroup,
		expr:     `strandline_series_limit_used_ratio >= 0.8`,
		wait:     10 * time.Minute,
		summary:  "{{ or $labels.node $labels.instance }} is at {{ $value | humanizePercentage }} of its {{ $labels.setting }} limit{{ with $labels.of }} for {{ . }}{{ end }}.",
		remedy:   "New series are rejected once the limit is reached. Look for high-cardinality labels in the web UI under Metrics > Cardinality, or raise the limit.",
	})

	KafkaUnreachable = declare(Condition{
		name:        "StrandlineKafkaUnreachable",
		severity:    warning,
		expr:        `strandline_kafka_up == 0`,
		wait:        5 * time.Minute,
		primaryOnly: true,
		summary:     "{{ or $labels.node $labels.instance }} cannot read the offsets of its Kafka topics.",
		remedy:      "The web UI and the server log show the error. Check the brokers, the credentials, and that every topic in kafka-topics exists.",
	})

	KafkaLag = declare(Condition{
		name:     "StrandlineKafkaLag",
		severity: warning,
		group:    storedGroup,
		expr: `max without (instance, node) (strandline_kafka_lag_seconds) > 60
			unless on (job) (strandline_kafka_up == 0 or strandline_read_only == 1)`,
		wait:        5 * time.Minute,
		primaryOnly: true,
		summary:     "Records in the Kafka topic {{ $labels.topic }} have been waiting for {{ $value | humanizeDuration }}.",
		remedy:      "The Cluster page of the web UI shows why a node has paused. Records are lost if the lag exceeds the retention of the topic. See `strandline manual ingestion`.",
	})

	KafkaRecordsSkipped = declare(Condition{
		name:        "StrandlineKafkaRecordsSkipped",
		severity:    warning,
		group:       storedGroup,
		expr:        `rate(strandline_kafka_skipped_records_total[10m]) > 0`,
		primaryOnly: true,
		summary:     "{{ or $labels.node $labels.instance }} has skipped {{ $labels.reason }} records of the Kafka topic {{ $labels.topic }}.",
		remedy:      "The web UI and the server log show an offset and the error. For invalid records, check the format in kafka-topics. For deleted records, increase the retention of the topic.",
	})

	KafkaSamplesMissing = declare(Condition{
		name:        "StrandlineKafkaSamplesMissing",
		severity:    warning,
		wait:        5 * time.Minute,
		scope:       perCluster,
		primaryOnly: true,
		summary:     "Samples from Kafka may be missing, because another installation uses the same consumer group or a topic was created again.",
		remedy:      "The notifications in the web UI show the cause. Give each installation its own kafka-group. See `strandline manual ingestion`.",
	})

	SeriesShared = declare(Condition{
		name:        "StrandlineSeriesShared",
		severity:    critical,
		wait:        10 * time.Minute,
		scope:       perCluster,
		primaryOnly: true,
		summary:     "Several senders write to the same series, so samples are lost, and sums and rates are wrong.",
		remedy:      "The notifications in the web UI show an example. Give each Prometheus or agent its own external labels, and each OpenTelemetry process its own service.instance.id. See `strandline manual ingestion`.",
	})
)
