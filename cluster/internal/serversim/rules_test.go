package serversim

import (
	"fmt"
	"strings"
	"time"
)

const (
	// groupCount is the number of rule groups between which the scraped targets are divided.
	groupCount = 4
	// rateRange is the range of the range selectors in the users' rules.
	rateRange = 2 * time.Minute

	// These are the defaults of query-lookback-delta and alert-grace-period.
	lookback    = 5 * time.Minute
	gracePeriod = 10 * time.Minute
)

// userRules returns the rule file. The thresholds for scraped targets are far from the true values, so the results do not
// depend on the offset of the scrapes.
func userRules() string {
	var file strings.Builder
	file.WriteString("groups:\n")
	for group := range groupCount {
		fmt.Fprintf(&file, `
- name: services-%d
  rules:
  - {alert: Saturated, expr: 'saturated{group="%[1]d"} == 1', for: 1m}
  - {alert: TargetDown, expr: 'up{group="%[1]d"} == 0', for: 1m}
  - {alert: NoTraffic, expr: 'rate(requests_total{group="%[1]d"}[2m]) == 0'}
  - {record: "errors:rate2m", expr: 'rate(errors_total{group="%[1]d"}[2m])'}
  - {alert: Errors, expr: 'errors:rate2m{group="%[1]d"} > 0', for: 30s}
`, group)
	}

	fmt.Fprintf(&file, `
- name: fleet
  rules:
  - {alert: TargetsMissing, expr: 'count(up{job="services"}) < %d', for: 30s}
  - {alert: Deployed, expr: 'count(count by (group) (up{job="services"})) > 0'}
  - {record: "services:available", expr: 'max(up{job="services"}) or vector(0)'}
  - {record: "services:active", expr: 'count(rate(requests_total{job="services"}[2m])) or vector(0)'}
- name: queues
  rules:
  - {record: "messages:sum", expr: 'sum(messages_total)'}
  - {alert: QueueFull, expr: 'queue_full == 1', for: 1m}
  - {alert: QueueDrops, expr: 'rate(queue_drops_total[2m]) > 0'}
- name: hosts
  rules:
  - {alert: HostOverloaded, expr: 'host_overloaded == 1', for: 1m}
  - {alert: HostErrors, expr: 'rate(host_errors_total[2m]) > 0.25', for: 30s}
  - {alert: HostsDraining, expr: 'max(host_draining) == 1'}
  - {alert: ClusterRejects, expr: 'sum by (cluster) (rate(host_rejections_total[2m])) > 0'}
  - {record: "cluster:timeouts:rate2m", expr: 'sum by (cluster) (rate(host_timeouts_total[2m]))'}
- name: clusters
  rules:
  - {alert: ClusterTimeouts, expr: 'cluster:timeouts:rate2m > 0', for: 1m}
  - {alert: ClusterAbsent, expr: 'absent(up{job="node", cluster=%q})'}
  - {alert: ClusterAbsent, expr: 'absent(up{job="node", cluster=%q})'}
- name: pods
  rules:
  - {alert: PodNotReady, expr: 'kube_pod_not_ready == 1', for: 1m}
  - {alert: PodCrashLooping, expr: 'max by (cluster, namespace, pod) (max_over_time(kube_pod_waiting[2m])) == 1', for: 10m}
`, targetCount, pausingCluster, healthyCluster)
	return file.String()
}

// source is the origin of the samples that an alert depends on.
type source int

const (
	scrapes     source = iota + 1
	queueSender        // the sender without up
	oneAgent           // the agent that the alert's label cluster names
	allAgents          // only the samples of healthyCluster make the expression true
	absentAgent        // the expression is true while the agent of the label cluster has no samples
)

// input describes how an alerting rule reads its samples.
type input struct {
	source   source
	ranged   bool // through a range selector
	recorded bool // through a recording rule
	// extrapolated is set if the expression compares a rate with a positive threshold, so that a missing sample can change it.
	extrapolated bool
}

// ruleInputs returns the input of each alerting rule in userRules.
func ruleInputs() map[string]input {
	return map[string]input{
		"Saturated":       {source: scrapes},
		"TargetDown":      {source: scrapes},
		"NoTraffic":       {source: scrapes, ranged: true},
		"Errors":          {source: scrapes, ranged: true, recorded: true},
		"TargetsMissing":  {source: scrapes},
		"Deployed":        {source: scrapes},
		"QueueFull":       {source: queueSender},
		"QueueDrops":      {source: queueSender, ranged: true},
		"HostOverloaded":  {source: oneAgent},
		"HostErrors":      {source: oneAgent, ranged: true, extrapolated: true},
		"HostsDraining":   {source: allAgents},
		"ClusterRejects":  {source: oneAgent, ranged: true},
		"ClusterTimeouts": {source: oneAgent, ranged: true, recorded: true},
		"ClusterAbsent":   {source: absentAgent},
		"PodNotReady":     {source: oneAgent},
		"PodCrashLooping": {source: oneAgent, ranged: true},
	}
}
