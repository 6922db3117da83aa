package condition

import "time"

// Conditions of scraping and service discovery.
var (
	ScrapesSkipped = Declare(Spec{
		Name:     "StrandlineScrapesSkipped",
		Severity: Critical,
		Expr: `max_over_time(strandline_scrape_skipped_targets[1m]) > 0
			unless on (instance, node) (strandline_read_only == 1 or min_over_time(strandline_cluster_groups_without_leader[1m]) > 0
			or count by (instance, node) (strandline_cluster_node_unhealthy{cause=~"down|disk"}) > 1)`,
		Wait:        5 * time.Minute,
		PrimaryOnly: true,
		Summary:     "{{ or $labels.node $labels.instance }} cannot scrape or store some targets (reason: {{ $labels.reason }}), so their alerts can neither fire nor resolve.",
		Remedy:      "The Targets page of the web UI shows the error of each target. If the reason is memory, raise the memory limit or scrape-memory-bytes, or add nodes. See `strandline manual scraping`.",
	})

	ScrapeMemoryLow = Declare(Spec{
		Name:     "StrandlineScrapeMemoryLow",
		Severity: Warning,
		Group:    StoredGroup,
		Expr: `sum by (job) (strandline_scrape_memory_used_ratio)
			/ clamp_min(count by (job) (last_over_time(strandline_scrape_memory_used_ratio[1h])) - 1, 1) > 0.8`,
		Wait:        10 * time.Minute,
		PrimaryOnly: true,
		Summary:     "Scrape targets need {{ $value | humanizePercentage }} of the memory for scraping. In a cluster, this assumes that one node is down.",
		Remedy:      "The scrapes of targets that do not fit are skipped, for example during a rolling restart. Raise the memory limit or scrape-memory-bytes, add nodes, or scrape fewer series.",
	})

	DiscoveryFails = Declare(Spec{
		Name:     "StrandlineDiscoveryFails",
		Severity: Warning,
		Group:    StoredGroup,
		Expr:     `max without (instance, node) (strandline_discovery_failing) == 1`,
		Wait:     5 * time.Minute,
		Summary:  "Service discovery of {{ with $labels.scrape_job }}job {{ . }}{{ else }}the Alertmanagers{{ end }} is failing, so targets may be missing or outdated.",
		Remedy:   "The notifications in the web UI show the error, and strandline_discovery_failing shows the affected nodes.",
	})

	KubernetesAPIFails = Declare(Spec{
		Name:     "StrandlineKubernetesAPIFails",
		Severity: Warning,
		Expr:     `strandline_kubernetes_api_failing == 1`,
		Wait:     5 * time.Minute,
		Summary:  "{{ or $labels.node $labels.instance }} cannot read from the Kubernetes API server, so targets and rules may be missing or outdated.",
		Remedy:   "The web UI shows the cause. Check the API server, the network policies and the permissions of the service account.",
	})

	KubernetesObjectInvalid = Declare(Spec{
		Name:     "StrandlineKubernetesObjectInvalid",
		Severity: Warning,
		Group:    StoredGroup,
		Expr:     `max without (instance, node) (strandline_kubernetes_object_invalid) == 1`,
		Wait:     5 * time.Minute,
		Scope:    PerPair,
		Summary:  "{{ $labels.kind }} {{ $labels.namespace }}/{{ $labels.name }} is invalid. Its last valid version is used, if there is one.",
		Remedy:   "The Targets page of the web UI shows the cause.",
	})

	StateMetricsUntrusted = Declare(Spec{
		Name:     "StrandlineStateMetricsUntrusted",
		Severity: Warning,
		Wait:     10 * time.Minute,
		Scope:    PerPair,
		Summary:  "kube-state-metrics is not scraped, because it runs in a namespace that is not trusted.",
		Remedy:   "The notifications in the web UI show the namespace. If you have installed it there, add the namespace to kubernetes-trusted-namespaces, or to kubernetes.stateMetricsNamespaces in the Helm chart. Otherwise, remove kube-state-metrics from kubernetes-scrape.",
	})

	TargetsScrapedTwice = Declare(Spec{
		Name:     "StrandlineTargetsScrapedTwice",
		Severity: Notice,
		Summary:  "Several jobs scrape the same endpoint, so sums over its series can be too high.",
		Remedy:   "If that is not intended, remove a job or drop the extra targets.",
	})

	ScrapeConfigsIgnored = Declare(Spec{
		Name:     "StrandlineScrapeConfigsIgnored",
		Severity: Notice,
		Summary:  "The service account cannot read ScrapeConfig objects, so they are ignored.",
		Remedy:   "To use them, allow the service account to list and watch scrapeconfigs.",
	})
)
