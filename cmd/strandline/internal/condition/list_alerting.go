package condition

import "time"

// Conditions of rules and the delivery of alerts.
var (
	RulesFail = Declare(Spec{
		Name:     "StrandlineRulesFail",
		Severity: Warning,
		Expr: `(sum without (rule_group) (rate(strandline_rule_evaluation_failures_total[5m])) > 0
			or rate(strandline_alert_subscription_evaluation_failures_total[5m]) > 0)
			unless on (instance, node) (strandline_read_only == 1 or min_over_time(strandline_cluster_groups_without_leader[1m]) > 0
			or count by (instance, node) (strandline_cluster_node_unhealthy{cause=~"down|disk"}) > 1)`,
		Wait:    10 * time.Minute,
		Summary: "Rule evaluations on {{ or $labels.node $labels.instance }} are failing, so some alerts may not fire.",
		Remedy:  "See the error of each rule and alert subscription in the web UI under Alerts > Rules and Alerts > Subscriptions.",
	})

	RuleEvaluationsMissed = Declare(Spec{
		Name:     "StrandlineRuleEvaluationsMissed",
		Severity: Warning,
		Expr: `sum without (rule_group) (rate(strandline_rule_group_iterations_missed_total[5m])) > 0
			unless on (instance, node) (strandline_read_only == 1 or min_over_time(strandline_cluster_groups_without_leader[1m]) > 0
			or count by (instance, node) (strandline_cluster_node_unhealthy{cause=~"down|disk"}) > 1)`,
		Wait:    10 * time.Minute,
		Summary: "{{ or $labels.node $labels.instance }} is skipping rule evaluations, so alerts are late and recorded series have gaps.",
		Remedy:  "A group takes longer than its interval, or waits for the storage. The web UI shows the duration of each group under Alerts > Rules. Divide the group or increase its interval.",
	})

	// A cluster assigns a group to the nodes that can evaluate it, if there are any.
	RulesSuspended = Declare(Spec{
		Name:        "StrandlineRulesSuspended",
		Severity:    Warning,
		Group:       StoredGroup,
		Expr:        `min without (instance, node) (strandline_rules_suspended) > 0`,
		Wait:        time.Minute,
		PrimaryOnly: true,
		Summary:     "{{ $value }} stored rule groups, SLOs or alert subscriptions are not evaluated, so their alerts cannot fire.",
		Remedy:      "Their team was removed or renamed, or they are invalid with the current settings. See the notifications in the web UI, and Alerts > Rules.",
	})

	AlertsNotSent = Declare(Spec{
		Name:     "StrandlineAlertsNotSent",
		Severity: Critical,
		Expr: `(rate(strandline_alertmanager_errors_total[5m]) > 0 or rate(strandline_alertmanager_dropped_total[5m]) > 0)
			unless on (job) strandline_cluster_node_unhealthy{cause="alertmanager"}`,
		Wait:    10 * time.Minute,
		Summary: "{{ or $labels.node $labels.instance }} is failing to send alerts to {{ $labels.alertmanager }}.",
		Remedy:  "Check the URL in the alertmanagers setting, and that Alertmanager is running. The server log shows the error.",
	})

	WebhookBehind = Declare(Spec{
		Name:     "StrandlineWebhookBehind",
		Severity: Warning,
		Group:    StoredGroup,
		Expr: `max without (instance, node) (strandline_webhook_lag_seconds > 60
			or rate(strandline_rule_webhook_messages_dropped_total[10m]) > 0
			or rate(strandline_alert_subscription_messages_dropped_total[10m]) > 0)`,
		Wait:        5 * time.Minute,
		PrimaryOnly: true,
		Summary:     "A webhook is failing or too slow, so its notifications are late or lost.",
		Remedy:      "The web UI shows the queued messages and the error under Alerts > Rules, and the server log shows the receiver. Messages are retried for 24 hours. See `strandline manual webhooks`.",
	})

	// This reaches the Alertmanagers of the other entries, and a Prometheus that scrapes the server.
	NoAlertmanager = Declare(Spec{
		Name:     "StrandlineNoAlertmanager",
		Severity: Critical,
		Wait:     10 * time.Minute,
		Unless:   `on (instance, node) (strandline_discovery_failing{scrape_job=""} == 1 or strandline_kubernetes_api_failing == 1)`,
		Summary:  "Service discovery on {{ or $labels.node $labels.instance }} finds no Alertmanager for an entry of the alerting section.",
		Remedy:   "Check that Alertmanager is running, and check the relabel_configs of the entry that the notifications in the web UI name.",
	})

	RuleResultsOutdated = Declare(Spec{
		Name:        "StrandlineRuleResultsOutdated",
		Severity:    Warning,
		Wait:        15 * time.Minute,
		Scope:       PerCluster,
		PrimaryOnly: true,
		Summary:     "Some recorded results can be wrong or missing, because they could not be repaired after late samples or missed evaluations.",
		Remedy:      "Run the `strandline backfill` commands that the notifications in the web UI show. The alert resolves after 24 hours at the latest.",
	})

	NobodyNotified = Declare(Spec{
		Name:     "StrandlineNobodyNotified",
		Severity: Notice,
		Summary:  "The built-in alerts reach nobody, because they have no destination or self-scraping is disabled.",
		Remedy:   "Set alertmanagers or alert-webhook, and keep self-scraping enabled. If another system monitors this server, set self-alerts to false.",
	})
)
