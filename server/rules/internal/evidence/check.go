package evidence

import (
	"context"
	"slices"
	"sync"
	"time"

	"github.com/strandline-db/strandline/server/rules/internal/alertstate"
	"github.com/strandline-db/strandline/server/rules/internal/inputs"
	"github.com/strandline-db/strandline/server/rules/internal/outage"
	"github.com/strandline-db/strandline/server/rules/internal/targets"
	"github.com/strandline-db/strandline/shard/model/scope"
)

// Self is the alertstate.Observation.Cause if Strandline has failed to store or read samples. Any other cause has the
// labels of a sender.
const Self = "Strandline"

// Evaluation describes one evaluation of an alerting rule.
type Evaluation struct {
	Rule   string    // its name
	At     time.Time // the slot
	Offset time.Duration
	For    time.Duration
	// Previous is the slot of the preceding evaluation, or zero if its query has failed.
	Previous time.Time
	// Next is when the next evaluation will run.
	Next time.Time
	// Partial means that the query omits the series of unavailable shards.
	Partial bool

	// Dependencies returns the input of the rule. It is called at most once.
	Dependencies func() []*inputs.Dependency
	// Select returns a function that reads with the scope of a dependency.
	Select func(*scope.Scope) targets.SelectFunc
}

// Subject is an alert that the rule has, or that its query has returned.
type Subject struct {
	alertstate.Entry // before the evaluation; a new alert has only its labels
	Returned         bool
}

// mayEnd reports whether the result would end the alert.
func (s *Subject) mayEnd() bool { return !s.Returned && (s.HasTimer() || s.State == alertstate.Firing) }

// mayFire reports whether the result would bring the alert closer to firing.
func (s *Subject) mayFire() bool { return s.Returned && s.State != alertstate.Firing }

// Check judges the result of one evaluation. If it has only the Evaluation, it assumes that no samples are missing.
type Check struct {
	Evaluation
	monitor *Monitor
	queryAt time.Time
	delay   time.Duration // from queryAt to the evaluation
	// hindsight is how far beyond the query the input is read.
	hindsight time.Duration

	history outage.History
	// evaluatesInOutage means that an outage is ongoing, but has not prevented this evaluation or the previous one.
	evaluatesInOutage bool
	outage            *outage.Outage // nil unless one is recent
	discoveryEnd      time.Time      // zero unless discovery is ongoing or recent
	skipped           map[targets.Address]bool

	// found is nil until the input has been read.
	found *findings
}

// Begin must be called before the query. A nil Monitor assumes that no samples are missing, except in a partial evaluation.
func (m *Monitor) Begin(e Evaluation) *Check {
	c := &Check{Evaluation: e, monitor: m, queryAt: e.At.Add(-e.Offset)}
	if m == nil {
		return c
	}

	c.Dependencies = sync.OnceValue(e.Dependencies)
	c.delay = m.o.Clock.Now().Sub(c.queryAt)
	c.history = m.o.Outages.History()
	c.evaluatesInOutage = !e.Previous.IsZero() && m.o.Outages.OngoingWithoutPause(e.Previous)
	if e.Partial {
		return c
	}

	c.skipped = m.skippedTargets()
	if o, ok := c.history.Recent(c.queryAt, m.o.Tolerance, m.o.Grace); ok {
		c.outage = &o
		if end, ok := m.discoveryEnd(c.queryAt); ok {
			c.discoveryEnd = end
		}
	}
	return c
}

// InspectEarly reads the input before the query, which is necessary if the evaluation follows an outage. A backlog can
// arrive at any moment then, and would hide that the query has lacked it.
func (c *Check) InspectEarly(ctx context.Context) {
	if c.found == nil {
		c.found = c.scan(ctx, nil)
	}
}

// Assume returns a Check for input that cannot be read. It holds all alerts that have started by a time.
func Assume(e Evaluation, startedBy time.Time) *Check {
	return &Check{Evaluation: e, found: &findings{unreadable: missing{holds: []hold{{startedBy: startedBy}}}}}
}

// FollowsOutage reports whether new alerts can wait for the samples that an outage has kept from arriving.
func (c *Check) FollowsOutage() bool {
	return c.outage != nil && (c.isCatchUpTime() || !c.discoveryEnd.IsZero())
}

func (c *Check) isCatchUpTime() bool {
	return c.outage.Ongoing() || c.queryAt.Sub(c.outage.End) < outage.CatchUpTime
}

// Observe returns the observation for each alert, after the query.
func (c *Check) Observe(ctx context.Context, alerts []Subject) []alertstate.Observation {
	if c.found == nil && c.monitor != nil && !c.Partial {
		if undecided := c.undecided(alerts); len(undecided) > 0 {
			c.found = c.scan(ctx, undecided)
		}
	}

	list := make([]alertstate.Observation, len(alerts))
	for i := range alerts {
		list[i] = c.observe(ctx, &alerts[i])
	}
	c.reviewHolds(ctx, alerts, list)
	return list
}

