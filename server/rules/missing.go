package rules

import (
	"context"
	"slices"
	"time"

	"github.com/prometheus/prometheus/model/labels"
	"github.com/prometheus/prometheus/promql/parser"

	"github.com/strandline-db/strandline/query"
	"github.com/strandline-db/strandline/server/rules/internal/monotone"
)

// noDataAnnotation keeps an alert pending while its value is "true". A rule that continues its alerts during a gap in their
// source sets it, because an expression alone cannot keep a timer running without also letting the alert fire.
const noDataAnnotation = "strandline_no_data"

// maxUnobserved is the longest interruption of the evaluations that counts toward "for" even during an outage. A node
// also assumes an outage while it starts or takes over from a failed one.
const maxUnobserved = 3 * probeInterval

// gap is a period in which Strandline itself may have failed to store samples.
type gap struct {
	since time.Time
	// target has the job and instance of the affected series. It is empty if all series are affected.
	target labels.Labels
}

// concerns reports whether an alert can depend on the series of the gap, because none of its labels contradicts them.
func (g gap) concerns(a *Alert) bool {
	concerns := true
	g.target.Range(func(l labels.Label) {
		if value := a.Labels.Get(l.Name); value != "" && value != l.Value {
			concerns = false
		}
	})
	return concerns
}

// missingData describes what an evaluation may lack. The zero value means that its data is complete.
type missingData struct {
	partial bool // the evaluation uses Partial
	gaps    []gap
	// lag is the time after which an evaluation has seen the last samples before a gap.
	lag time.Duration
	// pace is the usual time between evaluations. It is 0 unless an outage has left a gap.
	pace time.Duration
	// firesOnGap means that the gaps can make the expression true.
	firesOnGap bool
}

// newMissingData returns the missingData of a rule whose query can encounter the given gaps.
func newMissingData(s *Spec, gaps []gap, lag time.Duration) missingData {
	if len(gaps) == 0 {
		return missingData{}
	}
	expr, err := s.parse()
	return missingData{gaps: gaps, lag: lag, firesOnGap: err == nil && monotone.FiresOnGap(expr)}
}

// parse returns the expression of a rule. It is only needed during a gap, so rules do not keep it in memory.
func (s *Spec) parse() (parser.Expr, error) {
	return query.NewParser(&query.Options{ExperimentalFunctions: true, BinopFillModifiers: true, UnquotedUTF8Names: true}).ParseExpr(s.Query)
}

// missingData returns what the evaluation of a rule at ts may lack.
func (g *group) missingData(ctx context.Context, r *rule, ts time.Time, partial bool) missingData {
	if g.local != nil {
		return g.local.missingData(r, ts)
	}
	m := missingData{partial: partial}
	if r.spec.constant {
		return m
	}
	outages := g.o.Outages.gapsAt(ts)
	if !partial {
		gaps := slices.Concat(outages, g.skippedInputs(ctx, r.spec, ts))
		m = newMissingData(r.spec, gaps, g.spec.Interval+g.spec.Offset)
	}
	if len(outages) > 0 {
		m.pace = max(r.pace.usual(), g.spec.Interval)
	}
	return m
}

func (m missingData) incomplete() bool { return m.partial || len(m.gaps) > 0 }

// holds reports whether an active alert keeps its state although the query has not returned it. An alert that has started
// after a gap began does not, because its samples are evidently stored.
func (m missingData) holds(a *Alert) bool {
	started := a.ActiveAt.Add(-a.unobserved)
	if a.State == Firing && a.FiredAt.Before(started) { // it continues an alert of an earlier run
		started = a.FiredAt
	}
	return m.partial || slices.ContainsFunc(m.gaps, func(g gap) bool { return g.concerns(a) && started.Sub(g.since) <= m.lag })
}

// postpones reports whether a pending alert must not start to fire, because a gap can be its cause.
func (m missingData) postpones(a *Alert) bool {
	if a.Annotations.Get(noDataAnnotation) == "true" {
		return true
	}
	return m.firesOnGap && slices.ContainsFunc(m.gaps, func(g gap) bool { return g.concerns(a) })
}

// notePendingResult updates a pending alert after an evaluation at ts, which has returned it or not. While data is
// missing, only the time for which the condition was observed counts toward the "for" duration.
func (a *Alert) notePendingResult(ts time.Time, returned bool, missing missingData) {
	if a.evaluatedAt.IsZero() { // it is new or restored
		a.evaluatedAt = ts
	}
	elapsed := ts.Sub(a.evaluatedAt)
	switch {
	case !returned:
		a.delay(elapsed)
	case a.interrupted && missing.partial: // Its shard is available, so its condition was false in between.
		a.ActiveAt = ts
		a.unobserved = 0
	case a.interrupted: // It was only held.
		a.ActiveAt = a.ActiveAt.Add(elapsed)
		a.unobserved = 0
	case missing.pace > 0 && elapsed-missing.pace > maxUnobserved: // Evaluations failed or were missed.
		a.delay(elapsed - missing.pace)
	}
	a.interrupted = !returned
	a.evaluatedAt = ts
}

// delay excludes a duration from the wait of a pending alert. ALERTS_FOR_STATE passes the result on to the next owner.
func (a *Alert) delay(d time.Duration) {
	a.ActiveAt = a.ActiveAt.Add(d)
	a.unobserved += d
}

// pace measures the time between consecutive successful evaluations of a rule. It exceeds the interval if the group is slow.
type pace struct {
	last             time.Time
	latest, previous time.Duration
}

// observe records a successful evaluation. limit is the longest time since the previous one that the group's own work explains.
func (p *pace) observe(ts time.Time, limit time.Duration) {
	if !p.last.IsZero() {
		p.previous = p.latest
		p.latest = min(ts.Sub(p.last), limit)
	}
	p.last = ts
}

// endIteration discards the measurement in progress unless the evaluation at ts has succeeded.
func (p *pace) endIteration(ts time.Time) {
	if !p.last.Equal(ts) {
		p.last = time.Time{}
	}
}

// usual returns the shorter of the last two measurements, so that a single interruption has no effect.
func (p *pace) usual() time.Duration { return min(p.latest, p.previous) }
