package outage

import (
	"time"

	"github.com/strandline-db/strandline/server/rules/internal/arrival"
)

const (
	// Brief is the longest outage that counts toward "for". A node also assumes an outage while it starts or takes over
	// from a failed one.
	Brief = 3 * probeInterval
	// CatchUpTime is how long senders get after an outage to deliver their backlog.
	CatchUpTime = arrival.MaxWait
	// MaxResumeTime is the longest time for which a recording rule waits for its input after an outage. It covers the two
	// scrapes that a rate requires at an interval of two minutes.
	MaxResumeTime = 5 * time.Minute
)

// Period is a time in which the storage was unavailable.
type Period struct {
	Start time.Time
	End   time.Time // zero while it lasts
}

// Ongoing reports whether the period has not ended.
func (p Period) Ongoing() bool { return p.End.IsZero() }

// Outage is a series of periods between which senders had no time to catch up.
type Outage struct {
	Period
	Latest time.Time // the start of the last period
}

// History has the latest periods, newest first. They do not overlap.
type History []Period

// Ongoing reports whether the storage is unavailable.
func (h History) Ongoing() bool { return len(h) > 0 && h[0].Ongoing() }

// Recent returns the outage that may have left a gap for a query at t. There is none once it has lasted for the
// tolerance, or has been over for the grace period.
func (h History) Recent(t time.Time, tolerance, grace time.Duration) (_ Outage, ok bool) {
	if len(h) == 0 {
		return Outage{}, false
	}

	found := Outage{Period: h[0], Latest: h[0].Start}
	for _, p := range h[1:] {
		if found.Start.Sub(p.End) < CatchUpTime {
			found.Start = p.Start
		}
	}
	return found, t.Sub(found.Start) <= tolerance && (found.Ongoing() || t.Sub(found.End) < grace)
}

// RecoveredAt returns the end of the last outage that was not brief, or now if it is ongoing. It returns the zero time if there is none.
func (h History) RecoveredAt(now time.Time) time.Time {
	for _, p := range h {
		if p.Ongoing() {
			p.End = now
		}
		if p.End.Sub(p.Start) > Brief {
			return p.End
		}
	}
	return time.Time{}
}

// Downtime returns for how long the storage was unavailable between two times. It ignores brief outages.
func (h History) Downtime(from, to time.Time) (total time.Duration) {
	for _, p := range h {
		if p.Ongoing() {
			p.End = to
		}
		if p.End.Sub(p.Start) > Brief {
			total += p.Overlap(from, to)
		}
	}
	return total
}

// Overlap returns the part of a period between two times. The period must have ended.
func (p Period) Overlap(from, to time.Time) time.Duration {
	return max(0, min(p.End.Sub(p.Start), to.Sub(from), p.End.Sub(from), to.Sub(p.Start)))
}
