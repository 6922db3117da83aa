package rules

import (
	"fmt"
	"math"
	"slices"
	"time"

	commonmodel "github.com/prometheus/common/model"
	"github.com/prometheus/prometheus/model/labels"
	"github.com/prometheus/prometheus/model/value"
	"github.com/prometheus/prometheus/promql"
)

// Live evaluation misses samples that arrive late, so its results often differ slightly or briefly from those of a
// backfill. Unless a change is known, a difference counts only if it exceeds lateTolerance for lateSteps steps.
const (
	lateTolerance     = 0.01
	lateSteps         = 10
	roundingTolerance = 1e-9 // for sums in another order
)

// storedResult is a sample that a batch keeps, and compares with the result of the current rule.
type storedResult struct {
	value    float64 // or the sum of a histogram
	step     int32
	exact    bool // it predates a known change of the rule or its input
	isolated bool // it may have been recorded at a longer interval
	compared bool
}

// storedResults returns the samples of a series that can be compared with the results of r. Their times are sorted,
// and relative to step -1.
func (b *backfillBatch) storedResults(r *backfillRule, samples []promql.FPoint, lookback int64) (list []storedResult) {
	interval, from := b.group.spec.Interval.Milliseconds(), r.from.UnixMilli()
	for _, selector := range r.selectors {
		from = max(from, b.ExpiredBefore(selector)+r.back.Milliseconds())
	}
	for i, p := range samples {
		step, onStep, reach := int((p.T+interval/2)/interval)-1, p.T%interval == 0, interval
		if !onStep {
			reach = max(interval, lookback) // markStored protects shorter gaps
		}
		t := b.timeOf(step)
		slot := t.Add(b.group.spec.Offset)
		isolated := (i == 0 || p.T-samples[i-1].T > reach) && (i+1 == len(samples) || samples[i+1].T-p.T > reach) &&
			slot.Before(b.group.last) // the first result of a new rule has no neighbours yet
		if step >= 0 && step < b.steps && t.UnixMilli() >= from && !value.IsStaleNaN(p.F) && (onStep || isolated) && !r.runsFirst {
			list = append(list, storedResult{value: p.F, step: int32(step), isolated: isolated, exact: onStep && slot.Before(b.group.changed)})
		}
	}
	return list
}

// stepComparison counts the series of a rule that have a stored result at one step.
type stepComparison struct{ compared, differing int }

// compare compares a result of the current rule with the stored result of the current step, if there is one.
func (b *backfillBatch) compare(s *batchSeries, result float64, c *stepComparison) {
	i, found := slices.BinarySearchFunc(s.stored, b.step, func(x storedResult, step int) int { return int(x.step) - step })
	if !found {
		return
	}
	r, old := b.rule, &s.stored[i]
	exact, tolerance := old.exact || r.derived && slices.ContainsFunc(r.inputs, func(in *backfillRule) bool { return in.filled }), lateTolerance
	if exact {
		tolerance = roundingTolerance
	}
	old.compared = true
	if c.compared++; math.IsNaN(old.value) != math.IsNaN(result) || math.Abs(old.value-result) > tolerance*min(math.Abs(old.value), math.Abs(result)) {
		if c.differing++; exact || old.isolated {
			b.reportOutdated(r, b.step)
		}
		r.blocked = r.blocked || old.isolated
	}
}

// endComparison reports the current rule if most of its series have differed for lateSteps steps.
func (b *backfillBatch) endComparison(c stepComparison) {
	if r := b.rule; 2*c.differing > c.compared {
		if r.differingSteps++; r.differingSteps >= lateSteps {
			b.reportOutdated(r, b.step)
		}
	} else if c.compared > 0 {
		r.differingSteps = 0
	}
}

// findObsolete reports stored results at steps at which no rule has returned the series.
func (b *backfillBatch) findObsolete() {
	for _, s := range b.series {
		if i := slices.IndexFunc(s.stored, func(x storedResult) bool { return x.exact && !x.compared }); i >= 0 {
			b.reportOutdated(s.rule, int(s.stored[i].step))
		} else if len(s.stored) >= lateSteps && !slices.ContainsFunc(s.stored, func(x storedResult) bool { return x.compared || x.isolated }) {
			b.reportOutdated(s.rule, int(s.stored[0].step))
		}
	}
}

func (b *backfillBatch) reportOutdated(r *backfillRule, step int) {
	if r.outdated.IsZero() {
		r.outdated = b.timeOf(step)
	}
}

// checkOutdated warns about the rules whose stored results differ, and names the samples to delete.
func (r *backfillRun) checkOutdated(end time.Time) {
	var outdated []*backfillRule
	for _, g := range r.plan.groups {
		for _, x := range g.rules {
			if !x.outdated.IsZero() && (!x.estimated || x.blocked) { // estimates cannot replace exact results
				outdated = append(outdated, x)
			}
		}
	}
	// The rules of an SLO share one warning, which must cover all of them.
	slices.SortStableFunc(outdated, func(x, y *backfillRule) int { return x.from.Compare(y.from) })
	for _, x := range outdated {
		ls := x.outputLabels()
		selector := ls.String()
		if x.group.spec.File == SLOFile && ls.Has("slo") {
			selector = labels.NewBuilder(ls).Del(commonmodel.MetricNameLabel, SLOTeamLabel).Labels().String()
			selector = fmt.Sprintf(`{__name__=~"slo:.+", %s=%q, %s`, SLOTeamLabel, ls.Get(SLOTeamLabel), selector[1:])
		}
		r.warn(selector, fmt.Sprintf("stored results of %s differ from the current rule, for example at %s, and were kept; the rule or its input has changed since they were recorded. "+
			"To replace them, ask an admin to delete %s from %s to %s with strandline delete, and then start the backfill again",
			x.spec.Name, x.outdated.UTC().Format(time.RFC3339), selector, x.from.UTC().Format(time.RFC3339), end.Format(time.RFC3339)))
	}
}
