package kube

import (
	"fmt"
	"slices"
	"strings"

	"github.com/prometheus/prometheus/discovery/kubernetes"
)

// JobNames returns the names of the object's jobs, in the order of its endpoints.
func (o Object) JobNames() (names []string) {
	for _, j := range o.jobs {
		names = append(names, j.Name)
	}
	return names
}

// ExplainNoTargets returns a warning, in the terms of the object, for the job with an index in JobNames.
//
// rule is the highest index of a relabeling rule that drops a target. It is negative if discovery has found nothing, and
// beyond the last rule if a target passes all rules but is invalid. values are those that the targets dropped there have
// for the last source label of that rule.
func (o Object) ExplainNoTargets(index, rule int, values []string) string {
	if o.DropsUntrustedStateMetrics(rule) {
		return fmt.Sprintf("kube-state-metrics is not scraped, because its namespace (%s) is not trusted; if you have installed it there, "+
			"add the namespace to kubernetes-trusted-namespaces (kubernetes.stateMetricsNamespaces in the Helm chart)", strings.Join(values, ", "))
	}

	subject := "the job"
	switch o.Kind {
	case kindServiceMonitor:
		subject = fmt.Sprintf("endpoints[%d]", index)
	case kindPodMonitor:
		subject = fmt.Sprintf("podMetricsEndpoints[%d]", index)
	}
	return subject + " matches no target: " + o.jobs[index].explain(rule, values)
}

func (j *job) explain(rule int, values []string) string {
	switch {
	case rule >= len(j.Relabelings):
		return "its targets are invalid after relabeling; the server log has the cause"
	case j.Requirement != "":
		return "there is no " + j.Requirement + j.searched()
	case rule < 0:
		return "discovery has found nothing" + j.searched()
	case rule >= j.GeneratedRules:
		return fmt.Sprintf("the relabeling rule at index %d drops all remaining targets", rule-j.GeneratedRules)
	}
	r := j.Relabelings[rule]
	found := ""
	if len(values) > 0 {
		found = " (found: " + strings.Join(values, ", ") + ")"
	}
	switch label := strings.TrimPrefix(r.SourceLabels[0], meta); {
	case strings.HasPrefix(label, "service_labelpresent_"):
		return "no Service with endpoints" + j.searched() + " matches the selector, which applies to the labels of the Service and not to those of its pods"
	case strings.HasPrefix(label, "pod_labelpresent_"):
		return "no pod" + j.searched() + " matches the selector"
	case strings.HasPrefix(label, "ingress_labelpresent_"):
		return "no Ingress" + j.searched() + " matches the selector"
	case label == "endpointslice_port_name", label == "endpoint_port_name":
		return fmt.Sprintf("the selected Services have no port named %q%s; port must be the name of a port of the Service", r.Regex, found)
	case label == "pod_container_port_name":
		return fmt.Sprintf("the selected pods have no container port named %q%s", r.Regex, found)
	case label == "pod_container_port_number":
		return fmt.Sprintf("the selected pods declare no container port %s%s", r.Regex, found)
	}
	return "all selected pods have terminated" // the only other rule that drops targets; see podRules
}

// searched returns the namespaces in which the job discovers targets, as the end of a sentence. It returns "" unless
// the job has a single Kubernetes discovery with a list of namespaces.
func (j *job) searched() string {
	if len(j.Discovery) != 1 {
		return ""
	}
	sd, ok := j.Discovery[0].(*kubernetes.SDConfig)
	if !ok || len(sd.NamespaceDiscovery.Names) == 0 || sd.NamespaceDiscovery.IncludeOwnNamespace {
		return ""
	}
	return " in namespace " + strings.Join(sd.NamespaceDiscovery.Names, " or ")
}

// setRelabelings sets the rules that select and label the targets, followed by the object's own rules.
func (j *job) setRelabelings(generated, own []relabeling) {
	j.Relabelings = slices.Concat(generated, own)
	j.GeneratedRules = len(generated)
}
