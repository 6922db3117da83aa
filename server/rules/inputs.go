package rules

import (
	"context"
	"slices"
	"time"

	commonmodel "github.com/prometheus/common/model"
	"github.com/prometheus/prometheus/model/labels"

	"github.com/strandline-db/strandline/server/auth"
	"github.com/strandline-db/strandline/server/internal/fair"
	"github.com/strandline-db/strandline/server/rules/internal/inputs"
)

// inputs returns the selectors of a rule. It returns none for an invalid expression.
func (s *Spec) inputs() []inputs.Selector { return inputs.Parse(s.Query) }

// mayReadResultsOf reports whether another group belongs to the same owner or to the operator. The rules of other teams must
// not affect a group, whatever their names are.
func (g *GroupSpec) mayReadResultsOf(other *GroupSpec) bool {
	owner := other.party()
	return owner == fair.Party{} || owner.Group == g.party().Group
}

// mayRecord reports whether a selector names the metric that a rule records, and accepts the labels that the rule sets.
func (s *Spec) mayRecord(selector []*labels.Matcher) bool {
	named := false
	for _, m := range selector {
		value := s.Labels.Get(m.Name)
		if m.Name == commonmodel.MetricNameLabel {
			named = true
			value = s.Name
		}
		if value != "" && !m.Matches(value) {
			return false
		}
	}
	return named && !s.Alerting
}

// dependencies returns the selectors on which the evaluation of an alerting rule at ts depends. Their bindings apply to the
// labels of its alerts.
func (g *group) dependencies(ctx context.Context, s *Spec, ts time.Time) []*inputs.Dependency {
	// The access of a rule can add labels to its results.
	added := []string{labels.AlertName, auth.TeamLabel, commonmodel.ExportedLabelPrefix + auth.TeamLabel}
	access := auth.AccessIn(ctx)
	for _, fixed := range []labels.Labels{access.Scope.Fixed(), access.Owns.Fixed()} {
		fixed.Range(func(l labels.Label) { added = append(added, l.Name) })
	}

	groups := slices.DeleteFunc(g.allGroups(), func(other GroupSpec) bool { return !g.spec.mayReadResultsOf(&other) })
	recorders := func(selector []*labels.Matcher, at time.Time) (list []inputs.Evaluation) {
		for i := range groups {
			other := &groups[i]
			for k := range other.Rules {
				if recorder := &other.Rules[k]; recorder.mayRecord(selector) {
					slot := Slot(other.File, other.Name, other.Interval, at.Add(other.Offset))
					list = append(list, other.evaluation(recorder, slot, added))
				}
			}
		}
		return list
	}
	return inputs.Resolve(g.spec.evaluation(s, ts, added), recorders)
}

// evaluation describes the evaluation of one of the group's rules at a slot. Its results can get the added labels too.
func (g *GroupSpec) evaluation(s *Spec, slot time.Time, added []string) inputs.Evaluation {
	e := inputs.Evaluation{Query: s.Query, At: slot.Add(-g.Offset), Sets: slices.Clone(added), Lag: g.Interval + g.Offset}
	s.Labels.Range(func(l labels.Label) { e.Sets = append(e.Sets, l.Name) })
	return e
}
