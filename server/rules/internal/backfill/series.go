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

// hasOtherValue reports whether a series has one of the required labels with a different value.
func hasOtherValue(series, required labels.Labels) bool {
	other := false
	required.Range(func(l labels.Label) { other = other || series.Has(l.Name) && series.Get(l.Name) != l.Value })
	return other
}

// isEditable reports whether an output label of r identifies neither its metric, its owner nor its SLO.
func (r *plannedRule) isEditable(name string) bool {
	return name != commonmodel.MetricNameLabel && !r.group.spec.SLO && !r.group.spec.Access.Scope.Fixed().Has(name)
}

// maxSelectedNamesakes limits the namesakes whose results are selected in the search for an earlier label value.
// Generated rules can have hundreds, and the cost of a backfill would be quadratic in their number.
const maxSelectedNamesakes = 8

// separatesManyNamesakes reports whether more than maxSelectedNamesakes have another value for an output label of r.
func (r *plannedRule) separatesManyNamesakes(l labels.Label) bool {
	count := 0
	for _, n := range r.namesakes {
		if n.labels.Has(l.Name) && n.labels.Get(l.Name) != l.Value {
			count++
		}
	}
	return count > maxSelectedNamesakes
}

// reads reports whether a selector of r matches a series.
func (r *plannedRule) reads(series labels.Labels) bool {
	return slices.ContainsFunc(r.selectors, func(selector []*labels.Matcher) bool { return labels.Selector(selector).Matches(series) })
}

// withOutputLabels returns the labels with which r would record a series.
func (r *plannedRule) withOutputLabels(series labels.Labels) labels.Labels {
	b := labels.NewBuilder(series)
	r.outputLabels().Range(func(l labels.Label) { b.Set(l.Name, l.Value) })
	return b.Labels()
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
