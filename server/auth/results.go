package auth

import (
	"cmp"
	"crypto/sha256"
	"errors"
	"fmt"
	"slices"

	"github.com/prometheus/common/model"
	"github.com/prometheus/prometheus/model/labels"

	"github.com/strandline-db/strandline/shard/model/scope"
)

// This file determines the labels of the results of a team's rules, and who can read them.

// TeamLabel names the team whose rule has produced a series or an alert outside the selectors that the team owns.
// The label puts it in the scope of that team, and takes it out of the scopes of all others.
const TeamLabel = "strandline_team"

// ErrOutsideScope means that a rule without a team has a result that it could not read.
var ErrOutsideScope = errors.New("the rule's result is outside its scope")

func equal(name, value string) *labels.Matcher {
	return labels.MustNewMatcher(labels.MatchEqual, name, value) // Only a regular expression can be invalid.
}

func present(name string) *labels.Matcher {
	return labels.MustNewMatcher(labels.MatchNotEqual, name, "")
}

func equalTo(ls labels.Labels) (s selector) {
	ls.Range(func(l labels.Label) { s = append(s, equal(l.Name, l.Value)) })
	return s
}

// names reports whether a selector has a matcher for a label.
func names(s selector, label string) bool {
	return slices.ContainsFunc(s, func(m *labels.Matcher) bool { return m.Name == label })
}

// accepts reports whether any of the selectors has matchers for a label, and these accept its value.
func accepts(selectors []selector, l labels.Label) bool {
	return slices.ContainsFunc(selectors, func(s selector) bool {
		return names(s, l.Name) && !slices.ContainsFunc(s, func(m *labels.Matcher) bool { return m.Name == l.Name && !m.Matches(l.Value) })
	})
}

func matchesAny(selectors []selector, ls labels.Labels) bool {
	return slices.ContainsFunc(selectors, func(s selector) bool { return labels.Selector(s).Matches(ls) })
}

// without returns the selectors that are not equal to any of excluded.
func without(selectors, excluded []selector) []selector {
	sameMatcher := func(a, b *labels.Matcher) bool { return a.Type == b.Type && a.Name == b.Name && a.Value == b.Value }
	return slices.DeleteFunc(slices.Clone(selectors), func(s selector) bool {
		return slices.ContainsFunc(excluded, func(other selector) bool { return slices.EqualFunc(s, other, sameMatcher) })
	})
}

// fixedWithout returns the labels that s would fix without the excluded selectors.
func fixedWithout(s *scope.Scope, excluded []selector) labels.Labels {
	var rest *scope.Scope
	for _, union := range s.Unions() {
		selectors := without(union, excluded)
		if len(selectors) == 0 {
			return s.Fixed()
		}
		rest = rest.Narrow(anyOf(selectors))
	}
	return rest.Fixed()
}

// withResults returns s without the excluded selectors and the results of other teams, and with those that have
// the labels results. A selector that has its own matcher for TeamLabel remains as it is.
func (t *team) withResults(s *scope.Scope, excluded []selector, results labels.Labels) (all *scope.Scope) {
	for _, union := range s.Unions() {
		var selectors []selector
		if t.Name != "" {
			selectors = append(selectors, equalTo(results))
		}
		for _, ms := range without(union, excluded) {
			if !names(ms, TeamLabel) {
				ms = append(slices.Clip(ms), equal(TeamLabel, ""))
			}
			selectors = append(selectors, ms)
		}
		all = all.Narrow(anyOf(selectors))
	}
	return all
}

// resultLabels returns TeamLabel and the fixed labels that separate s from the rest of the team, such as its tenant.
// If they do not suffice, as for a narrower regular expression, s gets its own value of TeamLabel. Its results would
// otherwise be mixed with those of series that it cannot read.
func (t *team) resultLabels(s *scope.Scope) labels.Labels {
	original := t.original.Load()
	if original == nil {
		return t.labelsWithin(s, t.widest)
	}
	if original.Contains(s) {
		return t.labelsWithin(s, original)
	}
	separate := cmp.Or(narrowerThan(s, t.tenantOf(s)), s) // The same scope must have the same value for all tenants.
	return t.separatingLabels(s).Set(TeamLabel, t.labelOfPart(separate)).Labels()
}

// labelsWithin is resultLabels if the team's name stands for the scope whole.
func (t *team) labelsWithin(s, whole *scope.Scope) labels.Labels {
	b := t.separatingLabels(s)
	part := whole
	if separating := b.Labels(); !separating.IsEmpty() {
		part = part.Narrow(scope.New(equalTo(separating)))
	}
	if narrower := narrowerThan(s, part); whole != nil && narrower != nil {
		return b.Set(TeamLabel, t.labelOfPart(narrower)).Labels()
	}
	return b.Set(TeamLabel, t.Name).Labels()
}

// separatingLabels returns the tenant of s, and the labels that it fixes while the rest of the team does not.
func (t *team) separatingLabels(s *scope.Scope) *labels.Builder {
	b := labels.NewBuilder(labels.EmptyLabels())
	s.Fixed().Range(func(l labels.Label) {
		if l.Name == t.tenantLabel || l.Name != model.MetricNameLabel && t.widest.Fixed().Get(l.Name) != l.Value {
			b.Set(l.Name, l.Value)
		}
	})
	return b
}