// reviewHolds sets WasFalse for the held alerts that have returned, unless a target that they depend on has resumed after a
// pause or a gap. Their expression has been false in between. Otherwise, separate spikes would add up.
func (c *Check) reviewHolds(ctx context.Context, alerts []Subject, observations []alertstate.Observation) {
	hasReturned := func(s Subject) bool { return s.Returned && s.HeldBy != "" && s.HeldBy != Self }
	if c.monitor == nil || c.Partial || c.Previous.IsZero() || !slices.ContainsFunc(alerts, hasReturned) {
		return
	}

	returned := slices.DeleteFunc(slices.Clone(alerts), func(s Subject) bool { return !hasReturned(s) })
	found := c.previous().scan(ctx, returned)
	for i, s := range alerts {
		if hasReturned(s) {
			lacking := found.of(s.Labels)
			observations[i].WasFalse = !lacking.explainsReturn(&s.Entry)
		}
	}
}

// previous returns a Check that inspects the input of the preceding evaluation with the current knowledge.
func (c *Check) previous() *Check {
	shift := c.Previous.Sub(c.At)
	var shifted []*inputs.Dependency
	for _, d := range c.Dependencies() {
		earlier := *d
		earlier.At = d.At.Add(shift)
		shifted = append(shifted, &earlier)
	}

	previous := *c
	previous.At = c.Previous
	previous.hindsight = -shift
	previous.queryAt = c.queryAt.Add(shift)
	previous.Dependencies = func() []*inputs.Dependency { return shifted }
	return &previous
}

// undecided returns the alerts whose result can be unknown, apart from the time after an outage.
func (c *Check) undecided(alerts []Subject) []Subject {
	if !slices.ContainsFunc(alerts, c.isUndecided) {
		return nil
	}
	return slices.DeleteFunc(slices.Clone(alerts), func(s Subject) bool { return !c.isUndecided(s) })
}

func (c *Check) isUndecided(s Subject) bool { return s.mayEnd() || s.mayFire() && len(c.skipped) > 0 }

func (c *Check) observe(ctx context.Context, s *Subject) alertstate.Observation {
	o := alertstate.Observation{At: c.At}
	if s.Returned {
		o.Result = alertstate.True
	}
	if s.HasTimer() && !s.EvaluatedAt.IsZero() && !c.evaluatesInOutage {
		o.Downtime = c.history.Downtime(s.EvaluatedAt, c.At)
	}

	switch {
	case c.Partial && s.Returned:
		// Its shard is available, so the preceding partial evaluations have seen its series too.
		o.WasFalse = s.HeldBy == Self
	case c.Partial:
		o.Result = alertstate.Unknown
		o.Cause = Self
	case c.found == nil:
	case s.mayEnd():
		c.observeAbsent(&o, s)
	case s.mayFire():
		c.observeReturned(ctx, &o, s)
	}
	return o
}

// observeAbsent makes the result unknown if missing samples can be the reason why the query has not returned an alert.
func (c *Check) observeAbsent(o *alertstate.Observation, s *Subject) {
	lacking := c.found.of(s.Labels)
	h, ok := lacking.holdFor(&s.Entry)
	if !ok {
		return
	}

	o.Result = alertstate.Unknown
	o.Limit = h.limit
	o.LastSample = h.lastSample
	o.Expiry = h.expiry
	o.Cause = Self
	if h.target != nil {
		o.Cause = h.sender(c.monitor.o.SenderOf).String()
	}
	o.Downtime = max(o.Downtime, lacking.unobservedSince(s.EvaluatedAt, c.At))
}

// observeReturned delays an alert that may have been returned only because Strandline has failed to store samples.
func (c *Check) observeReturned(ctx context.Context, o *alertstate.Observation, s *Subject) {
	lacking := c.found.of(s.Labels)

	// Scrapes can be skipped for a long time, during which the other targets must be able to raise an alert.
	isUnscraped := lacking.unscraped && !c.hasScrapedInput(ctx, s.Labels)
	if lacking.unstorable || isUnscraped {
		o.Result = alertstate.Unknown
		o.Cause = Self
	}
	if o.Result == alertstate.Unknown || !lacking.unscraped {
		o.Downtime = max(o.Downtime, lacking.unobservedSince(s.EvaluatedAt, c.At))
	}

	firesAt := c.At.Add(c.For)
	if s.HasTimer() {
		firesAt = s.ActiveAt.Add(o.Downtime + c.For)
	}
	if s.HasTimer() && !s.UnknownSince.IsZero() {
		firesAt = s.ActiveAt.Add(c.At.Sub(s.UnknownSince) + c.For)
	}
	o.Postponed = lacking.behind && c.Next.Sub(firesAt) <= outage.CatchUpTime
}
