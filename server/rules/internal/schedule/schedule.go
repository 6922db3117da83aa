package schedule

import (
	"time"

	"github.com/strandline-db/strandline/server/rules/internal/arrival"
)

const (
	// ReconnectTime is how long senders get after an outage to begin to deliver their backlog. Prometheus retries every 5 seconds.
	ReconnectTime = 10 * time.Second
	// checkInterval is how often a waiting group checks whether its wait has become shorter.
	checkInterval = 2 * time.Second
)

// Slots are the times at which a group is evaluated.
type Slots struct {
	Origin   time.Time // any of them
	Interval time.Duration
}

// At returns the last slot at or before t.
func (s Slots) At(t time.Time) time.Time {
	slot := s.Origin.Add(t.Sub(s.Origin) / s.Interval * s.Interval)
	if slot.After(t) {
		return slot.Add(-s.Interval)
	}
	return slot
}

// Position is the progress of a group.
type Position struct {
	Next time.Time // the slot to evaluate; zero if the group has not run before
	// Waited is how far the evaluations are behind their slots on purpose. When the wait becomes shorter, it follows gradually, so
	// that the group evaluates the slots in between instead of missing them.
	Waited time.Duration
}

// First returns the position at which a group starts. After a handover, that is the slot that is due, unless the previous owner
// has evaluated it.
func (s Slots) First(previous Position, inputWait time.Duration, now time.Time) Position {
	p := Position{Waited: max(previous.Waited, inputWait)}
	p.Next = s.At(now.Add(-p.Waited))
	if previous.Next.IsZero() {
		p.Next = p.Next.Add(s.Interval)
		return p
	}

	for p.Next.Before(previous.Next) && !p.Next.After(now) {
		p.Next = p.Next.Add(s.Interval)
	}
	return p
}

// Conditions determine how long a group waits after a slot.
type Conditions struct {
	InputWait   time.Duration // that covers the lag of its input
	RecoveredAt time.Time     // since when senders can reconnect after the last outage; zero if there was none
	RestartedAt time.Time     // the start of the process; zero unless that was during an outage
}

// wait returns how long after a slot it is evaluated.
func (c Conditions) wait(slot time.Time) time.Duration {
	untilReconnected := c.RecoveredAt.Add(ReconnectTime).Sub(slot)
	wait := min(max(c.InputWait, untilReconnected), arrival.MaxWait)

	// The wait grows slowly after a restart. Otherwise, a server in a crash loop might never evaluate.
	if !c.RestartedAt.IsZero() {
		wait = min(wait, ReconnectTime+max(0, slot.Sub(c.RestartedAt)/2))
	}
	return wait
}

// Await returns how long a group whose slot has come must sleep before it calls Await again, or 0 if it must evaluate now.
func Await(p Position, c Conditions, now time.Time) (_ Position, sleep time.Duration) {
	late := now.Sub(p.Next)
	wait := c.wait(p.Next)
	p.Waited = max(wait, min(p.Waited, late))

	clockWasSetBack := late < -arrival.MaxWait
	if late >= wait || clockWasSetBack {
		return p, 0
	}
	return p, min(wait-late, checkInterval)
}

// Advance returns the position after an evaluation, and the number of slots for which the evaluation has left no time.
func (s Slots) Advance(p Position, inputWait time.Duration, now time.Time) (_ Position, missed int) {
	p.Next = p.Next.Add(s.Interval)
	late := now.Sub(p.Next)

	clockWasSetBack := late < -2*s.Interval
	if clockWasSetBack {
		p.Next = s.At(now).Add(s.Interval)
		return p, 0
	}
	if late-p.Waited < s.Interval {
		return p, 0
	}

	// A group that misses slots cannot catch up with a shorter wait gradually.
	p.Waited = min(p.Waited, inputWait)
	skipped := (late - p.Waited) / s.Interval
	p.Next = p.Next.Add(skipped * s.Interval)
	return p, int(skipped)
}
