package condition

import "time"

// Conditions of the process, its configuration and its access control.
var (
	MetricsMissing = declare(Condition{
		name:     "StrandlineMetricsMissing",
		severity: critical,
		group:    storedGroup,
		expr: `absent(up{job="strandline"})
			or (present_over_time(up{job="strandline"}[1d]) unless on (node) up{job="strandline"})
			and on (node) label_replace(max by (peer) (strandline_cluster_peer_connected
			and on (instance, node) up{job="strandline"} == 1) == 1, "node", "$1", "peer", "(.+)")
			unless on (node) label_replace(max by (member) (strandline_cluster_node_unhealthy), "node", "$1", "member", "(.+)")`,
		wait:        2 * time.Minute,
		primaryOnly: true,
		summary:     "Metrics from {{ or $labels.node \"the server\" }} are missing, so its dashboards and some alerts do not work.",
		remedy:      "Check the server log, then the self-scrape-interval setting or the strandline scrape job in Prometheus.",
	})

	MemoryShort = declare(Condition{
		name:     "StrandlineMemoryShort",
		severity: warning,
		expr:     `process_resident_memory_bytes{job="strandline"} > 0.95 * go_gc_gomemlimit_bytes{job="strandline"}`,
		wait:     15 * time.Minute,
		summary:  "{{ or $labels.node $labels.instance }} is using more than 95% of its memory limit.",
		remedy:   "The server will slow down and may run out of memory. Add memory, store fewer series, or reduce head-bytes, query-max-samples or the cache sizes.",
	})

	QueriesFail = declare(Condition{
		name:     "StrandlineQueriesFail",
		severity: warning,
		expr: `sum without (error) (rate(strandline_query_failures_total{error=~"internal|timeout|unavailable"}[5m]))
			> 0.05 * sum without (engine) (rate(strandline_queries_total[5m]))
			unless on (instance, node) (strandline_read_only == 1 or min_over_time(strandline_cluster_groups_without_leader[1m]) > 0
			or count by (instance, node) (strandline_cluster_node_unhealthy{cause=~"down|disk"}) > 1)
			unless on (instance, node) strandline_blocks_quarantined > 0`,
		wait:    10 * time.Minute,
		summary: "More than 5% of queries on {{ or $labels.node $labels.instance }} are failing.",
		remedy:  "The error label of strandline_query_failures_total shows the type of failure, and the server log shows the cause. Use `strandline query --trace` to analyze slow queries.",
	})

	SettingsNotRead = declare(Condition{
		name:     "StrandlineSettingsNotRead",
		severity: warning,
		expr:     `strandline_config_last_reload_successful == 0`,
		wait:     5 * time.Minute,
		summary:  "{{ or $labels.node $labels.instance }} failed to reload its configuration and is using the previous one.",
		remedy:   "Run `strandline check config FILE` to find the error, fix it, and reload again.",
	})

	CertificateEnds = declare(Condition{
		name:     "StrandlineCertificateEnds",
		severity: warning,
		expr:     `strandline_certificate_expiry_timestamp_seconds - time() < 14 * 86400`,
		summary:  "Certificate {{ $labels.file }} on {{ or $labels.node $labels.instance }} expires in {{ $value | humanizeDuration }}.",
		remedy:   "Replace the file. The server reloads certificates and CAs automatically. To change a CA, see `strandline manual security`.",
	})

	TokenExpires = declare(Condition{
		name:     "StrandlineTokenExpires",
		severity: warning,
		group:    storedGroup,
		expr:     `min without (instance, node) (strandline_token_expiry_timestamp_seconds) < time() + 14 * 86400`,
		scope:    perPair,
		summary:  "Token {{ $labels.name }} is valid only until {{ $value | humanizeTimestamp }}.",
		remedy:   "Give its clients a new token, and then remove it from the configuration. Writers drop the samples that are rejected after it expires.",
	})

	OIDCProviderFails = declare(Condition{
		name:     "StrandlineOIDCProviderFails",
		severity: warning,
		expr:     `rate(strandline_oidc_request_failures_total[15m]) / rate(strandline_oidc_requests_total[15m]) > 0.5`,
		wait:     10 * time.Minute,
		summary:  "Most requests from {{ or $labels.node $labels.instance }} to the OpenID Connect provider {{ $labels.issuer }} are failing (endpoint: {{ $labels.endpoint }}).",
		remedy:   "Users may be unable to sign in, and JWTs with a new key are rejected. The server log has the cause. Check the provider, the network, its CA certificate and the client secret.",
	})

	TeamScopesAmbiguous = declare(Condition{
		name:     "StrandlineTeamScopesAmbiguous",
		severity: notice,
		summary:  "Teams share a selector, or the editors of one team have different scopes.",
		remedy:   "If that is not intended, define the teams in the teams setting. See `strandline manual teams`.",
	})

	SettingIgnored = declare(Condition{
		name:     "StrandlineSettingIgnored",
		severity: notice,
		summary:  "A part of the Prometheus configuration file is ignored.",
		remedy:   "Remove that part, or enable the setting that the notification names.",
	})

	Isolated = declare(Condition{
		name:     "StrandlineIsolated",
		severity: notice,
		summary:  "The server is isolated, so it does not collect samples, evaluate rules or send alerts.",
		remedy:   "To use it in production, restart it without the isolated setting.",
	})
)
