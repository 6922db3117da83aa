package condition

import "time"

// Conditions of scraping and service discovery.
var (
	ScrapesSkipped = declare(Condition{
		name:     "StrandlineScrapesSkipped",
		severity: critical,
		expr: `max_over_time(strandline_scrape_skipped_targets[1m]) > 0
			unless on (instance, node) (strandline_read_only == 1 or min_over_time(strandline_cluster_groups_without_leader[1m]) > 0
			or count by (instance, node) (strandline_cluster_node_unhealthy{cause=~"down|disk"}) > 1)`,
		wait:        5 * time.Minute,
		primaryOnly: true,
		summary:     "{{ or $labels.node $labels.instance }} cannot scrape or store some targets (reason: {{ $labels.reason }}), so their alerts can neither fire nor resolve.",
		remedy:      "The Targets page of the web UI shows the error of each target. If the reason is memory, raise the memory limit or scrape-memory-bytes, or add nodes. See `strandline manual scraping`.",
	})

	ScrapeMemoryLow = declare(Condition{
		name:     "StrandlineScrapeMemoryLow",
		severity: warning,
		group:    storedGroup,
		expr: `sum by (job) (strandline_scrape_memory_used_ratio)
			/ clamp_min(count by (job) (last_over_time(strandline_scrape_memory_used_ratio[1h])) - 1, 1) > 0.8`,
		wait:        10 * time.Minute,
		primaryOnly: true,
		summary:     "Scrape targets need {{ $value | humanizePercentage }} of the memory for scraping. In a cluster, this assumes that one node is down.",
		remedy:      "The scrapes of targets that do not fit are skipped, for example during a rolling restart. Raise the memory limit or scrape-memory-bytes, add nodes, or scrape fewer series.",
	})

	DiscoveryFails = declare(Condition{
		name:     "StrandlineDiscoveryFails",
		severity: warning,
		group:    storedGroup,
		expr:     `max without (instance, node) (strandline_discovery_failing) == 1`,
		wait:     5 * time.Minute,
		summary:  "Service discovery of {{ with $labels.scrape_job }}job {{ . }}{{ else }}the Alertmanagers{{ end }} is failing, so targets may be missing or outdated.",
		remedy:   "The notifications in the web UI show the error, and strandline_discovery_failing shows the affected nodes.",
	})

	KubernetesAPIFails = declare(Condition{
		name:     "StrandlineKubernetesAPIFails",
		severity: warning,
		expr:     `strandline_kubernetes_api_failing == 1`,
		wait:     5 * time.Minute,
		summary:  "{{ or $labels.node $labels.instance }} cannot read from the Kubernetes API server, so targets and rules may be missing or outdated.",
		remedy:   "The web UI shows the cause. Check the API server, the network policies and the permissions of the service account.",
	})

	KubernetesObjectInvalid = declare(Condition{
		name:     "StrandlineKubernetesObjectInvalid",
		severity: warning,
		group:    storedGroup,
		expr:     `max without (instance, node) (strandline_kubernetes_object_invalid) == 1`,
		wait:     5 * time.Minute,
		scope:    perPair,
		summary:  "{{ $labels.kind }} {{ $labels.namespace }}/{{ $labels.name }} is invalid. Its last valid version is used, if there is one.",
		remedy:   "The Targets page of the web UI shows the cause.",
	})

	StateMetricsUntrusted = declare(Condition{
		name:     "StrandlineStateMetricsUntrusted",
		severity: warning,
		wait:     10 * time.Minute,
		scope:    perPair,
		summary:  "kube-state-metrics is not scraped, because it runs in a namespace that is not trusted.",
		remedy:   "The notifications in the web UI show the namespace. If you have installed it there, add the namespace to kubernetes-trusted-namespaces, or to kubernetes.stateMetricsNamespaces in the Helm chart. Otherwise, remove kube-state-metrics from kubernetes-scrape.",
	})

	TargetsScrapedTwice = declare(Condition{
		name:     "StrandlineTargetsScrapedTwice",
		severity: notice,
		summary:  "Several jobs scrape the same endpoint, so sums over its series can be too high.",
		remedy:   "If that is not intended, remove a job or drop the extra targets.",
	})

	ScrapeConfigsIgnored = declare(Condition{
		name:     "StrandlineScrapeConfigsIgnored",
		severity: notice,
		summary:  "The service account cannot read ScrapeConfig objects, so they are ignored.",
		remedy:   "To use them, allow the service account to list and watch scrapeconfigs.",
	})
)
