package targets

import (
	"time"

	"github.com/prometheus/prometheus/model/labels"

	"github.com/strandline-db/strandline/server/rules/internal/inputs"
)

const (
	// minSlack is the minimum by which a sample can be later than usual without indicating a pause. It is the sum of
	// Prometheus' default scrape timeout and batch deadline.
	minSlack = 15 * time.Second
	// settleTime is how long a target remains silent after its up has become current. A sender has several queues, so
	// its other series can arrive later.
	settleTime = 30 * time.Second
	// gapMemory is how long a gap is remembered for the ranges that are longer than a read.
	gapMemory = time.Hour
)

// Target is the state of a scrape target at one read. It is immutable once its Table has been built.
type Target struct {
	labels   labels.Labels // of its series up
	timeline Timeline
	readAt   time.Time
	grace    time.Duration
	lag      lag
	pause    pause // the latest
	// advancedAt is the last read that has found a newer sample than the one before.
	advancedAt time.Time
}

// pause is a time in which the samples of a target were much later than usual.
type pause struct {
	lastSample time.Time     // before it; zero if there is no pause
	seenAt     time.Time     // the last read during it
	overdue    time.Duration // the longest time for which a sample was overdue
}

// Labels returns the labels of its series up.
func (t *Target) Labels() labels.Labels { return t.labels }

// slack returns by how much a sample can be later than usual without indicating a pause. A scrape can take a whole interval.
func (t *Target) slack() time.Duration { return max(minSlack, t.timeline.Interval) }

// begin initializes a target that the previous read did not have. If its series is new, it has no backlog, so its age is
// the lag of its sender.
func (t *Target) begin() {
	const maxNewSamples = 2
	if age := t.readAt.Sub(t.timeline.Last); t.timeline.samples <= maxNewSamples && age <= maxLag {
		t.lag.usual = age
	}
	t.observe(time.Time{})
}

// continueFrom updates the facts that span reads. The current read has begun at a time.
func (t *Target) continueFrom(previous *Target, from time.Time) {
	t.lag = previous.lag
	t.pause = previous.pause
	t.advancedAt = previous.advancedAt
	if t.timeline.Last.After(previous.timeline.Last) {
		t.advancedAt = t.readAt
	}

	if !t.timeline.measured {
		t.timeline.Interval = previous.timeline.Interval
		t.timeline.measured = previous.timeline.measured
	}

	for _, gap := range previous.timeline.Gaps {
		if gap.From.Before(from) && t.readAt.Sub(gap.To) < gapMemory {
			t.timeline.Gaps = append(t.timeline.Gaps, gap)
		}
	}
	t.observe(previous.readAt)
}

// observe updates the lag and the pause.
func (t *Target) observe(previousRead time.Time) {
	if t.timeline.Ended {
		t.pause = pause{}
		return
	}

	tolerance := t.timeline.maxStep() + t.slack()
	raised := t.lag.observe(t.readAt, t.readAt.Sub(t.timeline.Last), tolerance, t.grace)
	if raised && t.pause.overdue <= t.lag.usual+t.slack() { // The sender is only late.
		t.pause = pause{}
	}

	overdue := t.readAt.Sub(t.timeline.Deadline())
	if overdue <= t.lag.usual+t.slack() {
		return
	}
	if t.pause.lastSample.IsZero() || !t.pause.seenAt.Equal(previousRead) {
		t.pause = pause{lastSample: t.timeline.Last}
	}
	t.pause.seenAt = t.readAt
	t.pause.overdue = max(t.pause.overdue, overdue)
}

// Query describes the samples that an evaluation reads.
type Query struct {
	At    time.Time // the end of the times that it reads
	Range inputs.Range
	// Delay is how long after its query time the evaluation has run.
	Delay time.Duration
}

// Kind is the reason why a target is silent.
type Kind uint8

