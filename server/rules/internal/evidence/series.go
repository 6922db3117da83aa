package evidence

import (
	"slices"
	"time"

	"github.com/prometheus/prometheus/model/labels"

	"github.com/strandline-db/strandline/server/rules/internal/inputs"
	"github.com/strandline-db/strandline/server/rules/internal/outage"
	"github.com/strandline-db/strandline/server/rules/internal/targets"
)

// This file decides what one input series lacks. It performs no I/O.

// recoveryScrapes is the number of intervals that a target gets after discovery. A rate requires two scrapes.
const recoveryScrapes = 2

// inspect returns what a series lacks.
func (c *Check) inspect(f *findings, d *inputs.Dependency, series labels.Labels, timeline *targets.Timeline) (m missing) {
	status := f.table.StatusOf(series, c.queryOf(d))
	silence := status.Silence
	if status.Silent != nil && lacksSamples(timeline, silence) {
		m.addHold(c.senderHold(d, status, series, timeline))
	} else if due := timeline.Deadline(); f.lacksTargets && !d.Recorded && d.At.After(due) && c.At.Before(c.expiryOf(d, due)) {
		m.addHold(hold{startedBy: due.Add(d.Lag), begunBy: due, limit: c.monitor.o.Grace, lastSample: timeline.Last, expiry: c.expiryOf(d, due)})
	}

	// The gap of an outage also affects series without a target. Once a series has resumed, its sender is the cause.
	hasSenderPaused := c.outage != nil && !c.outage.Ongoing() && silence.LastSample.After(c.outage.End)
	if due := timeline.Deadline().Add(status.Lag); c.isInterrupted(due) && !hasSenderPaused {
		m.add(c.outageGap(d, timeline, due))
	}

	if c.isUnscraped(d, series, timeline) {
		m.unscraped = true
		m.unobserved = c.sinceLastSample(timeline)
		m.addHold(hold{startedBy: timeline.Deadline().Add(d.Lag)})
	} else if !c.discoveryEnd.IsZero() && !d.Recorded && !m.unstorable {
		m.unobserved = c.discoveryGap(timeline)
	}
	return m
}

// lacksSamples reports whether a silence affects a series of its target. The series is more recent than the table of targets.
func lacksSamples(timeline *targets.Timeline, s targets.Silence) bool {
	hasArrived := s.Kind == targets.Due && timeline.Last.After(s.LastSample)
	return !hasArrived && s.LastSample.Sub(timeline.Last) < seriesHistory
}

func (c *Check) senderHold(d *inputs.Dependency, status targets.Status, series labels.Labels, timeline *targets.Timeline) hold {
	s := status.Silence
	h := hold{startedBy: s.Since.Add(d.Lag), limit: s.Limit, target: status.Silent, series: series, lastSample: s.LastSample}
	h.resumed = s.Resumed || timeline.Last.After(s.LastSample) // The series can arrive before up, or after the table was read.
	if s.Kind != targets.Paused {
		h.begunBy = s.Cause
	}
	if s.Kind != targets.Unfilled {
		h.expiry = c.expiryOf(d, s.Since)
	}
	return h
}

// expiryOf returns the evaluation at which the samples of a dependency have been missing for the grace period.
func (c *Check) expiryOf(d *inputs.Dependency, since time.Time) time.Time {
	return since.Add(c.monitor.o.Grace + c.Offset + d.Offset)
}

// isInterrupted reports whether a series was receiving samples when a recent outage began, or has begun since.
// due is when its next sample is overdue.
func (c *Check) isInterrupted(due time.Time) bool {
	return c.outage != nil && c.outage.Start.Sub(due) <= outage.CatchUpTime
}

// outageGap returns what the recent outage has left missing in a series.
func (c *Check) outageGap(d *inputs.Dependency, timeline *targets.Timeline, due time.Time) (m missing) {
	if !c.outage.Ongoing() && timeline.Last.After(c.outage.End) { // It has resumed, so only a backlog counts.
		due = due.Add(outage.CatchUpTime)
	}
	isOverdue := d.At.After(due) && d.At.After(c.outage.Start)
	if !isOverdue && !hasGapInRange(d, timeline, c.outage.Start) {
		return missing{}
	}

	h := hold{startedBy: c.outage.Latest.Add(d.Lag)}
	if isOverdue && !c.outage.Ongoing() {
		h.lastSample = timeline.Last
		h.expiry = c.outage.End.Add(c.monitor.o.Grace + c.Offset)
	}
	m.addHold(h)

	m.behind = isOverdue && c.isCatchUpTime()
	m.unstorable = isOverdue && c.isLastingOutage()
	if m.unstorable {
		m.unobserved = c.sinceLastSample(timeline)
	}
	return m
}

func (c *Check) isLastingOutage() bool {
	return c.outage.Ongoing() && c.queryAt.Sub(c.outage.Start) > outage.Brief
}

// hasGapInRange reports whether a gap that has ended after a time affects the range of a dependency.
func hasGapInRange(d *inputs.Dependency, timeline *targets.Timeline, after time.Time) bool {
	return slices.ContainsFunc(timeline.Gaps, func(gap targets.Gap) bool {
		_, affects := gap.Affects(d.At, d.Range)
		lacksASample := gap.Excess > timeline.Interval/2 // Series without a target can be irregular.
		return affects && lacksASample && gap.To.After(after)
	})
}

// isUnscraped reports whether a series lacks samples because Strandline does not scrape its target.
func (c *Check) isUnscraped(d *inputs.Dependency, series labels.Labels, timeline *targets.Timeline) bool {
	address := targets.AddressOf(series)
	isOverdue := d.At.After(timeline.Deadline())
	if c.skipped[address] {
		return (isOverdue || hasGapInRange(d, timeline, time.Time{})) && d.At.Sub(timeline.Last) <= c.monitor.o.Tolerance
	}

	// The targets are not known before discovery, so every target that has not resumed may be one of them.
	if c.discoveryEnd.IsZero() || address.Instance == "" || !c.isInterrupted(timeline.Deadline()) {
		return false
	}
	hasResumed := !c.outage.Ongoing() && timeline.Last.After(c.outage.End)
	return isOverdue && !hasResumed && d.At.Sub(c.discoveryEnd) < recoveryScrapes*timeline.Interval
}

// sinceLastSample returns the time from the first missing sample of a series to the evaluation.
func (c *Check) sinceLastSample(timeline *targets.Timeline) outage.Period {
	return outage.Period{Start: timeline.Last.Add(timeline.Interval + c.Offset), End: c.At}
}

// discoveryGap returns the time for which a series has waited for discovery before it resumed, or the zero value.
func (c *Check) discoveryGap(timeline *targets.Timeline) outage.Period {
	for _, gap := range timeline.Gaps {
		if gap.From.Before(c.outage.End) && gap.To.Sub(c.outage.End) > outage.Brief {
			return outage.Period{Start: gap.From.Add(timeline.Interval + c.Offset), End: gap.To.Add(c.Offset)}
		}
	}
	return outage.Period{}
}

// assumeMissing returns what the input is assumed to lack if it cannot be read.
func (c *Check) assumeMissing(d *inputs.Dependency) (m missing) {
	if c.outage == nil {
		m.addHold(hold{startedBy: c.At, limit: c.monitor.o.Grace})
		return m
	}

	m.addHold(hold{startedBy: c.outage.Latest.Add(d.Lag)})
	m.behind = c.isCatchUpTime()
	m.unstorable = c.isLastingOutage()
	return m
}
