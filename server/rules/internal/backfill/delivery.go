package backfill

import (
	"context"
	"slices"
	"time"

	commonmodel "github.com/prometheus/common/model"
	"github.com/prometheus/prometheus/model/labels"
	"github.com/prometheus/prometheus/promql"
	"github.com/prometheus/prometheus/promql/parser"
	"github.com/prometheus/prometheus/storage"
	"github.com/prometheus/prometheus/tsdb/chunkenc"

	"github.com/strandline-db/strandline/server/auth"
	"github.com/strandline-db/strandline/server/rules/internal/inputs"
	"github.com/strandline-db/strandline/shard/model"
	"github.com/strandline-db/strandline/shard/model/scope"
)

// The cause of a missed evaluation usually loses scrapes too. A rule would then record the lost samples as an outage of their
// targets. A repair therefore adds a result to a missed slot only if the stored samples show that its input was delivered:
//
//   - Some input series is current at that time.
//   - No series that can affect the result has a hole there.
//
// The series "up" records each scrape. While a target has it, its other series are current even if they have no samples.

// Period is a range of slots or times, both ends inclusive. The zero value is empty.
type Period struct{ From, To time.Time }

func (p *Period) extend(slot time.Time) {
	if p.From.IsZero() || slot.Before(p.From) {
		p.From = slot
	}
	if slot.After(p.To) {
		p.To = slot
	}
}

func (p Period) contains(slot time.Time) bool { return !slot.Before(p.From) && !slot.After(p.To) }

func (p Period) milliseconds() interval {
	return interval{from: p.From.UnixMilli(), to: p.To.UnixMilli()}
}

// ruleInput is a selector of a rule.
type ruleInput struct {
	matchers        []*labels.Matcher
	offset, window  int64 // milliseconds; window is 0 for an instant selector
	binding         inputs.Binding
	needsTwoSamples bool
}

// inputsOf returns the selectors of a preprocessed expression, except for those that read a fixed time.
func (r *plannedRule) inputsOf(expr parser.Expr) (list []ruleInput) {
	added := []string{auth.TeamLabel}
	r.outputLabels().Range(func(l labels.Label) { added = append(added, l.Name) })

	for _, s := range inputs.Of(expr) {
		if s.Fixed || s.Filter {
			continue
		}

		list = append(list, ruleInput{
			matchers:        s.Matchers,
			offset:          s.Offset.Milliseconds(),
			window:          s.Window.Milliseconds(),
			binding:         s.Binding.Without(added...),
			needsTwoSamples: s.Window > 0 && s.NeedsTwoSamples,
		})
	}
	return list
}

// delivery describes the input of a rule around some missed slots.
type delivery struct {
	inputs []inputDelivery
	// settled is when a series that has not continued after those slots counts as ended. No scrape interval is longer.
	settled time.Time
}

// inputDelivery has the union of the cadences of a selector's series.
type inputDelivery struct {
	ruleInput
	current        intervals
	holes, overdue map[uint64]intervals // by inputs.Binding.Key
}

// deliveryKey identifies the input of a rule around an element of repairState.downtimes or repairState.resumptions.
type deliveryKey struct {
	rule     *plannedRule
	downtime int
}

// joinPeriods merges the sorted periods that are less than a distance apart.
func joinPeriods(periods []Period, distance time.Duration) (joined []Period) {
	for _, p := range periods {
		if last := len(joined) - 1; last >= 0 && p.From.Sub(joined[last].To) < distance {
			joined[last].To = p.To
		} else {
			joined = append(joined, p)
		}
	}
	return joined
}

// indexOf returns the index of the period that has a slot, or -1.
func indexOf(periods []Period, slot time.Time) int {
	return slices.IndexFunc(periods, func(p Period) bool { return p.contains(slot) })
}

// lacksInput reports whether a sample of s.rule would fill a missed slot for which its input was not delivered.
func (b *batch) lacksInput(ctx context.Context, key string, s *batchSeries, sample promql.Sample) (bool, error) {
	step := b.stepAt(sample.T)
	t := b.timeOf(step)
	slot := t.Add(b.group.spec.Offset)
	isStored := s.previous != nil && s.previous[step].hasResult
	if isStored || len(s.rule.timedInputs) == 0 || indexOf(b.repair.Missed, slot) < 0 {
		return false, nil
	}

	d, err := b.deliveryOf(ctx, s.rule, indexOf(b.repair.downtimes, slot))
	if err != nil {
		return true, err
	}

	var current, interrupted, overdue bool
	result := model.LabelsOf(key)
	for _, in := range d.inputs {
		at := t.UnixMilli() - in.offset
		current = current || in.current.contains(at)
		interrupted = interrupted || in.affects(in.holes, result, at)
		overdue = overdue || in.affects(in.overdue, result, at)
	}

	// A stale marker needs no current series, because the last one can have ended.
	if interrupted || !current && !isStaleMarker(sample) {
		return true, nil
	}

	if overdue && b.repair.started.Before(d.settled) {
		b.repair.noteUndecided(slot, d.settled)
		return true, nil
	}
	return false, nil
}

// affects reports whether the series that can affect a result have a time in their intervals.
func (in *ruleInput) affects(byKey map[uint64]intervals, result labels.Labels, t int64) bool {
	if len(byKey) == 0 {
		return false
	}
	return slices.ContainsFunc(inputs.Variants(result), func(ls labels.Labels) bool { return byKey[in.binding.Key(ls)].contains(t) })
}

