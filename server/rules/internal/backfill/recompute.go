package backfill

import (
	"context"
	"math"
	"time"

	"github.com/prometheus/prometheus/model/value"
	"github.com/prometheus/prometheus/promql"

	"github.com/strandline-db/strandline/shard/model"
)

// This file decides which results a recomputation writes. It deletes nothing, and replaces a result by writing the same
// series at the same timestamp. Wherever it stops, each stored result therefore has either its old or its new value.

// sameValueTolerance is the relative difference that results from adding the same values in another order.
const sameValueTolerance = 1e-12

// recomputation is the additional state of a batch that replaces stored results.
type recomputation struct {
	dryRun    bool
	obstacles map[*plannedRule][]obstacle // by step
	skipped   skippedResults
	replaced  int64
	changes   largeChanges // only in a dry run

	ignoreDeletions bool // see Request
}

// previousStep describes what a series had at one step before the batch.
type previousStep struct {
	value       float64 // or the sum of a histogram
	count       float64 // of a histogram
	isHistogram bool    // value and count describe the result at exactly this step
	hasResult   bool    // at this step, or nearer to it than to any other
	isFloat     bool    // value is the result at exactly this step
	hasMarker   bool
	nearOthers  bool // a result between two steps is within the lookback delta or one interval
	current     bool // the result equals that of the rule, or is being replaced
}

// addPrevious records the stored samples of a series. Their times are sorted, and relative to step -1.
func (b *batch) addPrevious(s *batchSeries, samples []promql.FPoint, c *model.Columns) error {
	if s.previous == nil {
		s.previous = make([]previousStep, b.steps)
		if err := b.memory.Add(24 * b.steps); err != nil {
			return err
		}
	}
	s.downsampled = s.downsampled || len(c.Estimates) > 0
	interval := b.group.spec.Interval.Milliseconds()
	reach := max(interval, b.Engine.Options().LookbackDelta.Milliseconds())
	unmarked := 0 // the first step that no earlier sample has reached
	for _, p := range samples {
		stale, onStep := value.IsStaleNaN(p.F), p.T%interval == 0
		if !stale && !onStep {
			first := max(unmarked, nearestStep(p.T-reach, interval))
			unmarked = max(first, min(b.steps, nearestStep(p.T+reach, interval)+1))
			for step := first; step < unmarked; step++ {
				s.previous[step].nearOthers = true
			}
		}
		step := nearestStep(p.T, interval)
		if step < 0 || step >= b.steps {
			continue
		}
		old := &s.previous[step]
		if stale {
			old.hasMarker = old.hasMarker || onStep
			continue
		}
		old.hasResult = true
		if onStep {
			old.value = p.F
			old.isFloat = len(c.Hist) == 0
		}
	}
	for _, h := range c.Hist {
		t := h.T - b.timeOf(-1).UnixMilli()
		if step := nearestStep(t, interval); t%interval == 0 && step >= 0 && step < b.steps && h.FH != nil && !value.IsStaleNaN(h.FH.Sum) {
			s.previous[step].isHistogram = true
			s.previous[step].count = h.FH.Count
		}
	}
	return nil
}

// selectWrites reduces the buffered samples of a rule to those that can and must be written.
func (b *batch) selectWrites(ctx context.Context, r *plannedRule, notes Estimates) error {
	obstacles, err := b.findObstacles(ctx, r, notes)
	if err != nil {
		return err
	}
	if !b.recompute.ignoreDeletions {
		b.markFormerlyExpired(r, obstacles)
		b.markDeleted(r, obstacles)
	}
	b.recompute.obstacles[r] = obstacles
	writes := false
	for key, s := range b.series {
		if len(s.t)+len(s.hist) == 0 {
			continue
		}
		s.relabeled = s.relabeled || b.StoredKey([]byte(key)) == nil
		s.rule = r
		if b.repair != nil && len(b.repair.Missed) > 0 {
			if err := b.keepGaps(ctx, key, s); err != nil {
				return err
			}
		}
		s.retain(func(sample promql.Sample) bool { return b.mustWrite(key, s, sample) })
		if b.recompute.dryRun {
			b.recompute.replaced += s.replacing
			s.replacing = 0
			s.t = nil
			s.v = nil
			s.hist = nil
		}
		writes = writes || len(s.t)+len(s.hist) > 0
	}
	if b.repair != nil { // It is canceled when the group changes.
		b.completeRepair(r)
		return nil
	}
	if !writes {
		return nil
	}
	// Otherwise, this could undo a recomputation that another node runs for a newer version of the rule.
	if err := withTimeout(b.host.Node.SyncMetadata); err != nil {
		return err
	}
	return b.group.checkUnchanged()
}

