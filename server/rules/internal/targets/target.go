package targets

import (
	"time"

	"github.com/prometheus/prometheus/model/labels"
)

const (
	// minSlack is the minimum by which a sample can be later than usual without indicating a pause. It is the sum of
	// Prometheus' default scrape timeout and batch deadline.
	minSlack = 15 * time.Second
	// settleTime is how long a target remains silent after its up has become current. A sender has several queues, so
	// its other series can arrive later.
	settleTime = 30 * time.Second
)

// Target is the state of a scrape target at one read. It is immutable once its Table has been built.
type Target struct {
	labels   labels.Labels // of its series up
	timeline Timeline
	readAt   time.Time
	grace    time.Duration
	lag      lag
	pause    pause // the latest
}

// pause is a time in which the samples of a target were much later than usual.
type pause struct {
	lastSample time.Time     // before it; zero if there is no pause
	seenAt     time.Time     // the last read during it
	overdue    time.Duration // the longest time for which a sample was overdue
}

// slack returns by how much a sample can be later than usual without indicating a pause. A scrape can take a whole interval.
func (t *Target) slack() time.Duration { return max(minSlack, t.timeline.Interval) }

// continueFrom updates the facts that span reads. previous is nil if the target is new.
func (t *Target) continueFrom(previous *Target) {
	if previous != nil {
		t.lag = previous.lag
		t.pause = previous.pause
		if !t.timeline.measured {
			t.timeline.Interval = previous.timeline.Interval
		}
	}
	if t.timeline.Ended {
		t.pause = pause{}
		return
	}

	tolerance := t.timeline.Due().Sub(t.timeline.Last) + t.slack()
	raised := t.lag.observe(t.readAt, t.readAt.Sub(t.timeline.Last), tolerance, t.grace)
	if raised && t.pause.overdue <= t.lag.usual+t.slack() { // The sender is only late.
		t.pause = pause{}
	}

	overdue := t.readAt.Sub(t.timeline.Due())
	if overdue <= t.lag.usual+t.slack() {
		return
	}
	if t.readAt.Sub(t.pause.seenAt) > settleTime && !t.timeline.Last.Equal(t.pause.lastSample) {
		t.pause = pause{lastSample: t.timeline.Last}
	}
	t.pause.seenAt = t.readAt
	t.pause.overdue = max(t.pause.overdue, overdue)
}

// Query describes the samples that an evaluation reads.
type Query struct {
	At      time.Time       // the end of the times that it reads
	Windows []time.Duration // the lengths of its ranges
	// Delay is how long after its query time the evaluation has run.
	Delay time.Duration
}

// Silence describes the missing samples of a target.
type Silence struct {
	// LastSample precedes the missing ones.
	LastSample time.Time
	// Since is the earliest query time whose result can lack them.
	Since time.Time
	// Limit is how long an alert may wait for them.
	Limit time.Duration
}

// Silence reports whether a query lacks samples that it would usually have. It does not once they have been missing
// for the grace period.
func (t *Target) Silence(q Query) (_ Silence, ok bool) {
	if t.timeline.Ended {
		return Silence{}, false
	}

	// A sender that is always late lacks only the samples that would usually have arrived.
	missing := min(q.At.Sub(t.timeline.Due()), t.readAt.Sub(t.timeline.Due())-t.lag.usual)
	if missing > t.slack() || t.isCatchingUp(q) {
		last := t.timeline.Last
		if t.isCatchingUp(q) {
			last = t.pause.lastSample
		}
		s := Silence{LastSample: last, Since: last.Add(t.timeline.Interval + max(0, t.lag.usual-q.Delay)), Limit: t.grace}
		return s, q.At.Sub(s.Since) < t.grace
	}

	if s, ok := t.truncation(q); ok {
		return s, true
	}

	// This can be the beginning of a pause, or a slow scrape. Among many targets, there is always one of those, so an alert
	// waits only until the difference is known.
	if missing > 0 && t.lag.usual <= q.Delay {
		return Silence{LastSample: t.timeline.Last, Since: t.timeline.Due(), Limit: t.slack()}, true
	}
	return Silence{}, false
}

// isCatchingUp reports whether a pause has recently affected queries like q.
func (t *Target) isCatchingUp(q Query) bool {
	ranAt := q.At.Add(q.Delay)
	return ranAt.Sub(t.pause.seenAt) < settleTime && t.pause.overdue > q.Delay+t.slack() && q.At.Sub(t.pause.lastSample) > t.timeline.Interval
}

// truncation returns the latest gap in which a range of the query begins. A sender that was down has no samples to fill it.
// An alert can then wait beyond the grace period, because the evidence is certain to arrive.
func (t *Target) truncation(q Query) (found Silence, ok bool) {
	for _, gap := range t.timeline.Gaps {
		if gap.To.Sub(gap.From) > t.grace+t.timeline.Interval {
			continue
		}
		for _, window := range q.Windows {
			since, truncated := gap.Truncation(q.At, window)
			since = since.Add(t.timeline.Interval)
			if truncated && since.After(found.Since) {
				found = Silence{LastSample: gap.From, Since: since, Limit: t.grace + min(window, t.grace)}
				ok = true
			}
		}
	}
	return found, ok
}

// isIrregular reports whether any query can lack samples of the target.
func (t *Target) isIrregular() bool {
	isOverdue := t.readAt.Sub(t.timeline.Due()) > t.lag.usual
	hasPaused := t.readAt.Sub(t.pause.seenAt) < t.grace
	return !t.timeline.Ended && (isOverdue || hasPaused || len(t.timeline.Gaps) > 0)
}

// isLate reports whether the sender is always late.
func (t *Target) isLate() bool { return t.lag.usual > t.slack() }

// isGone reports whether the target has been silent for the grace period.
func (t *Target) isGone() bool {
	return t.readAt.Sub(t.timeline.Due())-t.lag.usual > t.grace-t.timeline.Interval
}
