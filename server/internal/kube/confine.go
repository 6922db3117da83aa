package kube

import (
	"slices"

	"github.com/strandline-db/strandline/server/config"
)

// enforcedLabel returns the label that confines the objects of a namespace, or "" if they are not confined.
func enforcedLabel(c *config.Kubernetes, namespace string) string {
	if slices.Contains(c.TrustedNamespaces, namespace) {
		return ""
	}
	return c.EnforcedNamespaceLabel
}

// confineJob makes all series of a job have the enforced label. Its rules come last, so that those of the object cannot
// undo them. Both lists need one: metric relabeling can change the labels of a target, but does not apply to up.
func (t *translator) confineJob(j *job) {
	if t.enforcedLabel == "" {
		return
	}
	if j.HonorLabels {
		t.warnf("honorLabels has no effect, because kubernetes-enforced-namespace-label confines the object to its namespace")
		j.HonorLabels = false
	}
	rule := setLabel(t.enforcedLabel, t.Namespace)
	j.Relabelings = append(slices.Clip(j.Relabelings), rule)
	j.MetricRelabelings = append(slices.Clip(j.MetricRelabelings), rule)
}

// confineNamespaces returns the namespaces in which the object may discover targets. No namespaces means all.
func (t *translator) confineNamespaces(selected []string) []string {
	if t.enforcedLabel == "" {
		return selected
	}
	if len(selected) == 0 || slices.ContainsFunc(selected, func(name string) bool { return name != t.Namespace }) {
		t.warnf("targets are discovered only in namespace %s, because kubernetes-enforced-namespace-label confines the object to it", t.Namespace)
	}
	return []string{t.Namespace}
}
