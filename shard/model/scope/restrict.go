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

// merge replaces selectors such as {a="1"} and {a="2"} with {a=~"1|2"}, which requires only one lookup.
func merge(selectors [][]*labels.Matcher) (merged [][]*labels.Matcher) {
	label := func(ms []*labels.Matcher) string {
		if len(ms) == 1 && ms[0].Type == labels.MatchEqual {
			return ms[0].Name
		}
		return ""
	}
	for len(selectors) > 0 {
		name, n := label(selectors[0]), 1
		for name != "" && n < len(selectors) && label(selectors[n]) == name { // They are sorted.
			n++
		}
		same := selectors[:n]
		if selectors = selectors[n:]; n > 1 {
			pattern := join(same, func(ms []*labels.Matcher) string { return regexp.QuoteMeta(ms[0].Value) }, "|")
			if m, err := labels.NewMatcher(labels.MatchRegexp, name, pattern); err == nil {
				same = [][]*labels.Matcher{{m}}
			}
		}
		merged = append(merged, same...)
	}
	return merged
}
