package scope

import (
	"slices"

	"github.com/prometheus/prometheus/model/labels"
)

// Contains reports whether every series of other is in s. It compares selectors and not the languages of regular
// expressions, so it can return false although that is the case.
func (s *Scope) Contains(other *Scope) bool {
	if s == nil || other == nil {
		return s == nil
	}
	for _, outer := range s.unions {
		if !slices.ContainsFunc(other.unions, outer.contains) {
			return false
		}
	}
	return true
}

func (u union) contains(other union) bool {
	if u.text == other.text {
		return true
	}
	if u.filter != nil {
		return false
	}

	for _, inner := range other.selectors {
		if !slices.ContainsFunc(u.selectors, func(outer []*labels.Matcher) bool { return implies(inner, outer) }) {
			return false
		}
	}
	return true
}

// implies reports whether every series that matches selector also matches the required matchers.
func implies(selector, required []*labels.Matcher) bool {
	both, possible := conjoin(selector, required)
	return possible && len(both) == len(selector)
}

// IsEmpty reports whether an equality matcher contradicts another matcher in every alternative of the scope, so
// that it cannot contain any series.
func (s *Scope) IsEmpty() bool {
	if s == nil {
		return false
	}
	alternatives := [][]*labels.Matcher{nil}
	for _, u := range s.unions {
		var next [][]*labels.Matcher
		for _, earlier := range alternatives {
			for _, selector := range u.selectors {
				if compatible(earlier, selector) && compatible(selector, earlier) {
					next = append(next, slices.Concat(earlier, selector))
				}
			}
			if len(next) > maxSelectors {
				return false
			}
		}
		alternatives = next
	}
	return len(alternatives) == 0
}

// compatible reports whether the values that the equality matchers of selector require satisfy other.
func compatible(selector, other []*labels.Matcher) bool {
	_, possible := conjoin(selector, other)
	return possible
}
