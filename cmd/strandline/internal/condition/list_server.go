package condition

import "time"

// Conditions of the process, its configuration and its access control.
var (
	MetricsMissing = Declare(Spec{
		Name:     "StrandlineMetricsMissing",
		Severity: Critical,
		Group:    StoredGroup,
		Expr: `absent(up{job="strandline"})
			or (present_over_time(up{job="strandline"}[1d]) unless on (node) up{job="strandline"})
			and on (node) label_replace(max by (peer) (strandline_cluster_peer_connected
			and on (instance, node) up{job="strandline"} == 1) == 1, "node", "$1", "peer", "(.+)")
			unless on (node) label_replace(max by (member) (strandline_cluster_node_unhealthy), "node", "$1", "member", "(.+)")`,
		Wait:        2 * time.Minute,
		PrimaryOnly: true,
		Summary:     "Metrics from {{ or $labels.node \"the server\" }} are missing, so its dashboards and some alerts do not work.",
		Remedy:      "Check the server log, then the self-scrape-interval setting or the strandline scrape job in Prometheus.",
	})

	MemoryShort = Declare(Spec{
		Name:     "StrandlineMemoryShort",
		Severity: Warning,
		Expr:     `process_resident_memory_bytes{job="strandline"} > 0.95 * go_gc_gomemlimit_bytes{job="strandline"}`,
		Wait:     15 * time.Minute,
		Summary:  "{{ or $labels.node $labels.instance }} is using more than 95% of its memory limit.",
		Remedy:   "The server will slow down and may run out of memory. Add memory, store fewer series, or reduce head-bytes, query-max-samples or the cache sizes.",
	})

	QueriesFail = Declare(Spec{
		Name:     "StrandlineQueriesFail",
		Severity: Warning,
		Expr: `sum without (error) (rate(strandline_query_failures_total{error=~"internal|timeout|unavailable"}[5m]))
			> 0.05 * sum without (engine) (rate(strandline_queries_total[5m]))
			unless on (instance, node) (strandline_read_only == 1 or min_over_time(strandline_cluster_groups_without_leader[1m]) > 0
			or count by (instance, node) (strandline_cluster_node_unhealthy{cause=~"down|disk"}) > 1)
			unless on (instance, node) strandline_blocks_quarantined > 0`,
		Wait:    10 * time.Minute,
		Summary: "More than 5% of queries on {{ or $labels.node $labels.instance }} are failing.",
		Remedy:  "The error label of strandline_query_failures_total shows the type of failure, and the server log shows the cause. Use `strandline query --trace` to analyze slow queries.",
	})

	SettingsNotRead = Declare(Spec{
		Name:     "StrandlineSettingsNotRead",
		Severity: Warning,
		Expr:     `strandline_config_last_reload_successful == 0`,
		Wait:     5 * time.Minute,
		Summary:  "{{ or $labels.node $labels.instance }} failed to reload its configuration and is using the previous one.",
		Remedy:   "Run `strandline check config FILE` to find the error, fix it, and reload again.",
	})

	CertificateEnds = Declare(Spec{
		Name:     "StrandlineCertificateEnds",
		Severity: Warning,
		Expr:     `strandline_certificate_expiry_timestamp_seconds - time() < 14 * 86400`,
		Summary:  "Certificate {{ $labels.file }} on {{ or $labels.node $labels.instance }} expires in {{ $value | humanizeDuration }}.",
		Remedy:   "Replace the file. The server reloads certificates and CAs automatically. To change a CA, see `strandline manual security`.",
	})

	TokenExpires = Declare(Spec{
		Name:     "StrandlineTokenExpires",
		Severity: Warning,
		Group:    StoredGroup,
		Expr:     `min without (instance, node) (strandline_token_expiry_timestamp_seconds) < time() + 14 * 86400`,
		Scope:    PerPair,
		Summary:  "Token {{ $labels.name }} is valid only until {{ $value | humanizeTimestamp }}.",
		Remedy:   "Give its clients a new token, and then remove it from the configuration. Writers drop the samples that are rejected after it expires.",
	})

	OIDCProviderFails = Declare(Spec{
		Name:     "StrandlineOIDCProviderFails",
		Severity: Warning,
		Expr:     `rate(strandline_oidc_request_failures_total[15m]) / rate(strandline_oidc_requests_total[15m]) > 0.5`,
		Wait:     10 * time.Minute,
		Summary:  "Most requests from {{ or $labels.node $labels.instance }} to the OpenID Connect provider {{ $labels.issuer }} are failing (endpoint: {{ $labels.endpoint }}).",
		Remedy:   "Users may be unable to sign in, and JWTs with a new key are rejected. The server log has the cause. Check the provider, the network, its CA certificate and the client secret.",
	})

	TeamScopesAmbiguous = Declare(Spec{
		Name:     "StrandlineTeamScopesAmbiguous",
		Severity: Notice,
		Summary:  "Teams share a selector, or the editors of one team have different scopes.",
		Remedy:   "If that is not intended, define the teams in the teams setting. See `strandline manual teams`.",
	})

	SettingIgnored = Declare(Spec{
		Name:     "StrandlineSettingIgnored",
		Severity: Notice,
		Summary:  "A part of the Prometheus configuration file is ignored.",
		Remedy:   "Remove that part, or enable the setting that the notification names.",
	})

	Isolated = Declare(Spec{
		Name:     "StrandlineIsolated",
		Severity: Notice,
		Summary:  "The server is isolated, so it does not collect samples, evaluate rules or send alerts.",
		Remedy:   "To use it in production, restart it without the isolated setting.",
	})
)
