package backfill

import (
	"cmp"
	"context"
	"fmt"
	"regexp"
	"slices"

	commonmodel "github.com/prometheus/common/model"
	"github.com/prometheus/prometheus/model/labels"
	"github.com/prometheus/prometheus/model/value"
	"github.com/prometheus/prometheus/promql"

	"github.com/strandline-db/strandline/query"
	"github.com/strandline-db/strandline/shard/model"
	"github.com/strandline-db/strandline/shard/model/budget"
	"github.com/strandline-db/strandline/shard/model/scope"
)

// findStored marks the steps that already have a result. Samples that were imported or recorded by another group
// have other timestamps.
func (b *batch) findStored(ctx context.Context) error {
	if err := b.host.sync(ctx, nil); err != nil {
		return err
	}
	ctx, read, err := b.host.Budget.Admit(ctx, budget.Request{})
	if err != nil {
		return err
	}
	defer read.Close()
	before := b.timeOf(-1).UnixMilli()
	lookback := b.Engine.Options().LookbackDelta.Milliseconds()
	var requests []*model.SelectRequest
	access := b.group.spec.Access
	kept := make([]labels.Labels, len(b.group.rules)) // the labels of each rule that are not dropped
	for i, r := range b.group.rules {
		req := &model.SelectRequest{MinT: before + 1 - lookback, MaxT: b.timeOf(b.steps).UnixMilli() - 1 + lookback}
		access = access.For(r.spec.Query)
		own := r.outputLabels()
		kept[i] = own
		if stored := b.StoredKey(model.AppendKey(nil, own)); stored == nil {
			b.warn("dropped", "the results of "+r.spec.Name+" are not stored because the metric is dropped; undo the drop, and repeat the backfill")
		} else {
			kept[i] = model.KeyLabels(stored)
		}
		err := own.Validate(func(l labels.Label) error {
			if b.repair == nil && kept[i].Has(l.Name) && r.isEditable(l.Name) && !r.separatesManyNamesakes(l) { // Earlier results can have any value.
				return nil
			}
			kind := labels.MatchEqual
			// A drop can have removed the label. Unless it still does, a repair ignores those results, and they are slow to find.
			mayHaveBeenDropped := b.repair == nil && l.Name != commonmodel.MetricNameLabel && !b.group.spec.SLO
			if !kept[i].Has(l.Name) || mayHaveBeenDropped {
				kind = labels.MatchRegexp
				l.Value = regexp.QuoteMeta(l.Value) + "|"
			}
			m, err := labels.NewMatcher(kind, l.Name, l.Value)
			req.Matchers = append(req.Matchers, m)
			return err
		})
		if err != nil {
			return err
		}
		requests = append(requests, req)
	}
	selections, err := model.SelectAll(scope.With(ctx, access.Owns), query.Scoped(b.Reader), requests)
	if err != nil {
		return err
	}
	defer model.CloseAll(selections)
	for i, selection := range selections {
		r := b.group.rules[i]
		var earlier []earlierResult
		for _, stored := range selection.Series {
			ls := stored.Labels()
			hasLabels := hasAll(ls, kept[i])
			if !hasLabels && slices.ContainsFunc(r.namesakes, func(n namesake) bool { return hasAll(ls, n.labels) }) {
				continue
			}
			c := model.Columns{Context: ctx, Fill: model.FillSpread} // estimates stand for downsampled results
			if err := stored.Read(&c); err != nil {
				return err
			}
			samples := pointsOf(&c, before)
			if hasLabels {
				if err := b.addStored(r, ls, samples, &c); err != nil {
					return err
				}
			} else if step, ok := b.findConsecutiveResults(r, samples); ok && b.repair == nil {
				earlier = append(earlier, earlierResult{ls, step})
			}
		}
		for _, x := range earlier {
			check := b.checkUnlabeled
			if hasOtherValue(x.labels, kept[i]) {
				check = b.checkChangedLabel
			}
			if err := check(r, x.labels, x.step); err != nil {
				return err
			}
		}
	}
	return nil
}

// pointsOf returns the floats and the sums of histograms, sorted and with times relative to origin.
func pointsOf(c *model.Columns, origin int64) []promql.FPoint {
	samples := make([]promql.FPoint, 0, len(c.T)+len(c.Hist))
	for i, t := range c.T {
		samples = append(samples, promql.FPoint{T: t - origin, F: c.V[i]})
	}
	for _, h := range c.Hist {
		if h.FH != nil {
			samples = append(samples, promql.FPoint{T: h.T - origin, F: h.FH.Sum})
		} else {
			samples = append(samples, promql.FPoint{T: h.T - origin, F: h.H.Sum})
		}
	}
	slices.SortFunc(samples, func(a, b promql.FPoint) int { return cmp.Compare(a.T, b.T) })
	return samples
}

