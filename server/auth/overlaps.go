package auth

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/prometheus/prometheus/model/labels"

	"github.com/strandline-db/strandline/shard/model/scope"
)

// This file finds the series that one team can write and another team reads, for the operator to resolve.

// maxReportedOverlaps limits the warnings about overlaps, whose number can be quadratic in that of the teams.
const maxReportedOverlaps = 20

// overlapWarnings describes the overlaps between teams that the settings do not resolve.
func (a *Authenticator) overlapWarnings() (warnings []string) {
	found := map[string]bool{}
	for _, t := range a.teams[""].others() {
		for _, other := range t.others() {
			for _, own := range t.changes {
				for _, ms := range slices.Concat(other.own, other.shared) {
					found[t.overlapWarning(own, other, ms)] = true
				}
			}
		}
		for _, ms := range t.presumedOwn() {
			found[fmt.Sprintf("the rules of team %q can overwrite series in %s, which another team reads; "+
				"define %[1]q in teams, with this selector in scope if it owns these series, or in also-reads if it does not", t.Name, selectorText(ms))] = true
		}
		for _, ms := range t.readByPeers() {
			found[fmt.Sprintf("team %q and a team that only reads both list %s, so new rules do not own its series, but existing rules can still write them; "+
				"define both teams in teams, with the selector in the scope of at most one", t.Name, selectorText(ms))] = true
		}
	}
	delete(found, "")
	warnings = slices.Sorted(maps.Keys(found))
	if omitted := len(warnings) - maxReportedOverlaps; omitted > 0 {
		warnings = append(warnings[:maxReportedOverlaps], fmt.Sprintf("%d more overlaps between teams are not listed", omitted))
	}
	return warnings
}

// presumedOwn returns the selectors that new rules of a team without a definition own, although another team reads their
// series. The settings do not state whether that team expects the results, which TeamLabel would hide from it.
func (t *team) presumedOwn() []selector {
	if t.Scope != nil || len(t.editors) == 0 {
		return nil
	}
	var read []selector
	for _, other := range t.others() {
		read = append(read, without(slices.Concat(other.own, other.shared), other.changes)...)
	}
	var presumed []selector
	for _, own := range without(selectorsOf(t.widest), slices.Concat(t.shared, t.readByPeers())) {
		overlaps := func(ms selector) bool {
			selectsAll := usesLabelsOf(ms, nil)
			return !selectsAll && !areDisjoint(own, ms) && grants(ms, own) && hasExample(slices.Concat(own, ms))
		}
		if slices.ContainsFunc(read, overlaps) {
			presumed = append(presumed, own)
		}
	}
	return presumed
}

// overlapWarning returns "" unless the team can write series that match both own and a selector of another team, and
// no also-reads covers these series. The text is the same for both orders of the teams.
func (t *team) overlapWarning(own selector, other *team, ms selector) string {
	if areDisjoint(own, ms) {
		return ""
	}
	both := slices.Concat(own, ms)
	if !hasExample(both) {
		return ""
	}
	common := scope.New(both)
	isReadOnly := func(read selector) bool { return !usesLabelsOf(read, own) && scope.New(read).Contains(common) }
	isIntended := func(read selector) bool { return grants(read, own) && scope.New(read).Contains(common) }
	if slices.ContainsFunc(selectorsOf(t.AlsoReads), isReadOnly) || slices.ContainsFunc(without(slices.Concat(other.own, other.shared), other.changes), isIntended) {
		return ""
	}
	remedy := "add this selector to also-reads of the team that must only read them"
	if usesLabelsOf(own, ms) || usesLabelsOf(ms, own) {
		remedy = "keep them in the scope of only one team, and list them in also-reads of the other"
	}
	if t.Scope == nil || other.Scope == nil {
		remedy = "define both teams in teams, and " + remedy
	}
	return fmt.Sprintf("the teams %q and %q overlap in %s, so one can change series that the other reads; %s",
		min(t.Name, other.Name), max(t.Name, other.Name), common, remedy)
}

// areDisjoint reports whether it is certain that no series matches both selectors.
func areDisjoint(a, b selector) bool {
	for _, x := range a {
		for _, y := range b {
			if x.Name == y.Name && (excludes(x, y) || excludes(y, x)) {
				return true
			}
		}
	}
	return false
}

// excludes reports whether it is certain that no value that x accepts matches y.
func excludes(x, y *labels.Matcher) bool {
	switch {
	case x.Type == labels.MatchEqual:
		return !y.Matches(x.Value)
	case x.Type != labels.MatchRegexp:
		return false
	case len(x.SetMatches()) > 0:
		return !slices.ContainsFunc(x.SetMatches(), y.Matches)
	case y.Type == labels.MatchRegexp:
		return !strings.HasPrefix(x.Prefix(), y.Prefix()) && !strings.HasPrefix(y.Prefix(), x.Prefix())
	}
	return y.Type == labels.MatchNotRegexp && y.Value == x.Value
}

// hasExample reports whether it finds a series that matches a selector. It can miss one with complex regular expressions.
func hasExample(s selector) bool {
	wildcards := strings.NewReplacer(".*", "x", ".+", "x")
	for _, m := range s {
		sameLabel := slices.DeleteFunc(slices.Clone(s), func(other *labels.Matcher) bool { return other.Name != m.Name })
		if len(sameLabel) == 1 {
			continue
		}
		values := []string{"x"}
		for _, other := range sameLabel {
			values = append(values, other.SetMatches()...)
			for alternative := range strings.SplitSeq(wildcards.Replace(other.Value), "|") {
				values = append(values, alternative, wildcards.Replace(m.Value)+alternative, alternative+wildcards.Replace(m.Value))
			}
		}
		matchesAll := func(value string) bool {
			return labels.Selector(sameLabel).Matches(labels.FromStrings(m.Name, value))
		}
		if !slices.ContainsFunc(values, matchesAll) {
			return false
		}
	}
	return true
}
