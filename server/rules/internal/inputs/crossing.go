package inputs

import "github.com/prometheus/prometheus/model/labels"

// crossing describes the recorded series through which a rule depends on a rule with another scope. Neither scope limits
// the other rule, so only these series show which input can reach which alert.
type crossing struct {
	results []labels.Labels
	inputs  filter // accepts the series that can affect one of the results
	alerts  filter // accepts the alerts that one of the results can affect
	// previous is the preceding crossing on the way from the alerts, or nil.
	previous *crossing
	// owner identifies the scope behind the first crossing.
	owner string
}

// newCrossing returns the crossing from a dependency to a recording rule that has Results.
func newCrossing(reader *Dependency, recorder Evaluation) *crossing {
	c := &crossing{results: recorder.Results, previous: reader.crossing, owner: reader.ownerOf(recorder)}
	c.inputs.binding = allLabels()
	c.alerts = newFilter(c.results, reader.Binding)
	return c
}

// ownerOf identifies the scope that is responsible for the dependency on a recording rule. It is empty for that of the alerts.
func (d *Dependency) ownerOf(recorder Evaluation) string {
	switch {
	case d.crossing != nil:
		return d.crossing.owner
	case recorder.Results != nil:
		return "scope " + recorder.Reads.String()
	}
	return ""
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
	for c := d.crossing; c != nil; c = c.previous {
		if !c.alerts.accepts(alert) {
			return false
		}
	}
	return true
}
