package kube

import (
	"slices"

	"github.com/prometheus/prometheus/discovery"
	"github.com/prometheus/prometheus/discovery/kubernetes"

	"github.com/strandline-db/strandline/server/config"
)

const (
	// StateMetricsName is the value of StateMetricsLabel for the pods of kube-state-metrics.
	StateMetricsName = "kube-state-metrics"
	// StateMetricsLabel is the label of discovery that corresponds to stateMetricsSelector.
	StateMetricsLabel = meta + "pod_label_app_kubernetes_io_name"

	stateMetricsSelector = "app.kubernetes.io/name=" + StateMetricsName
)

// stateMetricsJob sends no token, because its targets are ordinary pods.
func (t *translator) stateMetricsJob(j *job, c *config.Kubernetes) {
	trusted := stateMetricsNamespaces(c)

	// A server that watches the whole cluster also discovers the other pods, so that it can report them.
	searched := trusted
	if c.EnforcedNamespaceLabel == "" && len(c.Namespaces) == 0 {
		searched = nil
	}
	sd := t.kubernetesConfig(kubernetes.RolePod, searched, false)
	sd.Selectors = []kubernetes.SelectorConfig{{Role: kubernetes.RolePod, Label: stateMetricsSelector}}

	j.HonorLabels = true
	j.Discovery = discovery.Configs{sd}
	j.Requirement = "running pod with the label " + stateMetricsSelector + " and a port named http or http-metrics"
	j.Relabelings = []relabeling{
		keep(meta+"pod_container_port_name", "http|http-metrics"),
		keep(meta+"pod_phase", "Running"),
		keep(meta+"namespace", anyOf(trusted)),
		setLabel("job", StateMetricsName),
	}
}

// stateMetricsNamespaces returns the namespaces in which kube-state-metrics is scraped. Anyone can give a pod its label,
// and its series can claim any namespace, so these are only kube-system and the unconfined ones that the settings list.
func stateMetricsNamespaces(c *config.Kubernetes) []string {
	trusted := slices.Concat([]string{"kube-system"}, c.TrustedNamespaces)
	if c.EnforcedNamespaceLabel != "" {
		return trusted
	}
	return append(trusted, c.Namespaces...)
}

// DropsUntrustedStateMetrics reports whether the object is the built-in job for kube-state-metrics, and the relabeling rule
// with this index drops its pods because of their namespace.
func (o Object) DropsUntrustedStateMetrics(rule int) bool {
	if !o.IsBuiltIn() || o.Name != StateMetricsName {
		return false
	}

	rules := o.jobs[0].Relabelings
	return 0 <= rule && rule < len(rules) && slices.Contains(rules[rule].SourceLabels, meta+"namespace")
}
