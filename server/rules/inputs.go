package rules

import (
	"context"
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

		var list []inputs.Evaluation
		for i := range groups {
			for k := range groups[i].Rules {
				if e, ok := g.o.recorderOf(d, &groups[i], &groups[i].Rules[k], selected); ok {
					list = append(list, e)
				}
			}
		}
		return list
	}
	return inputs.Resolve(g.spec.evaluation(s, ts, auth.AccessIn(ctx)), recorders)
}

// recorderOf returns the latest evaluation of a rule, if a dependency reads its results. If the rule has another scope, the
// selected series must show that, so that a team cannot affect a group merely by the names of its rules.
func (o *Options) recorderOf(d *inputs.Dependency, g *GroupSpec, s *Spec, selected func() ([]labels.Labels, error)) (_ inputs.Evaluation, ok bool) {
	if !s.mayRecord(d.Matchers) {
		return inputs.Evaluation{}, false
	}
	owner, err := o.accessOf(g.Origin)
	if err != nil { // The group is suspended.
		return inputs.Evaluation{}, false
	}

	access := g.confine(owner).For(s.Query)
	e := g.evaluation(s, Slot(g.File, g.Name, g.Interval, d.At.Add(g.Offset)), access)
	if e.Reads.String() == d.Reads.String() {
		return e, true
	}

	series, err := selected()
	if err != nil { // The series that both rules can read are the likely input.
		e.Reads = e.Reads.Narrow(d.Reads)
		return e, true
	}
	for _, ls := range series {
		if access.Owns.Matches(ls) {
			e.Results = append(e.Results, ls)
		}
	}
	return e, len(e.Results) > 0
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