// deliveryOf reads the input of a rule around one downtime, once per repair.
func (b *batch) deliveryOf(ctx context.Context, r *plannedRule, downtime int) (*delivery, error) {
	key := deliveryKey{rule: r, downtime: downtime}
	if known := b.repair.deliveries[key]; known != nil {
		return known, nil
	}

	slots := b.repair.downtimes[downtime]
	lookback := b.Engine.Options().LookbackDelta
	offset := b.group.spec.Offset
	times := interval{from: slots.From.Add(-offset - lookback).UnixMilli(), to: slots.To.Add(lookback - offset).UnixMilli()}

	d := &delivery{settled: slots.To.Add(lookback)}
	for _, in := range r.timedInputs {
		found, err := b.readDelivery(ctx, in, interval{from: times.from - in.offset, to: times.to - in.offset})
		if exceedsLimit(err) { // One rule must not prevent the repair of the others.
			b.warn("delivery", "the missed evaluations of "+r.spec.Name+" stay gaps, because its input is too large to check: "+err.Error())
			d.inputs = nil
			break
		}
		if err != nil {
			return nil, err
		}
		d.inputs = append(d.inputs, found)
	}

	b.repair.deliveries[key] = d
	return d, nil
}

func (b *batch) readDelivery(ctx context.Context, in ruleInput, times interval) (inputDelivery, error) {
	d := inputDelivery{ruleInput: in, holes: map[uint64]intervals{}, overdue: map[uint64]intervals{}}
	targets, err := b.readTargets(ctx, times)
	if err != nil {
		return d, err
	}

	err = b.eachCadence(ctx, in.matchers, times, in.window, func(ls labels.Labels, c cadence) {
		if len(c.ended)+len(c.holes)+len(c.overdue) > 0 {
			if up, known := targets.of(ls); known {
				c = c.within(up)
			}
		}

		d.current.addAll(c.current)
		if len(c.holes)+len(c.overdue) > 0 {
			key := in.binding.Key(ls)
			addTo(d.holes, key, c.holes)
			addTo(d.overdue, key, c.overdue)
		}
	})
	return d, err
}

func addTo(sets map[uint64]intervals, key uint64, added intervals) {
	set := sets[key]
	set.addAll(added)
	sets[key] = set
}

// target has the labels of a series "up" without its name, and its cadence.
type target struct {
	labels labels.Labels
	up     cadence
}

// targetIndex lists targets by their job and instance, which several senders can share.
type targetIndex map[[2]string][]target

func jobAndInstance(ls labels.Labels) [2]string {
	return [2]string{ls.Get(commonmodel.JobLabel), ls.Get(commonmodel.InstanceLabel)}
}

// of returns the cadence of the target that a series belongs to.
func (x targetIndex) of(series labels.Labels) (_ cadence, known bool) {
	for _, t := range x[jobAndInstance(series)] {
		if hasAll(series, t.labels) {
			return t.up, true
		}
	}
	return cadence{}, false
}

// targetsKey identifies a targetIndex by the scope and the times for which it was read.
type targetsKey struct {
	scope string
	times interval
}

// readTargets returns the targets in the scope of ctx. It reads them once per repair.
func (b *batch) readTargets(ctx context.Context, times interval) (targetIndex, error) {
	key := targetsKey{scope: scope.Of(ctx).String(), times: times}
	if known := b.repair.targets[key]; known != nil {
		return known, nil
	}

	const shortestWindow = 1 // Every missing scrape is a hole.
	up := []*labels.Matcher{{Type: labels.MatchEqual, Name: commonmodel.MetricNameLabel, Value: "up"}}
	index := targetIndex{}
	err := b.eachCadence(ctx, up, times, shortestWindow, func(ls labels.Labels, c cadence) {
		t := target{labels: ls.MatchLabels(false, commonmodel.MetricNameLabel).Copy(), up: c}
		id := jobAndInstance(t.labels)
		index[id] = append(index[id], t)
	})
	if err != nil {
		return nil, err
	}

	b.repair.targets[key] = index
	return index, nil
}

// eachCadence is eachSeries for the cadences that a selector with a window sees.
func (b *batch) eachCadence(ctx context.Context, matchers []*labels.Matcher, times interval, window int64, fn func(labels.Labels, cadence)) error {
	return b.eachSeries(ctx, matchers, times, func(ls labels.Labels, samples []promql.FPoint) {
		fn(ls, cadenceOf(samples, window, b.group.spec.Interval.Milliseconds()))
	})
}

// eachSeries calls fn for each series that a query with the scope of ctx would select. fn must not keep the samples.
func (b *batch) eachSeries(ctx context.Context, matchers []*labels.Matcher, times interval, fn func(labels.Labels, []promql.FPoint)) error {
	var samples []promql.FPoint
	var it chunkenc.Iterator
	return b.Engine.Queryable().Each(ctx, times.from, times.to, matchers, func(s storage.Series) error {
		samples = samples[:0]
		it = s.Iterator(it)
		for kind := it.Next(); kind != chunkenc.ValNone; kind = it.Next() {
			sample := promql.FPoint{T: it.AtT()}
			if kind == chunkenc.ValFloat {
				_, sample.F = it.At()
			} else {
				_, h := it.AtFloatHistogram(nil)
				sample.F = h.Sum // It can be a stale marker.
			}
			samples = append(samples, sample)
		}

		fn(s.Labels(), samples)
		return it.Err()
	})
}

// keepGaps discards the buffered samples of a series that lack their input because of an outage. The repair then withdraws
// those that are stored.
func (b *batch) keepGaps(ctx context.Context, key string, s *batchSeries) (err error) {
	s.retain(func(sample promql.Sample) bool {
		if err != nil {
			return false
		}

		var lacking bool
		lacking, err = b.lacksInput(ctx, key, s, sample)
		if err == nil && !lacking {
			lacking, err = b.precedesResumption(ctx, key, s.rule, sample)
		}
		if lacking {
			s.returned[b.stepAt(sample.T)] = false
		}
		return !lacking
	})
	return err
}
