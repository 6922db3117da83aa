package scope

import (
	"fmt"
	"regexp"
	"slices"

	"github.com/prometheus/prometheus/model/labels"

	"github.com/strandline-db/strandline/shard/model"
)

// maxSelectors limits the result of Restrict, because each union multiplies it.
const maxSelectors = 100

var errTooComplex = fmt.Errorf("%w: the scope expands to more than %d selectors; combine them with regular expressions", model.ErrLimit, maxSelectors)

// Restrict returns selectors that together select the series of a selector that are in the scope. There is
// at least one, and they may overlap. Each starts with the given matchers. The caller must not modify them.
// If there would be too many, the error wraps model.ErrLimit.
func (s *Scope) Restrict(selector []*labels.Matcher) ([][]*labels.Matcher, error) {
	all := [][]*labels.Matcher{selector}
	if s == nil {
		return all, nil
	}
	for _, u := range s.unions {
		var next [][]*labels.Matcher
		for _, ms := range all {
			if next = append(next, u.restrict(ms)...); len(next) > maxSelectors {
				return nil, errTooComplex
			}
		}
		all = next
	}
	if len(all) == 0 { // The caller needs no special case for a selector that matches nothing.
		all = append(all, append(slices.Clip(selector),
			labels.MustNewMatcher(labels.MatchEqual, "__scope__", "none"), labels.MustNewMatcher(labels.MatchNotEqual, "__scope__", "none")))
	}
	return all, nil
}

// restrict combines a selector with each selector of the union that does not contradict it.
func (u *union) restrict(selector []*labels.Matcher) (all [][]*labels.Matcher) {
	for _, allowed := range u.merged {
		switch both, possible := conjoin(selector, allowed); {
		case possible && len(both) == len(selector): // It selects nothing outside the union.
			return [][]*labels.Matcher{selector}
		case possible:
			all = append(all, both)
		}
	}
	return all
}

// conjoin appends to a copy of selector the matchers that it does not imply. It returns false if an
// equality matcher of the selector contradicts one of them.
func conjoin(selector, matchers []*labels.Matcher) ([]*labels.Matcher, bool) {
	both := slices.Clip(selector)
	for _, m := range matchers {
		i := slices.IndexFunc(selector, func(x *labels.Matcher) bool { return x.Type == labels.MatchEqual && x.Name == m.Name })
		if i >= 0 && !m.Matches(selector[i].Value) {
			return nil, false
		} else if i < 0 && !contains(selector, m) {
			both = append(both, m)
		}
	}
	return both, true
}

// merge replaces selectors such as {a="1",b="x"} and {a="2",b="x"} with {a=~"1|2",b="x"}, which requires only one
// lookup. The selectors are sorted.
func merge(selectors [][]*labels.Matcher) (merged [][]*labels.Matcher) {
	for len(selectors) > 0 {
		first, n, at := selectors[0], 1, -1
		if len(selectors) > 1 {
			at = onlyDifference(first, selectors[1])
		}
		for at >= 0 && n < len(selectors) && onlyDifference(first, selectors[n]) == at {
			n++
		}
		same := selectors[:n]
		selectors = selectors[n:]
		if n > 1 {
			pattern := join(same, func(ms []*labels.Matcher) string { return regexp.QuoteMeta(ms[at].Value) }, "|")
			if m, err := labels.NewMatcher(labels.MatchRegexp, first[at].Name, pattern); err == nil {
				same = [][]*labels.Matcher{slices.Replace(slices.Clone(first), at, at+1, m)}
			}
		}
		merged = append(merged, same...)
	}
	return merged
}

// onlyDifference returns the position of the equality matcher in whose value two selectors differ, or -1 if they
// differ in anything else.
func onlyDifference(a, b []*labels.Matcher) int {
	if len(a) != len(b) {
		return -1
	}
	at := -1
	for i, m := range a {
		switch other := b[i]; {
		case m.Name != other.Name || m.Type != other.Type:
			return -1
		case m.Value == other.Value:
		case m.Type != labels.MatchEqual || at >= 0:
			return -1
		default:
			at = i
		}
	}
	return at
}
