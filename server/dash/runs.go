package dash

import (
	"cmp"
	"iter"
	"slices"

	"github.com/prometheus/prometheus/model/value"
)

// All times in this file are in milliseconds. server/api/DESIGN.md describes the rules.
const (
	// The longest time between two samples of a run is hourlyInterval, or dailyInterval if some series is that sparse. Reads
	// must look that far around each instant, so the longer one is slower.
	hourlyInterval = 65 * 60 * 1000
	dailyInterval  = 26 * 60 * 60 * 1000
	// recentSpacings is the number of spacings that determine the interval. The last one alone can be short, because
	// OpenTelemetry SDKs export once more when they shut down.
	recentSpacings = 4
	// deliveryDelay allows for the batching of collectors and remote write.
	deliveryDelay = 10 * 1000
)

// run is a sequence of samples of one series without a gap or a staleness marker.
type run struct {
	first, last int64
	interval    int64 // 0 for a single sample
	hasMarker   bool  // a staleness marker follows
	marker      int64
	// until is the time from which the last sample no longer counts. It is set by endRuns.
	until int64

	from, to int // the indexes of its samples, half-open
}

// runsOf returns the runs of a series.
func runsOf(t []int64, v []float64, lookback, maxInterval int64) iter.Seq[run] {
	return func(yield func(run) bool) {
		for from := 0; from < len(t); {
			if value.IsStaleNaN(v[from]) {
				from++
				continue
			}

			to := from + 1
			for to < len(t) && !value.IsStaleNaN(v[to]) && !isGap(t, to, lookback, maxInterval) {
				to++
			}

			r := run{first: t[from], last: t[to-1], from: from, to: to}
			for i := max(from+1, to-recentSpacings); i < to; i++ {
				r.interval = max(r.interval, t[i]-t[i-1])
			}
			if to < len(t) && value.IsStaleNaN(v[to]) && t[to]-r.last <= max(lookback, r.interval) {
				r.hasMarker = true
				r.marker = t[to]
			}

			if !yield(r) {
				return
			}
			from = to
		}
	}
}

// isGap reports whether the time before the sample at index i is too long for the previous sample to count.
func isGap(t []int64, i int, lookback, maxInterval int64) bool {
	spacing := t[i] - t[i-1]
	if spacing <= lookback {
		return false
	}

	usual := spacing
	if i > 1 {
		usual = min(usual, t[i-1]-t[i-2])
	}
	if i+1 < len(t) {
		usual = min(usual, t[i+1]-t[i])
	}
	return spacing > maxInterval || 2*spacing > 5*usual
}

// observation describes the read that has found some runs.
type observation struct {
	from, now int64 // the start of the read, exclusive, and the present
	// hold is how long a single sample counts.
	hold int64
}

// endRuns sets until in the runs of all series of a metric.
func endRuns(runs []*run, o observation) {
	if len(runs) == 0 {
		return
	}
	newest := slices.MaxFunc(runs, func(a, b *run) int { return cmp.Compare(a.last, b.last) }).last
	youngest := slices.MaxFunc(runs, func(a, b *run) int { return cmp.Compare(a.first, b.first) })

	var overdue []*run
	for _, r := range runs {
		r.until = r.endWithoutSuccessor(o, youngest.mayFollow(r, o))

		// The clock cannot show that a sample is overdue, because all samples arrive with a delay.
		if r.interval > 0 && (r.hasMarker || r.last+r.interval <= newest) {
			overdue = append(overdue, r)
		}
	}
	endAtSuccessors(overdue, slices.Clone(runs), o)
}

// endWithoutSuccessor returns until for a run that no other replaces. isRedeployed reports that another run has started since it ended.
func (r *run) endWithoutSuccessor(o observation, isRedeployed bool) int64 {
	if r.hasMarker {
		return r.marker
	}
	if r.interval == 0 {
		return r.last + o.hold
	}

	due := r.last + r.interval
	deadline := due + r.interval + deliveryDelay
	if !isRedeployed { // Nothing distinguishes it from a sender with a backlog.
		deadline = max(deadline, r.last+o.hold)
	}
	if o.now < deadline { // It may only be late.
		return deadline
	}
	return due
}

// endAtSuccessors gives each ended run the earliest free run that starts around its end, and ends it there. It reorders both lists.
func endAtSuccessors(ended, successors []*run, o observation) {
	slices.SortFunc(ended, func(a, b *run) int { return cmp.Compare(a.last-a.interval, b.last-b.interval) })
	slices.SortFunc(successors, func(a, b *run) int { return cmp.Compare(a.first, b.first) })

	for _, r := range ended {
		for len(successors) > 0 && !successors[0].mayFollow(r, o) {
			successors = successors[1:]
		}
		if len(successors) > 0 && successors[0].first <= r.last+2*r.interval {
			r.until = max(successors[0].first, r.last+1)
			successors = successors[1:]
		}
	}
}

// mayFollow reports whether a run is new enough to replace one that has ended.
func (r *run) mayFollow(ended *run, o observation) bool {
	mayBeOlder := r.first-ended.interval <= o.from // The read may have missed its earlier samples.
	return !mayBeOlder && r.first > ended.last-ended.interval && r.last > ended.last
}
