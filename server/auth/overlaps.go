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

// The number of overlaps can be quadratic in that of the teams.
const (
	// maxReportedOverlaps limits the warnings about overlaps.
	maxReportedOverlaps = 20
	// maxCountedOverlaps is the number of overlaps above which the search ends.
	maxCountedOverlaps = 1000
)

// listing is a selector with teams that list it.
type listing struct {
	selector
	teams     []*team
	onlyReads bool // these teams cannot change its series
}

// overlapFinder collects the warnings about overlaps.
type overlapFinder struct {
	listings []*listing
	index    *selectorIndex // of listings
	found    map[string]bool
}

func newOverlapFinder(teams []*team) *overlapFinder {
	type key struct {
		text      string
		onlyReads bool
	}
	f := &overlapFinder{found: map[string]bool{}}
	byKey := map[key]*listing{}
	var selectors []selector
	for _, t := range teams {
		for _, ms := range slices.Concat(t.own, t.shared) {
			k := key{selectorText(ms), len(without([]selector{ms}, t.changes)) > 0}
			if byKey[k] == nil {
				byKey[k] = &listing{selector: ms, onlyReads: k.onlyReads}
				f.listings = append(f.listings, byKey[k])
				selectors = append(selectors, ms)
			}
			byKey[k].teams = append(byKey[k].teams, t)
		}
	}
	f.index = newSelectorIndex(selectors)
	return f
}

// overlapWarnings describes the overlaps between teams that the settings do not resolve.
func (a *Authenticator) overlapWarnings() (warnings []string) {
	teams := a.teams[""].others()
	f := newOverlapFinder(teams)
	bound := ""
	for _, t := range teams {
		if len(f.found) > maxCountedOverlaps {
			bound = "at least "
			break
		}
		f.addTeam(t)
	}

	warnings = slices.Sorted(maps.Keys(f.found))
	if omitted := len(warnings) - maxReportedOverlaps; omitted > 0 {
		warnings = append(warnings[:maxReportedOverlaps], fmt.Sprintf("%s%d more overlaps between teams are not listed", bound, omitted))
	}
	return warnings
}

// addTeam adds the warnings about the series that a team can change.
func (f *overlapFinder) addTeam(t *team) {
	for _, own := range t.changes {
		for _, l := range f.overlapping(t, own) {
			f.addOverlap(t, own, l)
		}
	}
	for _, ms := range f.presumedOwn(t) {
		f.found[fmt.Sprintf("the rules of team %q can overwrite series in %s, which another team reads; "+
			"define %[1]q in teams, with this selector in scope if it owns these series, or in also-reads if it does not", t.Name, selectorText(ms))] = true
	}
	for _, ms := range t.readByPeers() {
		f.found[fmt.Sprintf("team %q and a team that only reads both list %s, so new rules do not own its series, but existing rules can still write them; "+
			"define both teams in teams, with the selector in the scope of at most one", t.Name, selectorText(ms))] = true
	}
}

// overlapping returns the listings of other teams that have a series in common with a selector of t.
func (f *overlapFinder) overlapping(t *team, own selector) (found []*listing) {
	for _, i := range f.index.candidates(own) {
		l := f.listings[i]
		hasOthers := slices.ContainsFunc(l.teams, func(other *team) bool { return other != t })
		if hasOthers && !areDisjoint(own, l.selector) && hasExample(slices.Concat(own, l.selector)) {
			found = append(found, l)
		}
	}
	return found
}

// presumedOwn returns the selectors that new rules of a team without a definition own, although another team reads their
// series. The settings do not state whether that team expects the results, which TeamLabel would hide from it.
func (f *overlapFinder) presumedOwn(t *team) (presumed []selector) {
	if t.Scope != nil || len(t.editors) == 0 {
		return nil
	}

	for _, own := range without(selectorsOf(t.widest), slices.Concat(t.shared, t.readByPeers())) {
		reads := func(l *listing) bool {
			selectsAll := usesLabelsOf(l.selector, nil)
			return l.onlyReads && !selectsAll && grants(l.selector, own)
		}
		if slices.ContainsFunc(f.overlapping(t, own), reads) {
			presumed = append(presumed, own)
		}
	}
	return presumed
}

// addOverlap adds a warning for each other team of a listing that overlaps with a selector of t, unless an also-reads covers
// the series that they have in common.
func (f *overlapFinder) addOverlap(t *team, own selector, l *listing) {
	common := scope.New(slices.Concat(own, l.selector))
	isReadOnly := func(read selector) bool { return !usesLabelsOf(read, own) && scope.New(read).Contains(common) }
	isIntended := func(read selector) bool { return grants(read, own) && scope.New(read).Contains(common) }
	if slices.ContainsFunc(selectorsOf(t.AlsoReads), isReadOnly) || l.onlyReads && isIntended(l.selector) {
		return
	}

	for _, other := range l.teams {
		if other != t && !slices.ContainsFunc(without(slices.Concat(other.own, other.shared), other.changes), isIntended) {
			f.found[t.overlapWarning(own, other, l.selector)] = true
		}
	}
}

// overlapWarning describes the overlap of own with a selector of another team. The text is the same for both orders of the teams.
func (t *team) overlapWarning(own selector, other *team, ms selector) string {
	remedy := "add this selector to also-reads of the team that must only read them"
	if usesLabelsOf(own, ms) || usesLabelsOf(ms, own) {
		remedy = "keep them in the scope of only one team, and list them in also-reads of the other"
	}
	if t.Scope == nil || other.Scope == nil {
		remedy = "define both teams in teams, and " + remedy
	}
	return fmt.Sprintf("the teams %q and %q overlap in %s, so one can change series that the other reads; %s",
		min(t.Name, other.Name), max(t.Name, other.Name), scope.New(slices.Concat(own, ms)), remedy)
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