// narrowerThan returns the intersection of the unions of s that do not contain part, or nil if all do.
func narrowerThan(s, part *scope.Scope) (narrower *scope.Scope) {
	for _, union := range s.Unions() {
		if u := anyOf(union); !u.Contains(part) {
			narrower = narrower.Narrow(u)
		}
	}
	return narrower
}

// labelOfPart returns the value of TeamLabel for a part of the team's scope.
func (t *team) labelOfPart(part *scope.Scope) string {
	digest := sha256.Sum256([]byte(part.String()))
	return fmt.Sprintf("%s/%x", t.Name, digest[:4])
}

// Confine puts a series that a rule records in a.Owns. As for ingestion, it adds the missing labels that the scope
// fixes. A result then gets TeamLabel if the team does not own it, or if another team would read it without a grant.
// Without a team, the error wraps ErrOutsideScope.
func (a *Access) Confine(result *labels.Builder) error { return a.confine(result, false) }

// ConfineAlert is Confine for a series of an alert.
func (a *Access) ConfineAlert(result *labels.Builder) error { return a.confine(result, true) }

// ConfinesLike reports whether Confine is certain to have the same effect for both accesses.
func (a *Access) ConfinesLike(other *Access) bool {
	isUnscoped := func(x *Access) bool { return x.Scope == nil && x.earlier == nil }
	return a == other || isUnscoped(a) && isUnscoped(other) && a.guardsLabel == other.guardsLabel
}

func (a *Access) confine(result *labels.Builder, isAlert bool) error {
	rule := result.Get(model.MetricNameLabel)
	if isAlert {
		rule = result.Get(model.AlertNameLabel)
	}
	if decided := a.byRule[rule]; decided != nil {
		return decided.confine(result, isAlert)
	}
	if a.exemption.isExempt(rule) {
		return a.earlier.confine(result, isAlert)
	}
	if a.guardsLabel {
		export(result, TeamLabel)
	}
	if a.Scope == nil {
		return nil
	}
	ls := a.addFixed(result)
	switch {
	case a.resultLabels.IsEmpty() && !a.Owns.Matches(ls):
		return fmt.Errorf("%w: %.300s does not match %.300s; keep the labels of the scope in the expression, or add them to the rule's labels", ErrOutsideScope, ls, a.Scope)
	case a.resultLabels.IsEmpty(), a.keepsLabels(ls, isAlert) && !a.intrudes(ls):
		return nil
	}
	// A copy of a shared series keeps its labels for joins. Those of an alert would route it to another team.
	isCopy := !isAlert && matchesAny(a.shared, ls)
	isOwned := !ls.Has(TeamLabel) && a.ownsNow.Matches(ls) // together with another team
	ls.Range(func(l labels.Label) {
		if !isOwned && (!isCopy || l.Name == a.tenantLabel) && a.isForeign(l) {
			export(result, l.Name)
		}
	})
	if renamed := a.addFixed(result); !a.keepsLabels(renamed, isAlert) || a.intrudes(renamed) {
		a.resultLabels.Range(func(l labels.Label) { result.Set(l.Name, l.Value) })
	}
	return nil
}

// export renames a label, as a scrape does if a target exposes one of its own labels.
func export(result *labels.Builder, name string) {
	if value := result.Get(name); value != "" {
		result.Set(model.ExportedLabelPrefix+name, value).Del(name)
	}
}

// addFixed adds the missing labels that the scope fixes, or the team's own selectors unless the series is a shared one.
func (a *Access) addFixed(result *labels.Builder) labels.Labels {
	add := func(l labels.Label) {
		if result.Get(l.Name) == "" {
			result.Set(l.Name, l.Value)
		}
	}
	a.Scope.Fixed().Range(add)
	if len(a.shared) > 0 && !matchesAny(a.shared, result.Labels()) {
		a.ownFixed.Range(add)
	}
	return result.Labels()
}

// isForeign reports whether a label would attribute a result to someone else. That is the case if the scope does not
// accept its value, and either all of the team's selectors depend on the label, or another team's accepts the value.
func (a *Access) isForeign(l labels.Label) bool {
	if l.Name == model.MetricNameLabel || l.Name == TeamLabel {
		return false
	}
	return slices.ContainsFunc(a.Scope.Unions(), func(union []selector) bool {
		own := without(union, a.shared)
		naming := slices.DeleteFunc(slices.Clone(own), func(s selector) bool { return !names(s, l.Name) })
		return len(naming) > 0 && !accepts(union, l) && (len(naming) == len(own) || accepts(a.foreign, l))
	})
}

// keepsLabels reports whether the team owns a series without TeamLabel. It does not if another team has a narrower
// selector for it. Neither does it if the series also matches a shared selector by another label, because label_replace
// could otherwise add series to the sums of other teams.
func (a *Access) keepsLabels(ls labels.Labels, isAlert bool) bool {
	if ls.Has(TeamLabel) || !a.ownsNow.Matches(ls) || matchesAny(a.nested, ls) {
		return false
	}
	if isAlert { // No other team may see it or be able to resolve it.
		if s, _ := a.overlap(ls); s != nil || matchesAny(a.crossing, ls) {
			return false
		}
	}
	for _, shared := range a.shared {
		hasSameLabels := func(own selector) bool {
			return labels.Selector(own).Matches(ls) && usesLabelsOf(shared, own)
		}
		if labels.Selector(shared).Matches(ls) && !slices.ContainsFunc(a.own, hasSameLabels) {
			return false
		}
	}
	return true
}
