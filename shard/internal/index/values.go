package index

import (
	"slices"

	"github.com/prometheus/prometheus/model/labels"
)

// MatchingValues is like Source.Values for the values that keep and all matchers of that label accept. It ignores the
// matchers of other labels.
func MatchingValues(src Source, name string, matchers []*labels.Matcher, keep func(string) bool, emit func(string, []uint32) error) error {
	var own []*labels.Matcher
	var filters []func(string) bool
	for _, m := range matchers {
		if m.Name == name {
			own = append(own, m)
			filters = append(filters, matchFunc(m))
		}
	}
	if len(own) == 0 {
		return src.Values(name, "", keep, emit)
	}
	accept := func(value string) bool {
		return !slices.ContainsFunc(filters, func(matches func(string) bool) bool { return !matches(value) }) && keep(value)
	}
	var narrowest term
	if p := planOf(own); len(p.intersect) > 0 {
		narrowest = p.intersect[0]
	}
	if narrowest.values == nil {
		return src.Values(name, narrowest.prefix, accept, emit)
	}
	for _, value := range narrowest.values {
		if !accept(value) {
			continue
		}
		ids, err := src.Postings(name, value)
		if err == nil && len(ids) > 0 {
			err = emit(value, ids)
		}
		if err != nil {
			return err
		}
	}
	return nil
}
