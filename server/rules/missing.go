package rules

import (
	"context"
	"slices"
	"time"

	"github.com/prometheus/prometheus/model/labels"

	"github.com/strandline-db/strandline/server/rules/internal/arrival"
)

// This file decides how an alert changes while Strandline itself has failed to store some of its input.

// maxWait is the longest time by which waiting for samples delays an evaluation or a new alert.
const maxWait = arrival.MaxWait

// negligibleWait lets a group with an interval of maxWait postpone an alert once, unless its input is late too.
const negligibleWait = 2 * time.Second

// noDataAnnotation keeps an alert pending while its value is "true". A rule that continues its alerts during a gap in their
// source sets it, because an expression alone cannot keep a timer running without also letting the alert fire.
const noDataAnnotation = "strandline_no_data"

// The warnings of a rule whose input has a gap.
const (
	waitingNote = "Waiting for current samples after an outage or skipped scrapes. Alerts on the affected targets neither start firing nor resolve."
	holdingNote = "Some input is incomplete after an outage or skipped scrapes. Earlier alerts on the affected targets do not resolve yet."
)

// gap describes the input that an outage or skipped scrapes have left incomplete.
type gap struct {
	since      time.Time
	incomplete targetSet // the alerts on these targets keep their state
	behind     targetSet // the alerts on these also do not start firing
	// ongoing means that the samples still cannot be stored. Otherwise, an alert is delayed by at most maxWait.
	ongoing bool
}

// missingData describes what an evaluation may lack. The zero value means that its data is complete.
type missingData struct {
	partial bool // the evaluation uses Partial
	gaps    []gap
	// lag is the time after which an evaluation has seen the last samples before a gap.
	lag time.Duration
	// next is when the next evaluation will run.
	next time.Time
	// outages has the times that do not count toward "for". It can be nil.
	outages *Outages
	// observed means that an outage is ongoing, but has not prevented this evaluation or the previous one.
	observed bool
}

// missingData returns what the evaluation of a rule at ts may lack. It must be called before the query, because samples
// can arrive in between.
func (g *group) missingData(ctx context.Context, r *rule, ts time.Time, partial bool) missingData {
	if g.local != nil {
		return g.local.missingData(r, ts)
	}
	if r.spec.constant {
		return missingData{}
	}
	t := ts.Add(-g.spec.Offset)
	o, recent := g.o.Outages.recentAt(t)
	m := missingData{partial: partial, lag: g.spec.Interval + g.spec.Offset, outages: g.o.Outages}
	m.next = ts.Add(g.spec.Interval + g.inputWait().Truncate(negligibleWait))
	m.observed = !r.queriedAt.IsZero() && g.o.Outages.ongoingWithoutPause(r.queriedAt)
	if partial {
		return m
	}
	if recent && (o.ongoing() || !r.recoveredFrom.Equal(o.end)) && (o.delaysAlertsAt(t) || r.alerts.hasState()) {
		inputs := g.dependencies(r.spec, ts)
		m.addOutage(g.outageGap(ctx, inputs, o), o, t)
		readsOutage := slices.ContainsFunc(inputs, func(d *dependency) bool { return d.at.Before(o.end) })
		if len(m.gaps) == 0 && !readsOutage {
			r.recoveredFrom = o.end
		}
	}
	if skipped := g.o.Outages.noteSkipped(g.o.Clock.Now(), g.o.SkippedTargets); len(skipped) > 0 {
		m.add(g.skippedGap(ctx, g.dependencies(r.spec, ts), skipped))
	}
	return m
}

// addOutage adds the gap that an outage has left for a query at t.
func (m *missingData) addOutage(found gap, o outage, t time.Time) {
	found.ongoing = o.ongoing() && t.Sub(o.start) > briefOutage
	if !o.delaysAlertsAt(t) {
		found.behind = nil
	}
	m.add(found)
}

func (m *missingData) add(found gap) {
	if len(found.incomplete) > 0 {
		m.gaps = append(m.gaps, found)
	}
}

func (m missingData) incomplete() bool { return m.partial || len(m.gaps) > 0 }

// waits reports whether new alerts can be postponed.
func (m missingData) waits() bool {
	return slices.ContainsFunc(m.gaps, func(g gap) bool { return len(g.behind) > 0 })
}

// warnings describes the gaps for the API.
func (m missingData) warnings() []string {
	switch {
	case m.waits():
		return []string{waitingNote}
	case len(m.gaps) > 0:
		return []string{holdingNote}
	}
	return nil
}

// holds reports whether an active alert keeps its state although the query has not returned it. An alert that has started
// after a gap began does not, because its samples are evidently stored.
func (m missingData) holds(a *Alert) bool {
	started := a.ActiveAt.Add(-a.unobserved)
	if a.State == Firing && a.FiredAt.Before(started) { // it continues an alert of an earlier run
		started = a.FiredAt
	}
	return m.partial || slices.ContainsFunc(m.gaps, func(g gap) bool {
		return g.incomplete.concerns(a.Labels) && started.Sub(g.since) <= m.lag
	})
}

// cannotStore reports whether the input of an alert still cannot be stored.
func (m missingData) cannotStore(alert labels.Labels) bool {
	return slices.ContainsFunc(m.gaps, func(g gap) bool { return g.ongoing && g.behind.concerns(alert) })
}

// postpones reports whether a pending alert must not start to fire yet. due is the end of its "for" duration.
func (m missingData) postpones(a *Alert, due time.Time) bool {
	if a.Annotations.Get(noDataAnnotation) == "true" || m.cannotStore(a.Labels) {
		return true
	}
	return m.next.Sub(due) <= maxWait && slices.ContainsFunc(m.gaps, func(g gap) bool { return g.behind.concerns(a.Labels) })
}

// notePendingResult updates a pending alert after an evaluation at ts, which has returned it or not. The time in which
// its input could not be discovered, stored or read does not count toward the "for" duration.
func (a *Alert) notePendingResult(ts time.Time, returned bool, missing missingData) {
	if a.evaluatedAt.IsZero() { // it is new or restored
		a.evaluatedAt = ts
	}
	undiscovered := missing.outages.undiscovered(a.evaluatedAt, ts)
	a.delay(undiscovered)
	a.evaluatedAt = a.evaluatedAt.Add(undiscovered)

	elapsed := ts.Sub(a.evaluatedAt)
	switch {
	case !returned || missing.cannotStore(a.Labels):
		a.delay(elapsed)
	case a.interrupted && missing.partial: // Its shard is available, so its condition was false in between.
		a.ActiveAt = ts
		a.unobserved = 0
	case a.interrupted: // It was only held.
		a.ActiveAt = a.ActiveAt.Add(elapsed)
		a.unobserved = 0
	case !missing.observed:
		a.delay(missing.outages.downtime(a.evaluatedAt, ts))
	}
	a.interrupted = !returned
	a.evaluatedAt = ts
}

// delay excludes a duration from the wait of a pending alert. ALERTS_FOR_STATE passes the result on to the next owner.
func (a *Alert) delay(d time.Duration) {
	a.ActiveAt = a.ActiveAt.Add(d)
	a.unobserved += d
}

// hasState reports whether the rule has an alert that a gap could hold.
func (r *Alerts) hasState() bool {
	if r.state() != Inactive {
		return true
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	return len(r.mu.prior)+len(r.mu.inherited) > 0
}