// The kinds. Among many targets, there is almost always one that is not Paused, but has one of the others.
const (
	// Paused means that the samples are much later than usual, or have only just become current.
	Paused Kind = iota
	// Unfilled means that a range has a gap for which no samples have arrived, as after a sender was down.
	Unfilled
	// Due means that the latest sample has not arrived. That can be the beginning of a pause, or a slow scrape.
	Due
)

// Silence describes the missing samples of a target.
type Silence struct {
	Kind Kind
	// LastSample precedes the missing ones.
	LastSample time.Time
	// Since is the earliest query time whose result can lack them.
	Since time.Time
	// Cause is the earliest query time whose result the same event can have affected. A pause precedes the gap that it leaves.
	Cause time.Time
	// Limit is how long an alert may wait for them.
	Limit time.Duration
	// Resumed means that the target has become current since.
	Resumed bool
}

// Silence reports whether a query lacks samples that it would usually have. It does not once they have been missing
// for the grace period.
func (t *Target) Silence(q Query) (_ Silence, ok bool) {
	if t.timeline.Ended || !t.timeline.measured { // Without an interval, no sample is known to be missing.
		return Silence{}, false
	}

	if t.isPaused(q) {
		since := t.pause.lastSample.Add(t.timeline.Interval + max(0, t.lag.usual-q.Delay))
		if !t.hasExpired(since, q) {
			resumed := t.timeline.Last.After(t.pause.lastSample)
			return Silence{Kind: Paused, LastSample: t.pause.lastSample, Since: since, Cause: since, Limit: t.grace, Resumed: resumed}, true
		}
	}

	if s, ok := t.unfilledGap(q); ok {
		return s, true
	}

	// A range of two intervals has no rate as soon as one sample is missing. A query always lacks those of a late sender.
	since := t.timeline.Last.Add(t.timeline.Interval)
	isExpected := !t.isLate() || t.lag.usual <= q.Delay
	if isExpected && q.At.After(since) && !t.hasExpired(since, q) {
		return Silence{Kind: Due, LastSample: t.timeline.Last, Since: since, Cause: since, Limit: t.grace}, true
	}
	return Silence{}, false
}

// hasExpired reports whether samples have been missing for the grace period. It also considers the time of the read, because
// the query can be the earlier one of a recording rule.
func (t *Target) hasExpired(since time.Time, q Query) bool {
	return max(q.At.Sub(since), t.readAt.Sub(since)-q.Delay) >= t.grace
}

// isPaused reports whether a pause affects a query, or has done so within settleTime.
func (t *Target) isPaused(q Query) bool {
	isRecent := q.At.Add(q.Delay).Sub(t.pause.seenAt) < settleTime
	exceedsDelay := t.pause.overdue > q.Delay+t.slack()
	hasBegun := q.At.Sub(t.pause.lastSample) > t.timeline.Interval
	return isRecent && exceedsDelay && hasBegun
}

// unfilledGap returns the gap that has affected a query for the longest time. An alert can wait for it beyond the grace
// period, because the range is certain to be refilled.
func (t *Target) unfilledGap(q Query) (found Silence, ok bool) {
	for _, gap := range t.timeline.Gaps {
		since, affects := gap.Affects(q.At, q.Range)
		isTolerated := gap.To.Sub(gap.From) <= t.grace+t.timeline.Interval
		if affects && isTolerated && (!ok || since.Before(found.Since)) {
			found = Silence{Kind: Unfilled, LastSample: gap.From, Since: since, Limit: t.grace + min(q.Range.Length, t.grace), Resumed: true}
			found.Cause = since
			if gap.To.Sub(gap.From) > t.timeline.maxStep()+t.slack() {
				found.Cause = gap.From
			}
			ok = true
		}
	}
	return found, ok
}

// isLate reports whether the sender is always late.
func (t *Target) isLate() bool { return t.lag.usual > t.slack() }

// isGone reports whether the target has been silent for the grace period.
func (t *Target) isGone() bool {
	return t.readAt.Sub(t.timeline.Deadline())-t.lag.usual > t.grace-t.timeline.Interval
}
