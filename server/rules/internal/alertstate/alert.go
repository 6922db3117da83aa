package alertstate

import (
	"time"

	"github.com/prometheus/prometheus/model/labels"
)

// State is the stage of an alert.
type State uint8

// The states, in ascending order of urgency. Their values are part of the handover message.
const (
	// Unevaluated means that only a start time is known, from a source that can also have the alerts of other rules.
	// It is used if the rule returns an alert with the same labels.
	Unevaluated State = iota
	Inactive
	Pending
	Firing
)

// String returns Prometheus' name of the state.
func (s State) String() string {
	return [...]string{"unknown", "inactive", "pending", "firing"}[s]
}

// Alert is one instance of an alerting rule: a label set that its expression has returned.
type Alert struct {
	State               State
	Labels, Annotations labels.Labels
	Value               float64 // of the last evaluation that has returned it

	ActiveAt        time.Time // the start of its "for" duration
	FiredAt         time.Time // zero if it has not fired
	ResolvedAt      time.Time // zero while it is active
	KeepFiringSince time.Time // zero unless only keep_firing_for keeps it firing
	LastSentAt      time.Time
	ValidUntil      time.Time // when Alertmanager resolves it unless it is sent again
}

// Entry is the complete state of an alert. The zero value means that there is no alert.
type Entry struct {
	Alert
	// EvaluatedAt is the time of the last evaluation, or zero if that is not known.
	EvaluatedAt time.Time
	// Paused is the time that did not count toward "for". It has been added to ActiveAt.
	Paused time.Duration
	// UnknownSince is the first of the consecutive evaluations with an unknown result, or zero.
	UnknownSince time.Time
	// ReturnedAt is set while the expression of a firing alert has been true for less than "for", after its unknown results
	// have turned out to be false. UnknownSince remains meanwhile, so that spikes cannot extend a hold. It is not stored.
	ReturnedAt time.Time
	// HeldBy is the Observation.Cause that keeps the alert in its state, or empty.
	HeldBy string
	// SilentSince is the last sample before a hold, and HeldUntil its latest end. Each can be zero, and neither is stored.
	SilentSince, HeldUntil time.Time
	// EndedWithoutData means that the last evaluation has resolved the alert although its samples are still missing.
	EndedWithoutData bool
	// Unconfirmed means that the alert was restored, and no evaluation has returned or resolved it since.
	Unconfirmed bool
}

// IsActive reports whether the alert is pending or firing.
func (e *Entry) IsActive() bool { return e.State >= Pending }

// HasTimer reports whether the alert has a start time, and is waiting for its "for" duration.
func (e *Entry) HasTimer() bool {
	return e.State == Pending || e.State == Unevaluated && !e.ActiveAt.IsZero()
}

// StartedAt returns when the expression first returned the alert.
func (e *Entry) StartedAt() time.Time { return e.ActiveAt.Add(-e.Paused) }

// Pause excludes a duration from the wait of a pending alert.
func (e *Entry) Pause(d time.Duration) {
	e.ActiveAt = e.ActiveAt.Add(d)
	e.Paused += d
}

// MayHaveExpired reports whether Alertmanager may have resolved a restored alert. It must not fire again without evidence.
func (e *Entry) MayHaveExpired(now time.Time) bool {
	return e.Unconfirmed && e.State == Firing && !now.Before(e.ValidUntil)
}

// IsDue reports whether the alert must be sent at a time.
func (e *Entry) IsDue(now time.Time, resendDelay time.Duration) bool {
	if e.HasTimer() || e.MayHaveExpired(now) {
		return false
	}
	return e.ResolvedAt.After(e.LastSentAt) || e.LastSentAt.Add(resendDelay).Before(now) || e.LastSentAt.After(now)
}

// Rewind corrects the times after now, which come from a clock that was ahead. They would turn a firing alert into a
// pending one, and Alertmanager rejects an alert that ends before it starts.
func (e *Entry) Rewind(now time.Time, rule Rule) {
	if e.FiredAt.After(now) {
		e.ActiveAt = now.Add(-rule.For)
	}

	for _, t := range []*time.Time{&e.ActiveAt, &e.FiredAt, &e.ResolvedAt, &e.KeepFiringSince, &e.EvaluatedAt, &e.UnknownSince} {
		if t.After(now) {
			*t = now
		}
	}
}