// retain discards the buffered samples for which keep returns false.
func (s *batchSeries) retain(keep func(promql.Sample) bool) {
	n := 0
	for i, t := range s.t {
		if keep(promql.Sample{T: t, F: s.v[i]}) {
			s.t[n] = t
			s.v[n] = s.v[i]
			n++
		}
	}
	s.t = s.t[:n]
	s.v = s.v[:n]
	histograms := s.hist[:0]
	for _, h := range s.hist {
		if keep(promql.Sample{T: h.T, H: h.FH}) {
			histograms = append(histograms, h)
		}
	}
	s.hist = histograms
}

// stepAt returns the step of a buffered sample.
func (b *batch) stepAt(t int64) int {
	return int(time.UnixMilli(t).Sub(b.start).Round(b.group.spec.Interval) / b.group.spec.Interval)
}

func isStaleMarker(sample promql.Sample) bool { return sample.H == nil && value.IsStaleNaN(sample.F) }

// mustWrite reports whether a sample of s.rule is to be written, and counts it.
func (b *batch) mustWrite(key string, s *batchSeries, sample promql.Sample) bool {
	step := b.stepAt(sample.T)
	old := &previousStep{}
	if s.previous != nil {
		old = &s.previous[step]
	}
	why := b.obstacleAt(s, step)
	switch {
	case isStaleMarker(sample):
		// A marker must not replace a result. A series normally ends because its input does, so that is no obstacle.
		return !old.hasResult && !old.hasMarker && (why.reason == noObstacle || why.reason == inputMissing)
	case !old.nearOthers && b.isStored(old, sample):
		old.current = true
		b.kept++
		return false
	case why.reason != noObstacle:
		if !old.hasResult { // countKept counts the others
			b.recompute.skipped.add(skipped{obstacle: why, omitted: 1, key: key, first: sample.T, last: sample.T})
		}
		return false
	}
	if old.hasResult {
		if b.recompute.dryRun && old.isFloat && sample.H == nil {
			b.recompute.changes.observe(key, sample.T, old.value, sample.F)
		}
		s.replacing++
		old.current = true
		old.value = sample.F // A later rule can return the same series.
		old.isFloat = sample.H == nil
		old.isHistogram = false
	}
	return true
}

// isStored reports whether a result equals the stored one. Late samples change the count or the sum of a histogram, but
// an edited rule can change only its buckets.
func (b *batch) isStored(old *previousStep, sample promql.Sample) bool {
	if sample.H == nil {
		return old.isFloat && sameValue(old.value, sample.F)
	}
	return b.repair != nil && old.isHistogram && sameValue(old.value, sample.H.Sum) && sameValue(old.count, sample.H.Count)
}

func sameValue(a, b float64) bool {
	return a == b || math.IsNaN(a) && math.IsNaN(b) || math.Abs(a-b) <= sameValueTolerance*min(math.Abs(a), math.Abs(b)) && !math.IsInf(a, 0)
}

// obstacleAt returns the reason why s.rule must not write a series at a step, if there is one.
func (b *batch) obstacleAt(s *batchSeries, step int) obstacle {
	switch {
	case s.relabeled:
		return obstacle{reason: resultDropped}
	case s.downsampled:
		return obstacle{reason: resultDownsampled}
	case s.previous != nil && s.previous[step].nearOthers:
		return obstacle{reason: otherTimestamps}
	}
	return b.recompute.obstacles[s.rule][step]
}

// countReplaced counts the stored results that a write has replaced. written has the series in the order of that write.
func (b *batch) countReplaced(written []*batchSeries, rejected []model.Rejection) {
	for _, x := range rejected {
		written[x.Series].replacing = 0
	}
	for _, s := range written {
		b.recompute.replaced += s.replacing
		s.replacing = 0
	}
}

// countKept counts the stored results that no rule of the batch has confirmed or replaced.
func (b *batch) countKept() {
	for key, s := range b.series {
		if s.rule == nil { // It belongs to another rule with the same name.
			continue
		}
		isOwn := b.repair == nil || b.repair.isOwn(key) // Another group can record the same metric.
		for step, old := range s.previous {
			t := b.timeOf(step)
			if !old.hasResult || old.current || t.Before(s.rule.from) {
				continue
			}

			// Only some of the series of an earlier definition are known.
			isRevised := b.isRevised(s.rule, step) && (old.isFloat || old.isHistogram)
			if !isOwn && !isRevised {
				continue
			}

			why := b.obstacleAt(s, step)
			switch {
			case why.reason != noObstacle:
			case b.repair != nil && b.failedSteps[ruleStep{s.rule, step}]:
				why.reason = evaluationFailed
			case isRevised:
				why.reason = earlierDefinition
			default:
				why.reason = notReturned
			}
			b.recompute.skipped.add(skipped{obstacle: why, kept: 1, key: key, first: t.UnixMilli(), last: t.UnixMilli()})
		}
	}
}
