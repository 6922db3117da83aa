package senders

import (
	"slices"

	"github.com/prometheus/prometheus/model/labels"
)

// This file has the conventional names of the labels that describe a target. The agent of one pod or host also uses them as
// external labels, so the name alone never decides.

func isPodLabel(name string) bool {
	switch name {
	case "pod", "pod_name", "kubernetes_pod_name", "k8s_pod_name", "k8s.pod.name":
		return true
	}
	return false
}

func isNodeLabel(name string) bool {
	switch name {
	case "node", "node_name", "nodename", "kubernetes_node", "kubernetes_io_hostname", "k8s_node_name", "k8s.node.name":
		return true
	}
	return false
}

func isTargetLabel(name string) bool {
	switch name {
	case "namespace", "kubernetes_namespace", "container", "service", "endpoint", "metrics_path", "app", "app_kubernetes_io_name",
		"app_kubernetes_io_instance", "app_kubernetes_io_component", "pod_template_hash", "controller_revision_hash",
		"host", "hostname", "role", "rack":
		return true
	}
	return isPodLabel(name) || isNodeLabel(name)
}

func hasLabel(ls labels.Labels, matches func(name string) bool) (found bool) {
	ls.Range(func(l labels.Label) { found = found || matches(l.Name) })
	return found
}

// withoutDifferingTargetLabels removes the target labels in which a name differs from the previous one on its connection.
// Large or rarely scraped targets never share a request, but they share a connection. The other labels stay, because a proxy
// can use one connection for several senders.
func withoutDifferingTargetLabels(name, previous labels.Labels) labels.Labels {
	return filterLabels(name, func(l labels.Label) bool { return !isTargetLabel(l.Name) || previous.Get(l.Name) == l.Value })
}

// isPod reports whether the sender is the agent of a pod or of a Kubernetes node, which ends with it.
func (a *activity) isPod() bool {
	const maxPodTargets = 10

	// A sender with many targets merely has the name of its own pod as an external label.
	isSidecar := hasLabel(a.labels, isPodLabel) && len(a.targets) <= maxPodTargets

	// Without any pod among its targets, the node can be a machine that must keep running.
	scrapesPods := slices.ContainsFunc(a.targets, func(t activeTarget) bool { return t.isPod })
	return isSidecar || scrapesPods && hasLabel(a.labels, isNodeLabel)
}
