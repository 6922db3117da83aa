package condition

import "time"

// Conditions of rules and the delivery of alerts.
var (
	RulesFail = declare(Condition{
		name:     "StrandlineRulesFail",
		severity: warning,
		expr: `(sum without (rule_group) (rate(strandline_rule_evaluation_failures_total[5m])) > 0
			or rate(strandline_alert_subscription_evaluation_failures_total[5m]) > 0)
			unless on (instance, node) (strandline_read_only == 1 or min_over_time(strandline_cluster_groups_without_leader[1m]) > 0
			or count by (instance, node) (strandline_cluster_node_unhealthy{cause=~"down|disk"}) > 1)`,
		wait:    10 * time.Minute,
		summary: "Rule evaluations on {{ or $labels.node $labels.instance }} are failing, so some alerts may not fire.",
		remedy:  "See the error of each rule and alert subscription in the web UI under Alerts > Rules, or at /api/v1/rules and /api/v1/alerts/subscribe.",
	})

	RuleEvaluationsMissed = declare(Condition{
		name:     "StrandlineRuleEvaluationsMissed",
		severity: warning,
		expr: `sum without (rule_group) (rate(strandline_rule_group_iterations_missed_total[5m])) > 0
			unless on (instance, node) (strandline_read_only == 1 or min_over_time(strandline_cluster_groups_without_leader[1m]) > 0
			or count by (instance, node) (strandline_cluster_node_unhealthy{cause=~"down|disk"}) > 1)`,
		wait:    10 * time.Minute,
		summary: "{{ or $labels.node $labels.instance }} is skipping rule evaluations, so alerts are late and recorded series have gaps.",
		remedy:  "A group takes longer than its interval, or waits for the storage. The web UI shows the duration of each group under Alerts > Rules. Divide the group or increase its interval.",
	})

	// A cluster assigns a group to the nodes that can evaluate it, if there are any.
	RulesSuspended = declare(Condition{
		name:        "StrandlineRulesSuspended",
		severity:    warning,
		group:       storedGroup,
		expr:        `min without (instance, node) (strandline_rules_suspended) > 0`,
		wait:        time.Minute,
		primaryOnly: true,
		summary:     "{{ $value }} stored rule groups, SLOs or alert subscriptions are not evaluated, so their alerts cannot fire.",
		remedy:      "Their team was removed or renamed, or they are invalid with the current settings. See the notifications in the web UI, and Alerts > Rules.",
	})

	AlertsNotSent = declare(Condition{
		name:     "StrandlineAlertsNotSent",
		severity: critical,
		expr: `(rate(strandline_alertmanager_errors_total[5m]) > 0 or rate(strandline_alertmanager_dropped_total[5m]) > 0)
			unless on (job) strandline_cluster_node_unhealthy{cause="alertmanager"}`,
		wait:    10 * time.Minute,
		summary: "{{ or $labels.node $labels.instance }} is failing to send alerts to {{ $labels.alertmanager }}.",
		remedy:  "Check the URL in the alertmanagers setting, and that Alertmanager is running. The server log shows the error.",
	})

	WebhookBehind = declare(Condition{
		name:     "StrandlineWebhookBehind",
		severity: warning,
		group:    storedGroup,
		expr: `max without (instance, node) (strandline_webhook_lag_seconds > 60
			or rate(strandline_rule_webhook_messages_dropped_total[10m]) > 0
			or rate(strandline_alert_subscription_messages_dropped_total[10m]) > 0)`,
		wait:        5 * time.Minute,
		primaryOnly: true,
		summary:     "A webhook is failing or too slow, so its notifications are late or lost.",
		remedy:      "The web UI shows the queued messages and the error under Alerts > Rules, and the server log shows the receiver. Messages are retried for 24 hours. See `strandline manual webhooks`.",
	})

	// This reaches the Alertmanagers of the other entries, and a Prometheus that scrapes the server.
	NoAlertmanager = declare(Condition{
		name:     "StrandlineNoAlertmanager",
		severity: critical,
		wait:     10 * time.Minute,
		unless:   `on (instance, node) (strandline_discovery_failing{scrape_job=""} == 1 or strandline_kubernetes_api_failing == 1)`,
		summary:  "Service discovery on {{ or $labels.node $labels.instance }} finds no Alertmanager for an entry of the alerting section.",
		remedy:   "Check that Alertmanager is running, and check the relabel_configs of the entry that the notifications in the web UI name.",
	})

	RuleResultsOutdated = declare(Condition{
		name:        "StrandlineRuleResultsOutdated",
		severity:    warning,
		wait:        15 * time.Minute,
		scope:       perCluster,
		primaryOnly: true,
		summary:     "Some recorded results can be wrong or missing, because they could not be repaired after late samples or missed evaluations.",
		remedy:      "Run the `strandline backfill` commands that the notifications in the web UI show. The alert resolves after 24 hours at the latest.",
	})

	NobodyNotified = declare(Condition{
		name:     "StrandlineNobodyNotified",
		severity: notice,
		summary:  "The built-in alerts reach nobody, because they have no destination or self-scraping is disabled.",
		remedy:   "Set alertmanagers or alert-webhook, and keep self-scraping enabled. If another system monitors this server, set self-alerts to false.",
	})
)
