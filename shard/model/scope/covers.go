package scope

import (
	"slices"

	"github.com/prometheus/prometheus/model/labels"
)

// Covers reports whether every series with the given label values is in the scope, whatever its other
// labels are. An empty value means that the label is absent. Unlike Matches, it assumes nothing about a
// label that is not in known, so {env!="prod"} does not cover an empty map.
func (s *Scope) Covers(known map[string]string) bool {
	if s == nil {
		return true
	}
	if s.HasFilter() {
		return false
	}

	canFail := func(m *labels.Matcher) bool {
		value, ok := known[m.Name]
		return !ok || !m.Matches(value)
	}
	for _, u := range s.unions {
		if !slices.ContainsFunc(u.selectors, func(ms []*labels.Matcher) bool { return !slices.ContainsFunc(ms, canFail) }) {
			return false
		}
	}
	return true
}
