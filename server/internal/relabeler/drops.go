package relabeler

import (
	"strings"

	"github.com/prometheus/prometheus/model/labels"
)

// Drop removes a metric or a label from new samples. Without Label, it drops the metric. Without Metric, it
// drops the label from all metrics.
type Drop struct {
	Metric string `json:"metric,omitempty"`
	Label  string `json:"label,omitempty"`
}

// Drops is a set of drops.
type Drops map[Drop]bool

// IsAlertState reports whether a metric holds the state of alerts. Drops never apply to these metrics, because
// the state is restored by its labels.
func IsAlertState(metric string) bool { return metric == "ALERTS" || metric == "ALERTS_FOR_STATE" }

// Exempts reports whether a metric is excluded from the drop. A label is not dropped from the series of SLOs unless
// the drop names the metric, because their alerts select them by all labels and would never fire.
func (d Drop) Exempts(metric string) bool {
	return IsAlertState(metric) || d.Metric == "" && strings.HasPrefix(metric, "slo:")
}

// Apply returns the labels of a series after the drops. They are empty if the series is dropped.
func (d Drops) Apply(ls labels.Labels) labels.Labels {
	metric := ls.Get(nameLabel)
	if len(d) == 0 || IsAlertState(metric) {
		return ls
	} else if d[Drop{Metric: metric}] {
		return labels.EmptyLabels()
	}
	var names []string
	ls.Range(func(l labels.Label) {
		if all := (Drop{Label: l.Name}); d[all] && !all.Exempts(metric) || d[Drop{Metric: metric, Label: l.Name}] {
			names = append(names, l.Name)
		}
	})
	if names == nil {
		return ls
	}
	return labels.NewBuilder(ls).Del(names...).Labels()
}
