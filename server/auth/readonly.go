package auth

import (
	"regexp"
	"slices"

	"github.com/prometheus/prometheus/model/labels"

	"github.com/strandline-db/strandline/shard/model/scope"
)

// outsideAlsoReads returns the scope that excludes the series of Team.AlsoReads, which can also match the team's own
// selectors by other labels. It does not exclude the series of an own selector that has matchers for all labels of the
// shared one, because that selector is more specific. credential is the scope that a credential lists, or nil. The series
// of excepted are never excluded.
func (t *team) outsideAlsoReads(credential *scope.Scope, excepted ...selector) (outside *scope.Scope) {
	own := selectorsOf(t.Scope)
	for _, shared := range selectorsOf(t.AlsoReads) {
		isLessSpecific := func(ms selector) bool { return !usesLabelsOf(shared, ms) }
		if !slices.ContainsFunc(own, isLessSpecific) {
			continue
		}
		allowed := slices.Clone(excepted)
		for _, ms := range slices.Concat(own, selectorsOf(credential)) {
			if !isLessSpecific(ms) && t.Scope.Contains(scope.New(ms)) {
				allowed = append(allowed, ms)
			}
		}
		for _, m := range shared {
			allowed = append(allowed, selector{negated(m)})
		}
		outside = outside.Narrow(anyOf(allowed))
	}
	return outside
}

// negated returns the opposite of a matcher. It is never an equality matcher, whose label would be added to written series.
func negated(m *labels.Matcher) *labels.Matcher {
	if m.Type == labels.MatchNotEqual {
		return labels.MustNewMatcher(labels.MatchRegexp, m.Name, regexp.QuoteMeta(m.Value))
	}
	inverse, _ := m.Inverse() // m has compiled the same expression.
	return inverse
}
