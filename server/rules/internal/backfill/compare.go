package backfill

import (
	"math"
	"slices"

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

// recomputableFrom returns the time in milliseconds from which the backfill stores results of r whose input has not expired.
func (s *Service) recomputableFrom(r *plannedRule) int64 {
	return max(r.from.UnixMilli(), s.removedBefore(r)+r.back.Milliseconds())
}

// storedResults returns the samples of a series that can be compared with the results of r. Their times are sorted,
// and relative to step -1.
func (b *batch) storedResults(r *plannedRule, samples []promql.FPoint, lookback int64) (list []storedResult) {
	interval, from := b.group.spec.Interval.Milliseconds(), b.recomputableFrom(r)
	for i, p := range samples {
		step := nearestStep(p.T, interval)
		onStep := p.T%interval == 0
		reach := interval
		if !onStep {
			reach = max(interval, lookback) // markStored protects shorter gaps
		}
		t := b.timeOf(step)
		slot := t.Add(b.group.spec.Offset)
		isolated := (i == 0 || p.T-samples[i-1].T > reach) && (i+1 == len(samples) || samples[i+1].T-p.T > reach) &&
			slot.Before(b.group.last) // the first result of a new rule has no neighbours yet
		if step >= 0 && step < b.steps && t.UnixMilli() >= from && !value.IsStaleNaN(p.F) && (onStep || isolated) && !r.runsFirst {
			list = append(list, storedResult{value: p.F, step: int32(step), isolated: isolated, exact: onStep && slot.Before(b.group.spec.Saved)})
		}
	}
	return list
}

// stepComparison counts the series of a rule that have a stored result at one step.
type stepComparison struct{ compared, differing int }

// compare compares a result of the current rule with the stored result of the current step, if there is one.
func (b *batch) compare(s *batchSeries, result float64, c *stepComparison) {
	i, found := slices.BinarySearchFunc(s.stored, b.step, func(x storedResult, step int) int { return int(x.step) - step })
	if !found {
		return
	}
	r, old := b.rule, &s.stored[i]
	exact := old.exact || r.derived && slices.ContainsFunc(r.inputs, func(in *plannedRule) bool { return in.filled })
	tolerance := lateTolerance
	if exact {
		tolerance = roundingTolerance
	}
	old.compared = true
	c.compared++
	if math.IsNaN(old.value) != math.IsNaN(result) || math.Abs(old.value-result) > tolerance*min(math.Abs(old.value), math.Abs(result)) {
		c.differing++
		if exact || old.isolated {
			b.reportOutdated(r, b.step)
		}
		r.blocked = r.blocked || old.isolated
	}
}

// endComparison reports the current rule if most of its series have differed for lateSteps steps.
func (b *batch) endComparison(c stepComparison) {
	if r := b.rule; 2*c.differing > c.compared {
		r.differingSteps++
		if r.differingSteps >= lateSteps {
			b.reportOutdated(r, b.step)
		}
	} else if c.compared > 0 {
		r.differingSteps = 0
	}
}

// findObsolete reports stored results at steps at which no rule has returned the series.
func (b *batch) findObsolete() {
	for _, s := range b.series {
		if i := slices.IndexFunc(s.stored, func(x storedResult) bool { return x.exact && !x.compared }); i >= 0 {
			b.reportOutdated(s.rule, int(s.stored[i].step))
		} else if len(s.stored) >= lateSteps && !slices.ContainsFunc(s.stored, func(x storedResult) bool { return x.compared || x.isolated }) {
			b.reportOutdated(s.rule, int(s.stored[0].step))
		}
	}
}

func (b *batch) reportOutdated(r *plannedRule, step int) {
	if !r.differs() {
		r.outdated = b.timeOf(step)
	}
}

// differs reports whether stored results differ from the rule. A difference from an estimate usually proves nothing.
func (r *plannedRule) differs() bool {
	return !r.outdated.IsZero() && (r.blocked || !r.outdated.Before(r.exactFrom))
}
