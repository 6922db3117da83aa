package inputs

import "github.com/prometheus/prometheus/model/labels"

// crossing describes the recorded series through which a rule depends on a rule with another scope. Neither scope limits
// the other rule, so only these series show which input can reach which alert.
type crossing struct {
	results []labels.Labels
	// inputs accepts the series that can affect one of the results, and alerts the alerts that one of them can affect.
	inputs, alerts filter
}

func newCrossing(results []labels.Labels, reader Binding) *crossing {
	return &crossing{results: results, inputs: filter{binding: allLabels()}, alerts: newFilter(results, reader)}
}

// following returns the crossing for a selector that has a binding to the inputs of c. It returns nil if c is nil.
func (c *crossing) following(b Binding) *crossing {
	if c == nil {
		return nil
	}

	next := *c
	next.inputs = newFilter(c.results, c.inputs.binding.intersect(b))
	return &next
}

// filter accepts the label sets that agree with one of some results in the bound labels.
type filter struct {
	binding Binding
	keys    map[uint64]bool
}

func newFilter(results []labels.Labels, b Binding) filter {
	f := filter{binding: b, keys: map[uint64]bool{}}
	for _, result := range results {
		for _, variant := range Variants(result) {
			f.keys[b.Key(variant)] = true
		}
	}
	return f
}

func (f filter) accepts(ls labels.Labels) bool { return f.keys[f.binding.Key(ls)] }

// Includes reports whether a series that the dependency selects can affect the rule.
func (d *Dependency) Includes(series labels.Labels) bool {
	return d.crossing == nil || d.crossing.inputs.accepts(series)
}

// Affects reports whether the dependency can affect an alert, which is one of its Variants.
func (d *Dependency) Affects(alert labels.Labels) bool {
	return d.crossing == nil || d.crossing.alerts.accepts(alert)
}
