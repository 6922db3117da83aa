package backfill

import (
	"context"
	"math/big"
	"slices"
	"time"

	commonmodel "github.com/prometheus/common/model"
	"github.com/prometheus/prometheus/model/labels"
	"github.com/prometheus/prometheus/promql"
	"github.com/prometheus/prometheus/promql/parser"
	"github.com/prometheus/prometheus/storage"

	"github.com/strandline-db/strandline/server/auth"
	"github.com/strandline-db/strandline/server/rules/internal/inputs"
	"github.com/strandline-db/strandline/server/rules/internal/repair"
	"github.com/strandline-db/strandline/server/rules/internal/targets"
	"github.com/strandline-db/strandline/shard/model"
	"github.com/strandline-db/strandline/shard/model/scope"
)

// The cause of a missed evaluation usually loses scrapes too. A rule would then record the lost samples as an outage of their
// targets. A repair therefore adds a result to a missed slot only if the stored samples show that its input was delivered:
//
//   - Some input series is current at that time.
//   - No series that can affect the result is interrupted there.
//
// The series "up" records each scrape. While a target has it, its other series are current even if they have no samples.

// inputsOf returns the selectors of a preprocessed expression, except for those that read a fixed time. Their bindings apply
// to the stored results.
func (r *plannedRule) inputsOf(expr parser.Expr) []inputs.Selector {
	added := []string{auth.TeamLabel}
	r.outputLabels().Range(func(l labels.Label) { added = append(added, l.Name) })

	list := slices.DeleteFunc(inputs.Of(expr), func(s inputs.Selector) bool { return s.Fixed || s.Filter })
	for i := range list {
		list[i].Binding = list[i].Binding.Without(added...)
	}
	return list
}

// delivery describes the input of a rule at some consecutive missed slots. Its sets have one bit per slot.
type delivery struct {
	first  time.Time // the slot of bit 0
	slots  int
	inputs []*inputDelivery
	// settled is when a series that has not continued after those slots counts as ended. No scrape interval is longer.
	settled time.Time
}

// inputDelivery has the slots at which some series of a selector has each presence.
type inputDelivery struct {
	inputs.Selector
	current              big.Int
	interrupted, overdue slotsByKey
}

// slotsByKey has a set of slots for each inputs.Binding.Key.
type slotsByKey map[uint64]*big.Int

func (sets slotsByKey) add(key uint64, slot int) {
	if sets[key] == nil {
		sets[key] = new(big.Int)
	}
	sets[key].SetBit(sets[key], slot, 1)
}

// deliveryKey identifies the input of a rule around an element of repairState.downtimes.
type deliveryKey struct {
	rule     *plannedRule
	downtime int
}

// lacksInput reports whether a sample of s.rule would fill a missed slot for which its input was not delivered.
func (b *batch) lacksInput(ctx context.Context, key string, s *batchSeries, sample promql.Sample) (bool, error) {
	step := b.stepAt(sample.T)
	slot := b.timeOf(step).Add(b.group.spec.Offset)
	hasSlot := func(s repair.Span) bool { return s.Contains(slot.UnixMilli()) }
	isStored := s.previous != nil && s.previous[step].hasResult
	if isStored || len(s.rule.timedInputs) == 0 || !slices.ContainsFunc(b.repair.Missed, hasSlot) {
		return false, nil
	}

	d, err := b.deliveryOf(ctx, s.rule, slices.IndexFunc(b.repair.downtimes, hasSlot))
	if err != nil {
		return true, err
	}

	var current, interrupted, overdue bool
	result := model.LabelsOf(key)
	index := int(slot.Sub(d.first) / b.group.spec.Interval)
	for _, in := range d.inputs {
		current = current || in.current.Bit(index) == 1
		interrupted = interrupted || in.affects(in.interrupted, result, index)
		overdue = overdue || in.affects(in.overdue, result, index)
	}

	// A stale marker needs no current series, because the last one can have ended.
	if interrupted || !current && !isStaleMarker(sample) {
		return true, nil
	}

	if overdue && b.repair.started.Before(d.settled) {
		b.repair.Postponed = b.repair.Postponed.Union(repair.Span{From: slot.UnixMilli(), To: slot.UnixMilli()})
		b.repair.PostponedUntil = max(b.repair.PostponedUntil, d.settled.UnixMilli())
		return true, nil
	}
	return false, nil
}

// affects reports whether the series that can affect a result have a slot in their sets.
func (in *inputDelivery) affects(sets slotsByKey, result labels.Labels, slot int) bool {
	if len(sets) == 0 {
		return false
	}
	return slices.ContainsFunc(inputs.Variants(result), func(ls labels.Labels) bool {
		set := sets[in.Binding.Key(ls)]
		return set != nil && set.Bit(slot) == 1
	})
}

