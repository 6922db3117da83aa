package rules

import (
	"context"
	"slices"
	"sync"
	"time"

	commonmodel "github.com/prometheus/common/model"
	"github.com/prometheus/prometheus/model/labels"
	"github.com/prometheus/prometheus/storage"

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
	groups := g.allGroups()
	recorders := func(d *inputs.Dependency) []inputs.Evaluation {
		selected := sync.OnceValues(func() ([]labels.Labels, error) { return g.selectRecent(ctx, s, d) })
		return confirmRecorders(d, g.o.recordersOf(d, groups), selected)
	}
	return inputs.Resolve(g.spec.evaluation(s, ts, auth.AccessIn(ctx)), recorders)
}

// recorder is the latest evaluation of a recording rule.
type recorder struct {
	inputs.Evaluation
	access *auth.Access
}

// recordersOf returns the recording rules whose names and labels match the selector of a dependency.
func (o *Options) recordersOf(d *inputs.Dependency, groups []GroupSpec) (list []recorder) {
	for i := range groups {
		g := &groups[i]
		for k := range g.Rules {
			s := &g.Rules[k]
			if !s.mayRecord(d.Matchers) {
				continue
			}
			owner, err := o.accessOf(g.Origin)
			if err != nil { // The group is suspended.
				break
			}

			access := g.confine(owner).For(s.Query)
			slot := Slot(g.File, g.Name, g.Interval, d.At.Add(g.Offset))
			list = append(list, recorder{g.evaluation(s, slot, access), access})
		}
	}
	return list
}

// confirmRecorders returns those recorders whose results a dependency reads. If one has another scope, the selected series must
// show that, so that a team cannot affect a group merely by the names of its rules.
func confirmRecorders(d *inputs.Dependency, recorders []recorder, selected func() ([]labels.Labels, error)) (list []inputs.Evaluation) {
	for _, r := range recorders {
		if r.Reads.String() == d.Reads.String() {
			list = append(list, r.Evaluation)
			continue
		}

		series, err := selected()
		for _, ls := range series {
			if r.access.Owns.Matches(ls) && d.Includes(ls) {
				r.Results = append(r.Results, ls)
			}
		}

		// Unless the rule is known to be the author, only the input that both rules can read counts.
		if err != nil || slices.ContainsFunc(recorders, r.mayBeShadowedBy) {
			r.Reads = r.Reads.Narrow(d.Reads)
		}
		if err != nil || len(r.Results) > 0 {
			list = append(list, r.Evaluation)
		}
	}
	return list
}

// mayBeShadowedBy reports whether a rule with a narrower scope can have recorded one of the Results. The operator owns the
// series of all teams.
func (r *recorder) mayBeShadowedBy(other recorder) bool {
	isNarrower := r.access.Scope.Contains(other.access.Scope) && !other.access.Scope.Contains(r.access.Scope)
	return isNarrower && slices.ContainsFunc(r.Results, other.access.Owns.Matches)
}

// selectRecent returns the series of a dependency that have had samples within the longest time for which an alert is held.
func (g *group) selectRecent(ctx context.Context, s *Spec, d *inputs.Dependency) (found []labels.Labels, _ error) {
	from := d.At.Add(-d.Range.Length - max(g.o.Outages.Tolerance, g.o.Outages.Grace) - g.o.Outages.Grace)
	err := g.inputSelector(s, d.Reads)(ctx, d.Matchers, from, d.At, func(series storage.Series) error {
		found = append(found, series.Labels().Copy())
		return nil
	})
	return found, err
}

// evaluation describes the evaluation of one of the group's rules at a slot.
func (g *GroupSpec) evaluation(s *Spec, slot time.Time, access *auth.Access) inputs.Evaluation {
	e := inputs.Evaluation{Query: s.Query, At: slot.Add(-g.Offset), Lag: g.Interval + g.Offset, Reads: access.Reads}

	// The access adds labels to the results, as the rule itself does.
	e.Sets = []string{labels.AlertName, auth.TeamLabel, commonmodel.ExportedLabelPrefix + auth.TeamLabel}
	for _, added := range []labels.Labels{access.Scope.Fixed(), access.Owns.Fixed(), s.Labels} {
		added.Range(func(l labels.Label) { e.Sets = append(e.Sets, l.Name) })
	}
	return e
}
