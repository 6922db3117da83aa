package targets

import (
	"slices"
	"sort"
	"time"

	"github.com/prometheus/prometheus/model/labels"
)

// This file derives from a Timeline whether a series lacks samples at a given time.

// Presence is what the samples of a series show about one time.
type Presence uint8

// The values of Presence.
const (
	// NotStarted means that the series has too few samples yet, although none is missing.
	NotStarted Presence = iota
	// Current means that it has its usual samples.
	Current
	// Interrupted means that it lacks samples, and continues afterwards.
	Interrupted
	// Overdue means that it lacks samples, and has no later one.
	Overdue
	// Ended means that a stale marker has ended it.
	Ended
)

// PresenceAt returns the presence for a selector with a range, which is 0 for an instant selector.
func (t *Timeline) PresenceAt(at time.Time, window time.Duration) Presence {
	if t.samples == 0 || at.Before(t.First) {
		return NotStarted
	}

	start := t.First
	if next := sort.Search(len(t.absences), func(i int) bool { return t.absences[i].marker.After(at) }); next > 0 {
		start = t.absences[next-1].resumed
		if start.IsZero() || at.Before(start) {
			return Ended
		}
	}

	// The only step of a series can be a gap, which then seems to be its interval.
	mayBeGap := t.samples == 2 && t.Interval > assumedInterval && at.Before(t.Last)
	switch {
	case mayBeGap || t.isInterrupted(t.Gaps, at, window) || t.isInterrupted(t.finalGaps, at, window):
		return Interrupted
	case !t.Ended && !at.Before(t.Last.Add(t.Interval)):
		return Overdue
	case window > 0 && at.Before(start.Add(t.Interval)): // A rate requires two samples.
		return NotStarted
	}
	return Current
}

// isInterrupted reports whether a selector lacks samples at a time because of one of some sorted gaps.
func (t *Timeline) isInterrupted(gaps []Gap, at time.Time, window time.Duration) bool {
	// Exporters that set their own timestamps are irregular, so one missing sample is tolerated if the range bridges it.
	tolerated := t.Interval * 5 / 2
	var refill time.Duration
	if window > 0 {
		tolerated = min(tolerated, window-t.Interval)
		refill = t.maxStep()
	}

	first := sort.Search(len(gaps), func(i int) bool { return gaps[i].To.Add(refill).After(at) })
	for _, gap := range gaps[first:] {
		if at.Before(gap.From.Add(t.Interval)) {
			break
		}
		if gap.To.Sub(gap.From) > tolerated {
			return true
		}
	}
	return false
}

// IsCompleteAt reports whether the series has a sample at or after a time, or is not due for one until after that time.
func (t *Timeline) IsCompleteAt(at time.Time) bool {
	return !t.Last.Before(at) || t.measured && at.Sub(t.Last) < t.Interval
}

// FollowsGap reports whether the last sample is the first one after a gap.
func (t *Timeline) FollowsGap() bool {
	return !t.Previous.IsZero() && t.Last.Sub(t.Previous) > t.maxStep()
}

// ResumedWithin reports whether a target of a series has had its first scrape after a gap between two times.
func (t *Table) ResumedWithin(series labels.Labels, from, to time.Time) bool {
	isWithin := func(scrape time.Time) bool { return scrape.After(from) && !scrape.After(to) }
	for _, target := range t.targetsOf(series) {
		if isWithin(target.timeline.First) { // The gap has begun before the samples that were read.
			return true
		}
		for _, gap := range target.timeline.Gaps {
			if isWithin(gap.To) {
				return true
			}
		}
	}
	return false
}

// IsCatchingUp reports whether the backlog of a target of a series is still arriving.
func (t *Table) IsCatchingUp(series labels.Labels) bool {
	return slices.ContainsFunc(t.targetsOf(series), func(target *Target) bool {
		isBehind := t.readAt.Sub(target.pause.seenAt) < settleTime
		return isBehind && t.readAt.Sub(target.advancedAt) < target.timeline.Interval+minSlack
	})
}