// deliveryOf reads the input of a rule around one downtime, once per repair.
func (b *batch) deliveryOf(ctx context.Context, r *plannedRule, downtime int) (*delivery, error) {
	key := deliveryKey{rule: r, downtime: downtime}
	if known := b.repair.deliveries[key]; known != nil {
		return known, nil
	}

	missed := b.repair.downtimes[downtime]
	lookback := b.Engine.Options().LookbackDelta.Milliseconds()
	d := &delivery{settled: time.UnixMilli(missed.To + lookback)}
	d.first = b.group.spec.Live.Slot(time.UnixMilli(max(missed.From, b.repair.Part.From)))
	last := time.UnixMilli(min(missed.To, b.repair.Part.To))
	d.slots = int(last.Sub(d.first)/b.group.spec.Interval) + 1

	for _, in := range r.timedInputs {
		offset := (b.group.spec.Offset + in.Offset).Milliseconds()
		found, err := b.readDelivery(ctx, d, in, repair.Span{From: missed.From - offset - lookback, To: missed.To - offset + lookback})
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

// readDelivery returns the presence of a selector's series at the slots of d. It derives that from their samples at some times.
func (b *batch) readDelivery(ctx context.Context, d *delivery, in inputs.Selector, times repair.Span) (*inputDelivery, error) {
	index, err := b.readTargets(ctx, times)
	if err != nil {
		return nil, err
	}

	found := &inputDelivery{Selector: in, interrupted: slotsByKey{}, overdue: slotsByKey{}}
	first := d.first.Add(-b.group.spec.Offset - in.Offset)
	err = b.eachTimeline(ctx, in.Matchers, times, func(ls labels.Labels, series *targets.Timeline) {
		up := index.of(ls)
		key := in.Binding.Key(ls)
		for slot := range d.slots {
			switch presenceOf(series, up, first.Add(time.Duration(slot)*b.group.spec.Interval), in.Window) {
			case targets.Current:
				found.current.SetBit(&found.current, slot, 1)
			case targets.Interrupted:
				found.interrupted.add(key, slot)
			case targets.Overdue:
				found.overdue.add(key, slot)
			}
		}
	})
	return found, err
}

// presenceOf returns the presence of a series. If the series up of its target is not nil, only lost scrapes count as missing.
func presenceOf(series, up *targets.Timeline, at time.Time, window time.Duration) targets.Presence {
	own := series.PresenceAt(at, window)
	if up == nil || own == targets.Current || own == targets.NotStarted {
		return own
	}

	const shortestWindow = time.Millisecond // It bridges no missing scrape.
	scrapes := up.PresenceAt(at, shortestWindow)
	if scrapes == targets.Overdue || own == targets.Ended && scrapes != targets.Current {
		return own
	}
	return scrapes
}

// target has the labels of a series "up" without its name, and its timeline.
type target struct {
	labels labels.Labels
	up     *targets.Timeline
}

// targetIndex lists targets by their address, which several senders can share.
type targetIndex map[targets.Address][]target

// of returns the timeline of the target that a series belongs to, or nil.
func (x targetIndex) of(series labels.Labels) *targets.Timeline {
	for _, t := range x[targets.AddressOf(series)] {
		if hasAll(series, t.labels) {
			return t.up
		}
	}
	return nil
}

// targetsKey identifies a targetIndex by the scope and the times for which it was read.
type targetsKey struct {
	scope string
	times repair.Span
}

// readTargets returns the targets in the scope of ctx. It reads them once per repair.
func (b *batch) readTargets(ctx context.Context, times repair.Span) (targetIndex, error) {
	key := targetsKey{scope: scope.Of(ctx).String(), times: times}
	if known := b.repair.targets[key]; known != nil {
		return known, nil
	}

	up := []*labels.Matcher{{Type: labels.MatchEqual, Name: commonmodel.MetricNameLabel, Value: "up"}}
	index := targetIndex{}
	err := b.eachTimeline(ctx, up, times, func(ls labels.Labels, timeline *targets.Timeline) {
		t := target{labels: ls.MatchLabels(false, commonmodel.MetricNameLabel).Copy(), up: timeline}
		address := targets.AddressOf(t.labels)
		index[address] = append(index[address], t)
	})
	if err != nil {
		return nil, err
	}

	b.repair.targets[key] = index
	return index, nil
}

// eachTimeline calls fn for each series that a query with the scope of ctx would select.
func (b *batch) eachTimeline(ctx context.Context, matchers []*labels.Matcher, times repair.Span, fn func(labels.Labels, *targets.Timeline)) error {
	var reader targets.TimelineReader
	return b.Engine.Queryable().Each(ctx, times.From, times.To, matchers, func(s storage.Series) error {
		timeline, err := reader.Read(s)
		if err == nil {
			fn(s.Labels(), &timeline)
		}
		return err
	})
}

// keepGaps discards the buffered samples of a series that lack their input because of an outage.
func (b *batch) keepGaps(ctx context.Context, key string, s *batchSeries) (err error) {
	s.retain(func(sample promql.Sample) bool {
		if err != nil {
			return false
		}

		var lacking bool
		lacking, err = b.lacksInput(ctx, key, s, sample)
		if lacking {
			s.returned[b.stepAt(sample.T)] = false
		}
		return !lacking
	})
	return err
}
