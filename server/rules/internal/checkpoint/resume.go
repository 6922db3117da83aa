package checkpoint

import (
	"cmp"
	"time"

	"github.com/strandline-db/strandline/server/rules/internal/alertstate"
)

// Circumstances describe the start of a group that continues from a checkpoint.
type Circumstances struct {
	Now time.Time
	// Tolerance is the age above which an alert is ignored.
	Tolerance time.Duration
	// ExpectedAge is the maximum age of a checkpoint that was current when the evaluations stopped. It includes the outages
	// since then, which the next evaluation subtracts from the timers.
	ExpectedAge time.Duration
}

// Resume returns the state in which a stored alert continues, or false if it is outdated.
func Resume(e alertstate.Entry, rule alertstate.Rule, c Circumstances) (_ alertstate.Entry, ok bool) {
	// The evaluations that have held an alert since its last notification do not make it more recent.
	seenAt := e.EvaluatedAt
	if !e.HasTimer() {
		seenAt = cmp.Or(e.LastSentAt, seenAt)
	}
	age := c.Now.Sub(seenAt)
	if age > c.Tolerance {
		return alertstate.Entry{}, false
	}

	e.Unconfirmed = true
	if !e.HasTimer() {
		e.ActiveAt = cmp.Or(e.ActiveAt, e.FiredAt.Add(-rule.For)) // Earlier releases have not stored it.
		return e, true
	}

	// Nothing is known about the condition in the remaining time, in which it can have ended and started again.
	unexplained := age - c.ExpectedAge
	if unexplained <= 0 || seenAt.Sub(e.ActiveAt) >= rule.For || !e.UnknownSince.IsZero() {
		return e, true
	}
	e.Pause(unexplained)
	e.EvaluatedAt = seenAt.Add(unexplained)
	return e, unexplained < rule.For
}

// Merge returns an alert with the start time from ALERTS_FOR_STATE, if that is earlier than its own.
func Merge(e, fromSeries alertstate.Entry) alertstate.Entry {
	const precision = time.Second // of the series
	if !e.IsActive() || e.ActiveAt.Sub(fromSeries.ActiveAt) < precision {
		return e
	}

	e.ActiveAt = fromSeries.ActiveAt
	if e.HasTimer() && e.UnknownSince.IsZero() {
		e.Paused = fromSeries.Paused
		e.EvaluatedAt = fromSeries.EvaluatedAt
	}
	return e
}
