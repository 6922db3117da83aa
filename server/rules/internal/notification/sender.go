package notification

import (
	"sync"
	"time"

	"github.com/prometheus/prometheus/model/labels"

	"github.com/strandline-db/strandline/server/alertmanager"
	"github.com/strandline-db/strandline/server/rules/internal/alertstate"
	"github.com/strandline-db/strandline/wal/clock"
)

const (
	// ValidPeriods is the number of resend delays or intervals for which a notification is valid.
	ValidPeriods = 4
	// minClusterValidity is the minimum time for which an alert from a cluster is valid, so that it outlasts the
	// detection of a failed node and the transfer of its groups.
	minClusterValidity = 80 * time.Second
	// minRenewInterval limits the work of renewals if the resend delay is very short.
	minRenewInterval = 500 * time.Millisecond
)

// RenewInterval returns how often Sender.Renew must be called.
func RenewInterval(resendDelay time.Duration) time.Duration {
	return max(min(resendDelay/2, minClusterValidity/ValidPeriods), minRenewInterval)
}

// Queue receives the alerts. Send is called concurrently, and must not block.
type Queue interface {
	Send([]alertmanager.Alert)
}

// Withdrawn implements alertmanager.Source.
type Withdrawn func() bool

// Withdrawn implements alertmanager.Source.
func (f Withdrawn) Withdrawn() bool { return f() }

// Rule is an alerting rule. Its methods are called with the lock of the Sender held.
type Rule interface {
	// Due returns the alerts to send at a time, and marks them as sent with a validity.
	Due(ts time.Time, validity time.Duration) []alertstate.Alert
	// Entries returns all alerts.
	Entries() []alertstate.Entry
	// Header is called only if there are alerts to send.
	Header() Header
}

// Header has what the notifications of one rule have in common.
type Header struct {
	Link   string        // see Link
	Labels labels.Labels // as they are written in the rule
	Timing alertstate.Rule
	Owner  string // see alertmanager.Alert
	Copy   Queue  // also receives the alerts, unless it is nil
}

// Sender sends the alerts of one group. All fields are required, and must not change after the first call.
type Sender struct {
	Queue          Queue
	Clock          clock.Clock
	ExternalLabels func() labels.Labels
	// Interval is that of the group. Tolerance limits the renewals after the last evaluation that has sent an alert.
	Interval, ResendDelay, Tolerance time.Duration
	Clustered                        bool

	// mu orders the notifications, so that the renewal of an alert cannot follow its resolution.
	mu sync.Mutex
}

// validity returns the time after which Alertmanager resolves an alert that it does not receive again.
func (s *Sender) validity() time.Duration {
	validity := ValidPeriods * max(s.Interval, s.ResendDelay)
	if s.Clustered {
		return max(validity, minClusterValidity)
	}
	return validity
}

// SendDue sends the alerts that are due after the evaluation of a slot, for whose input the group has waited.
func (s *Sender) SendDue(r Rule, slot time.Time, waited time.Duration, source alertmanager.Source) {
	if now := s.Clock.Now().Add(-waited); now.Sub(slot) > s.Interval { // After a slow evaluation, they would arrive expired.
		slot = now
	}

	s.mu.Lock()
	defer s.mu.Unlock()
	if due := r.Due(slot, s.validity()+waited); len(due) > 0 {
		s.sendLocked(r.Header(), due, source, false)
	}
}

// Renew resends the firing alerts that an evaluation should have resent by now. It leaves alertstate.Alert.LastSentAt
// unchanged, so the tolerance counts from the last evaluation that has sent an alert, even if the group moves.
//
// Unless this node certainly owns the group, the renewals are conditional. They only extend an alert that Alertmanager
// still has, or has lost in a restart.
func (s *Sender) Renew(r Rule, source alertmanager.Source, isOwner bool) {
	s.resend(r, source, isOwner, func(e *alertstate.Entry, now time.Time) bool {
		age := now.Sub(e.LastSentAt)
		return e.State == alertstate.Firing && (age < 0 || age > s.ResendDelay+s.Interval)
	})
}

// Extend resends the firing alerts that have not been sent within the resend delay. A standalone server calls it when it stops
// and starts, because nothing renews its alerts in between, and it may crash again before the first renewal.
func (s *Sender) Extend(r Rule, source alertmanager.Source) {
	s.resend(r, source, true, func(e *alertstate.Entry, now time.Time) bool {
		return e.State == alertstate.Firing && now.Sub(e.LastSentAt) > s.ResendDelay
	})
}

// Announce resends the firing and resolved alerts after a takeover, because the previous owner may have been unable to
// deliver them, and has withdrawn them from its queue. A restored resolution is omitted, because the alert may have fired again.
func (s *Sender) Announce(r Rule, source alertmanager.Source) {
	s.resend(r, source, true, func(e *alertstate.Entry, _ time.Time) bool {
		return e.State == alertstate.Firing || e.State == alertstate.Inactive && !e.Unconfirmed
	})
}

// resend sends the selected alerts again with a new end time.
func (s *Sender) resend(r Rule, source alertmanager.Source, isOwner bool, selected func(*alertstate.Entry, time.Time) bool) {
	s.mu.Lock()
	defer s.mu.Unlock()

	now := s.Clock.Now()
	var entries []alertstate.Entry
	for _, e := range r.Entries() {
		if !e.LastSentAt.IsZero() && now.Sub(e.LastSentAt) <= s.Tolerance && selected(&e, now) {
			entries = append(entries, e)
		}
	}
	if len(entries) == 0 {
		return
	}

	header := r.Header()
	var certain, conditional []alertstate.Alert
	for _, e := range entries {
		isConditional := !isOwner || e.MayHaveExpired(now)
		e.Rewind(now, header.Timing)
		e.ValidUntil = now.Add(s.validity())
		if isOwner {
			e.LastSentAt = time.Time{} // see alertmanager.Alert.LastSent
		}

		if isConditional {
			conditional = append(conditional, e.Alert)
		} else {
			certain = append(certain, e.Alert)
		}
	}
	s.sendLocked(header, certain, source, false)
	s.sendLocked(header, conditional, source, true)
}

func (s *Sender) sendLocked(header Header, alerts []alertstate.Alert, source alertmanager.Source, conditional bool) {
	if len(alerts) == 0 {
		return
	}

	external := s.ExternalLabels()
	out := make([]alertmanager.Alert, len(alerts))
	for i := range alerts {
		a := &alerts[i]
		out[i] = alertmanager.Alert{
			Labels: WithExternal(a.Labels, external), Annotations: a.Annotations, StartsAt: a.FiredAt, EndsAt: a.ValidUntil,
			GeneratorURL: generatorURL(header.Link, a, header.Labels), ActiveAt: a.ActiveAt, Value: a.Value,
			Owner: header.Owner, Source: source, Renewal: conditional, LastSent: a.LastSentAt,
		}
		if !a.ResolvedAt.IsZero() {
			out[i].EndsAt = a.ResolvedAt
		}
	}

	if header.Copy != nil {
		header.Copy.Send(out)
	}
	s.Queue.Send(out)
}

// WithExternal returns an alert's labels with those external labels that it does not have itself.
func WithExternal(alert, external labels.Labels) labels.Labels {
	all := labels.NewBuilder(external)
	alert.Range(func(l labels.Label) { all.Set(l.Name, l.Value) })
	return all.Labels()
}
