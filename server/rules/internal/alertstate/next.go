package alertstate

import (
	"cmp"
	"time"
)

// keepResolved is how long a resolved alert is kept and resent, in case a notification is lost.
const keepResolved = 15 * time.Minute

// Rule has the settings of an alerting rule that affect the state.
type Rule struct{ For, KeepFiringFor time.Duration }

// Result is what an evaluation has shown about the condition of one alert.
type Result uint8

// The results.
const (
	False   Result = iota
	True           // the expression has returned the alert
	Unknown        // samples that could change the result are missing
)

// Observation describes one evaluation for one alert.
type Observation struct {
	At     time.Time
	Result Result

	// Cause names the source of the missing samples, and must be set if the result is Unknown.
	Cause string
	// Limit is the duration of unknown results after which they count as false. Zero means no limit.
	Limit time.Duration
	// LastSample precedes the missing samples, and Expiry is when they no longer make the result unknown. Each can be zero.
	LastSample, Expiry time.Time

	// Downtime is the part of the time since the previous evaluation that does not count toward "for".
	Downtime time.Duration
	// Postponed keeps a pending alert from firing, although its timer runs.
	Postponed bool
	// WasFalse means that the preceding unknown results are now known to have been false.
	WasFalse bool
}

// Next returns the state of an alert after an evaluation, or false if there is no alert any more. It does not change the
// labels, the annotations or the value.
func Next(e Entry, o Observation, rule Rule) (_ Entry, exists bool) {
	e.Rewind(o.At, rule)
	if e.HasTimer() {
		e.Pause(standstill(&e, o))
	}
	e.EvaluatedAt = o.At

	isHoldOver := !e.HeldUntil.IsZero() && !o.At.Before(e.HeldUntil)
	e.HeldBy = ""
	e.SilentSince = time.Time{}
	e.HeldUntil = time.Time{}
	e.EndedWithoutData = false

	isLive := e.HasTimer() || e.State == Firing
	if o.Result == Unknown && isLive {
		e.UnknownSince = cmp.Or(e.UnknownSince, o.At)
		e.ReturnedAt = time.Time{}
		if o.Limit == 0 || o.At.Sub(e.UnknownSince) < o.Limit {
			e.HeldBy = o.Cause
			e.SilentSince = o.LastSample
			e.HeldUntil = holdEnd(e.UnknownSince, o)
			return e, true
		}
		// UnknownSince remains, so that an alert with keep_firing_for is not held a second time.
		return whenFalse(e, o.At, rule, true)
	}

	if o.Result != True {
		e.UnknownSince = time.Time{}
		e.ReturnedAt = time.Time{}
		return whenFalse(e, o.At, rule, isHoldOver)
	}

	wasFalse := o.WasFalse && !e.UnknownSince.IsZero()
	switch {
	case !isLive || e.HasTimer() && wasFalse:
		e = Entry{Alert: Alert{Labels: e.Labels, Annotations: e.Annotations, Value: e.Value, ActiveAt: o.At}, EvaluatedAt: o.At}
	case wasFalse:
		e.ReturnedAt = o.At
	}
	if e.ReturnedAt.IsZero() || o.At.Sub(e.ReturnedAt) >= rule.For {
		e.UnknownSince = time.Time{}
		e.ReturnedAt = time.Time{}
	}
	return whenTrue(e, o, rule), true
}

// holdEnd returns when a hold that has begun at a time ends at the latest, or the zero time if it has no limit.
func holdEnd(begin time.Time, o Observation) time.Time {
	if end := begin.Add(o.Limit); o.Limit != 0 && (o.Expiry.IsZero() || end.Before(o.Expiry)) {
		return end
	}
	return o.Expiry
}

// standstill returns the time that does not count toward "for". That of a hold is added when it ends, so that the state
// does not change with each evaluation.
func standstill(e *Entry, o Observation) time.Duration {
	switch {
	case e.UnknownSince.IsZero():
		return o.Downtime
	case o.Result == True:
		return o.At.Sub(e.UnknownSince)
	}
	return 0
}

func whenTrue(e Entry, o Observation, rule Rule) Entry {
	e.Unconfirmed = false
	e.KeepFiringSince = time.Time{}

	switch elapsed := o.At.Sub(e.ActiveAt) >= rule.For; {
	case e.State == Firing && elapsed:
	case e.State == Firing:
		return pendingAgain(e)
	case elapsed && !o.Postponed:
		e.State = Firing
		e.FiredAt = o.At
	default:
		e.State = Pending
	}
	return e
}

func whenFalse(e Entry, now time.Time, rule Rule, lacksData bool) (_ Entry, exists bool) {
	if e.State == Inactive {
		e.Unconfirmed = false
		return e, now.Sub(e.ResolvedAt) <= keepResolved
	}
	if e.State != Firing {
		return Entry{}, false
	}

	if rule.KeepFiringFor > 0 {
		e.KeepFiringSince = cmp.Or(e.KeepFiringSince, now)
	}
	isKept := rule.KeepFiringFor > 0 && now.Sub(e.KeepFiringSince) < rule.KeepFiringFor
	switch {
	case !isKept:
		e.State = Inactive
		e.ResolvedAt = now
		e.EndedWithoutData = lacksData
		e.UnknownSince = time.Time{}
		e.Unconfirmed = false
	case now.Sub(e.ActiveAt) < rule.For:
		e = pendingAgain(e)
	}
	return e, true
}

// pendingAgain returns the state of a firing alert after the "for" duration of its rule was extended.
func pendingAgain(e Entry) Entry {
	e.State = Pending
	e.FiredAt = time.Time{}
	e.LastSentAt = time.Time{}
	e.KeepFiringSince = time.Time{}
	return e
}
