package backfill

import (
	"slices"

	commonmodel "github.com/prometheus/common/model"
	"github.com/prometheus/prometheus/model/labels"
)

// This file determines which stored series belong to a rule.

// namesake is another rule that records the same metric.
type namesake struct {
	labels labels.Labels // that all of its series have
	// moreSpecific means that it has labels that this rule lacks, and that their series can overlap. The namesake then owns
	// the series that have all of its labels.
	moreSpecific bool
}

// findNamesakes sets r.namesakes.
func (p *planner) findNamesakes(r *plannedRule) {
	own, ms := r.outputLabels(), r.outputMatchers()
	for _, union := range r.group.spec.Access.Scope.Unions() {
		if len(union) == 1 {
			ms = append(ms, union[0]...)
		}
	}
	for i, other := range slices.Concat(p.candidates, p.excluded) {
		if other == r || other.spec.Name != r.spec.Name {
			continue
		}
		n := namesake{labels: other.outputLabels()}
		// A warning must not reveal labels that the client cannot read.
		if (r.group.spec.Access.Scope == nil || i < len(p.candidates)) && other.mayWrite(ms) {
			n.labels.Range(func(l labels.Label) { n.moreSpecific = n.moreSpecific || !own.Has(l.Name) })
		}
		r.namesakes = append(r.namesakes, n)
	}
}

// owns reports whether a series that has the labels of r, except for dropped ones, belongs to it.
func (r *plannedRule) owns(series labels.Labels) bool {
	own := r.outputLabels()
	if r.group.spec.SLO && series.Get(SLOTeamLabel) != own.Get(SLOTeamLabel) {
		return false
	}
	return !slices.ContainsFunc(r.namesakes, func(n namesake) bool {
		return hasAll(series, n.labels) && (n.moreSpecific || !hasAll(series, own))
	})
}

func hasAll(series, required labels.Labels) bool {
	all := true
	required.Range(func(l labels.Label) { all = all && series.Get(l.Name) == l.Value })
	return all
}

// outputMatchers returns matchers for the labels that all series of a rule have, except for the name.
func (r *plannedRule) outputMatchers() (ms []*labels.Matcher) {
	own := r.outputLabels()
	own.MatchLabels(false, commonmodel.MetricNameLabel).Range(func(l labels.Label) {
		ms = append(ms, &labels.Matcher{Type: labels.MatchEqual, Name: l.Name, Value: l.Value})
	})
	if r.group.spec.SLO && !own.Has(SLOTeamLabel) {
		ms = append(ms, &labels.Matcher{Type: labels.MatchEqual, Name: SLOTeamLabel})
	}
	return ms
}
