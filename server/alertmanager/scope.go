package alertmanager

import (
	"errors"
	"slices"
	"strings"

	"github.com/prometheus/common/model"
	"github.com/prometheus/prometheus/model/relabel"

	"github.com/strandline-db/strandline/shard/model/scope"
)

var errOutsideScope = errors.New("it could match alerts outside your scope; include the labels that the scope requires, " +
	"which must not be external labels or be changed by alert relabeling")

// withinScope returns a function that reports whether a silence can match only alerts whose ALERTS series
// is in s. Alertmanager receives alerts with external labels and after relabeling, so a matcher proves
// nothing if either could have produced its label.
func (a *SilenceAPI) withinScope(s *scope.Scope) func(silence) bool {
	external, targets := a.externalLabels(), a.sender.targets()
	return func(one silence) bool {
		known := map[string]string{}
		for _, m := range one.Matchers {
			isEquality := !m.IsRegex && (m.IsEqual == nil || *m.IsEqual)
			isExternal := m.Value != "" && external.Get(m.Name) == m.Value
			if isEquality && !isExternal && !slices.ContainsFunc(targets, func(t *target) bool { return t.group.Load().changesLabel(m.Name) }) {
				known[m.Name] = m.Value
			}
		}
		known[model.MetricNameLabel] = "ALERTS"
		return s.Covers(known)
	}
}

// changesLabel reports whether the relabeling rules of g could set or remove a label.
func (g *Group) changesLabel(name string) bool {
	return slices.ContainsFunc(g.Relabel, func(r *relabel.Config) bool {
		if r.Action == relabel.LabelDrop || r.Action == relabel.LabelKeep {
			return r.Regex.MatchString(name) == (r.Action == relabel.LabelDrop)
		}
		return r.Action == relabel.LabelMap || r.TargetLabel == name || strings.Contains(r.TargetLabel, "$")
	})
}

// filterSilences returns a copy of sources, which concurrent requests share, with only the visible silences.
func filterSilences(sources []silenceSource, visible func(silence) bool) []silenceSource {
	sources = slices.Clone(sources)
	for i := range sources {
		sources[i].Silences = slices.DeleteFunc(slices.Clone(sources[i].Silences), func(one silence) bool { return !visible(one) })
		sources[i].Pending = slices.DeleteFunc(slices.Clone(sources[i].Pending), func(one silence) bool { return !visible(one) })
	}
	return sources
}
