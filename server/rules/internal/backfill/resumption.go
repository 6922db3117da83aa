package backfill

import (
	"context"
	"slices"
	"time"

	"github.com/prometheus/prometheus/model/labels"
	"github.com/prometheus/prometheus/model/value"
	"github.com/prometheus/prometheus/promql"

	"github.com/strandline-db/strandline/server/rules/internal/arrival"
	"github.com/strandline-db/strandline/shard/model"
)

// The first slots after an outage of Strandline can precede the first scrapes. If the outage was about as long as the lookback, or
// longer, live evaluation has not seen those series, and has recorded the outage as one of their targets.
//
// Live evaluation cannot omit these results, because it does not know whether a series will resume, and alerts can depend on
// them. A later repair withdraws them, when the stored samples show the gap and no alert can read them as the latest result.
//
// The results after a shorter outage are kept, as in Prometheus. The lookback bridges their gap, so a withdrawal would make a
// recorded series disappear. After a long outage, it only extends the time in which that series is absent.

const (
	// longScrapeInterval is the longest scrape interval that is taken into account. It is the default of Prometheus.
	longScrapeInterval = time.Minute
	// resumeTime is the time that a series gets to resume after an outage. A rate requires two scrapes.
	resumeTime = 2 * longScrapeInterval
	// MinOutage keeps an ordinary restart from withdrawing results if the lookback is short.
	MinOutage = 4 * time.Minute
)

// resumption is the time around the end of an outage in which live evaluation can have lacked series.
type resumption struct {
	outage, slots Period
}

// planResumptions finds the resumptions that concern the repair. It requests another repair for those whose results a live
// evaluation can still read with an instant selector.
func (r *repairState) planResumptions(lookback time.Duration) {
	for _, outage := range r.Outages {
		if outage.To.Sub(outage.From) < max(lookback-longScrapeInterval, MinOutage) {
			continue
		}

		// A slot before the end can have waited for it.
		slots := Period{From: outage.To.Add(-arrival.MaxWait), To: outage.To.Add(r.Group.Offset + resumeTime)}
		if r.To.Before(outage.From) || r.From.After(slots.To) {
			continue
		}

		if decidedAt := slots.To.Add(r.Group.Interval + arrival.MaxWait); r.started.Before(decidedAt) {
			r.noteUndecided(slots.From, decidedAt)
			r.noteUndecided(slots.To, decidedAt)
			continue
		}
		r.resumptions = append(r.resumptions, resumption{outage: outage, slots: slots})
	}
}

// unseenInput has the times at which a selector has not seen some of its series because of an outage.
type unseenInput struct {
	ruleInput
	times map[uint64]intervals // by inputs.Binding.Key
}

// precedesResumption reports whether a result of a rule depends on a series that had not resumed after an outage.
func (b *batch) precedesResumption(ctx context.Context, key string, r *plannedRule, sample promql.Sample) (bool, error) {
	if isStaleMarker(sample) {
		return false, nil
	}

	t := b.timeOf(b.stepAt(sample.T))
	slot := t.Add(b.group.spec.Offset)
	for index, candidate := range b.repair.resumptions {
		if !candidate.slots.contains(slot) {
			continue
		}

		unseen, err := b.unseenInputs(ctx, r, index)
		if err != nil {
			return false, err
		}

		result := model.LabelsOf(key)
		affects := func(in unseenInput) bool { return in.affects(in.times, result, t.UnixMilli()-in.offset) }
		if slices.ContainsFunc(unseen, affects) {
			return true, nil
		}
	}
	return false, nil
}

// unseenInputs reads the input of a rule for one resumption. It does so once per batch, because the previous rules of the batch
// can have withdrawn some of it.
func (b *batch) unseenInputs(ctx context.Context, r *plannedRule, index int) ([]unseenInput, error) {
	key := deliveryKey{rule: r, downtime: index}
	if list, known := b.unseen[key]; known {
		return list, nil
	}

	var list []unseenInput
	for _, in := range r.timedInputs {
		found, err := b.readUnseen(ctx, in, b.repair.resumptions[index].outage)
		if exceedsLimit(err) { // One rule must not prevent the repair of the others.
			b.warn("resumption", "the first results of "+r.spec.Name+" after an outage are kept, because its input is too large to check: "+err.Error())
			continue
		}
		if err != nil {
			return nil, err
		}
		list = append(list, found)
	}

	b.unseen[key] = list
	return list, nil
}

func (b *batch) readUnseen(ctx context.Context, in ruleInput, outage Period) (unseenInput, error) {
	lookback := b.Engine.Options().LookbackDelta
	view := selectorView{reach: lookback.Milliseconds(), isInstant: in.window == 0, needsTwoSamples: in.needsTwoSamples}
	if in.window > 0 {
		view.reach = in.window
	}

	found := unseenInput{ruleInput: in, times: map[uint64]intervals{}}
	times := Period{From: outage.From.Add(-lookback), To: outage.To.Add(resumeTime + lookback)}.milliseconds()
	targets, err := b.readTargets(ctx, times)
	if err != nil {
		return found, err
	}

	err = b.eachSeries(ctx, in.matchers, times, func(ls labels.Labels, samples []promql.FPoint) {
		unseen := view.unseenTimes(samples, usualSpacing(samples, b.group.spec.Interval.Milliseconds()), outage.milliseconds())
		if up, known := targets.of(ls); known { // While its target is scraped, a gap has another cause.
			unseen = unseen.intersection(up.holes)
		}
		if len(unseen) > 0 {
			addTo(found.times, in.binding.Key(ls), unseen)
		}
	})
	return found, err
}

// selectorView describes which samples make a series visible to a selector.
type selectorView struct {
	reach           int64 // its range or the lookback, in milliseconds
	isInstant       bool  // A stale marker hides the series.
	needsTwoSamples bool
}

// unseenTimes returns the gap of a series if that has made it invisible, began with an outage, and ended soon after it. It returns
// the whole gap, so that no result remains between the outage and the withdrawn ones.
func (v selectorView) unseenTimes(samples []promql.FPoint, spacing int64, outage interval) intervals {
	isValue := func(p promql.FPoint) bool { return !value.IsStaleNaN(p.F) }
	resumed := slices.IndexFunc(samples, func(p promql.FPoint) bool { return isValue(p) && p.T > outage.from+2*spacing })
	if resumed < 0 || samples[resumed].T > outage.to+resumeTime.Milliseconds()+spacing {
		return nil
	}

	last := resumed - 1
	for last >= 0 && !isValue(samples[last]) {
		last--
	}
	if last < 0 || samples[last].T < outage.from-2*spacing || samples[last+1].T-samples[last].T <= 2*spacing {
		return nil // The series is new, had ended before the outage, or was delivered during it.
	}

	end := samples[resumed].T
	if v.needsTwoSamples {
		end = min(timeAt(samples, resumed+1), end+2*spacing)
	}

	hasMarkers := last+1 < resumed // They can stand for withdrawn results.
	if end-samples[last].T <= v.reach && !(v.isInstant && hasMarkers) {
		return nil
	}
	return intervals{{from: samples[last].T + spacing, to: end - 1}}
}
