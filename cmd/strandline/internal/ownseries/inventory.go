package ownseries

import (
	"slices"

	"github.com/prometheus/common/model"
	"github.com/prometheus/prometheus/model/labels"
)

const (
	job       = "strandline"
	nodeLabel = "node"

	// maxTargets limits the record of a server whose address changes with each start.
	maxTargets = 256
)

// target identifies the server that a series is about.
type target struct {
	Instance string `json:"instance"`
	Node     string `json:"node,omitempty"`
}

func targetOf(series labels.Labels) target {
	return target{Instance: series.Get(model.InstanceLabel), Node: series.Get(nodeLabel)}
}

// isCommonLabel reports whether any own series can have a label.
func isCommonLabel(name string) bool {
	return name == model.MetricNameLabel || name == model.JobLabel || name == model.InstanceLabel || name == nodeLabel
}

// inventory describes the own series. It is the value of the record; see the package documentation.
type inventory struct {
	Targets  []target            `json:"targets"`
	Labels   map[string][]string `json:"labels,omitempty"`
	Earlier  []target            `json:"earlier,omitempty"`
	Searched bool                `json:"searched,omitempty"`
}

// contains reports whether a series is an own series.
func (v *inventory) contains(series labels.Labels) bool {
	return series.Get(model.JobLabel) == job && slices.Contains(v.Targets, targetOf(series)) && len(v.unknownLabels(series)) == 0
}

// unknownLabels returns the names of the labels of a series that the own series of its metric do not have.
func (v *inventory) unknownLabels(series labels.Labels) (names []string) {
	metric := series.Get(model.MetricNameLabel)
	series.Range(func(l labels.Label) {
		if !v.hasLabel(metric, l.Name) {
			names = append(names, l.Name)
		}
	})
	return names
}

// hasLabel reports whether the own series of a metric can have a label.
func (v *inventory) hasLabel(metric, name string) bool {
	return isCommonLabel(name) || slices.Contains(unrecordedLabels()[metric], name) || slices.Contains(v.Labels[metric], name)
}

// addSeries makes a series an own series.
func (v *inventory) addSeries(series labels.Labels) {
	v.addTarget(targetOf(series))
	for _, name := range v.unknownLabels(series) {
		v.addLabel(series.Get(model.MetricNameLabel), name)
	}
}

// merge adds the targets and labels of another inventory, and reports whether any were new.
func (v *inventory) merge(other *inventory) (changed bool) {
	for _, t := range other.Targets {
		changed = v.addTarget(t) || changed
	}
	for metric, names := range other.Labels {
		for _, name := range names {
			changed = v.addLabel(metric, name) || changed
		}
	}
	return changed
}

func (v *inventory) addTarget(t target) (isNew bool) {
	if slices.Contains(v.Targets, t) {
		return false
	}
	v.Targets = newest(append(v.Targets, t))
	return true
}

func (v *inventory) addLabel(metric, name string) (isNew bool) {
	if v.hasLabel(metric, name) {
		return false
	}

	if v.Labels == nil {
		v.Labels = map[string][]string{}
	}
	v.Labels[metric] = append(v.Labels[metric], name)
	return true
}

// newest returns the last maxTargets targets.
func newest(targets []target) []target { return targets[max(len(targets)-maxTargets, 0):] }