// addStored records the samples of a series that has the labels of r. Their times are relative to step -1.
func (b *batch) addStored(r *plannedRule, ls labels.Labels, samples []promql.FPoint, c *model.Columns) error {
	s, relabeled, err := b.seriesOf(model.AppendKey(nil, ls))
	if err != nil {
		return err
	}
	if b.recompute != nil {
		s.relabeled = s.relabeled || relabeled
		if r.owns(ls) {
			s.rule = r
		}
		if b.repair != nil {
			samples = b.withoutOtherSlots(r, samples)
		}
		return b.addPrevious(s, samples, c)
	}
	interval, lookback := b.group.spec.Interval.Milliseconds(), b.Engine.Options().LookbackDelta.Milliseconds()
	s.markStored(samples, interval, lookback)
	if s.rule != nil || len(c.Estimates) > 0 || !r.owns(ls) {
		return nil
	}
	s.rule = r
	s.stored = b.storedResults(r, samples, lookback)
	return b.memory.Add(16 * cap(s.stored))
}

// nearestStep returns the step for a time that is relative to step -1.
func nearestStep(t, interval int64) int { return int((t+interval/2)/interval) - 1 }

// earlierResult is a sample that has the name and the timestamp of a rule's result, but not all of its labels.
type earlierResult struct {
	labels labels.Labels
	step   int
}

// checkChangedLabel warns if r adds a result to one that has another value for a label of r. If both are already stored,
// the other one may be the result of a rule that was removed. It requires all stored results of r.
func (b *batch) checkChangedLabel(r *plannedRule, ls labels.Labels, step int) error {
	if r.reads(ls) {
		return nil
	}
	s, _, err := b.seriesOf(model.AppendKey(nil, r.withOutputLabels(ls)))
	if err != nil {
		return err
	}
	if s.states[step] == stepStored || s.previous != nil && s.previous[step].hasResult {
		return nil
	}
	text := fmt.Sprintf("%.300s at %s has another label value than the current rule; "+
		"sums count both this result and the backfilled one until you delete one of them", ls, model.Moment(b.timeOf(step).UnixMilli()))
	s.warn = func() { b.warn("changed label "+r.spec.Name, text) }
	return b.memory.Add(len(text))
}

// checkUnlabeled warns if a series that lacks a label of r looks like its earlier result. A series that r reads may be raw
// data with the same name. It counts only if r also reads and returns that series with the label.
func (b *batch) checkUnlabeled(r *plannedRule, ls labels.Labels, step int) error {
	text := fmt.Sprintf("%.300s at %s lacks a label of the current rule, which was dropped then or added later; "+
		"sums count both this result and the backfilled one until you delete one of them", ls, model.Moment(b.timeOf(step).UnixMilli()))
	warn := func() { b.warn("unlabeled "+r.spec.Name, text) }
	if !r.reads(ls) {
		warn()
		return nil
	}
	labeled := r.withOutputLabels(ls)
	if !r.reads(labeled) {
		return nil
	}
	s, _, err := b.seriesOf(model.AppendKey(nil, labeled))
	if err != nil {
		return err
	}
	s.warn = warn
	return b.memory.Add(len(text))
}

// findConsecutiveResults returns a step of r at which, and one interval before which, there is a sample. A single
// sample can have such a time by chance.
func (b *batch) findConsecutiveResults(r *plannedRule, samples []promql.FPoint) (int, bool) {
	interval := b.group.spec.Interval.Milliseconds()
	for i, p := range samples {
		regular := i > 0 && p.T%interval == 0 && p.T-samples[i-1].T == interval
		if step := nearestStep(p.T, interval); regular && step >= 0 && step < b.steps && !b.timeOf(step).Before(r.from) && !value.IsStaleNaN(p.F) {
			return step, true
		}
	}
	return 0, false
}

// markStored marks the steps that are less than one interval from a sorted sample. A stale marker occupies only its own
// time. A sample between two steps is from another source, and also occupies the time until the next sample if
// queries return it for that long.
func (s *batchSeries) markStored(samples []promql.FPoint, interval, lookback int64) {
	for i, p := range samples {
		from, to := p.T-interval+1, p.T+interval-1
		if value.IsStaleNaN(p.F) {
			from, to = p.T, p.T+1 // A label drop stores it one millisecond early.
		} else if p.T%interval != 0 && i+1 < len(samples) && samples[i+1].T-p.T <= lookback {
			to = max(to, samples[i+1].T)
		}
		for step := max(from+interval-1, interval)/interval - 1; step < min(to/interval, int64(len(s.states))); step++ {
			s.states[step] = stepStored
		}
	}
}
