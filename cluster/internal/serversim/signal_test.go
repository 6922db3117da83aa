package serversim

import (
	"slices"
	"time"
)

// period is a half-open time range.
type period struct{ from, to time.Time }

func (p period) contains(t time.Time) bool { return !t.Before(p.from) && t.Before(p.to) }

func (p period) overlaps(other period) bool {
	return p.from.Before(other.to) && other.from.Before(p.to)
}

func (p period) duration() time.Duration { return p.to.Sub(p.from) }

// extended returns a period that ends later by d.
func (p period) extended(d time.Duration) period { return period{p.from, p.to.Add(d)} }

func (p period) String() string { return clockTime(p.from) + "-" + clockTime(p.to) }

// signal is the periods in which a condition holds.
type signal []period

func (s signal) at(t time.Time) bool {
	return slices.ContainsFunc(s, func(p period) bool { return p.contains(t) })
}

// covers reports whether a condition holds during a whole period.
func (s signal) covers(p period) bool {
	return slices.ContainsFunc(s, func(on period) bool { return !on.from.After(p.from) && !on.to.Before(p.to) })
}

// gauge returns 1 while the condition holds, and otherwise 0.
func (s signal) gauge(t time.Time) float64 {
	if s.at(t) {
		return 1
	}
	return 0
}

// counter returns the number of seconds for which the condition has held.
func (s signal) counter(t time.Time) (seconds float64) {
	for _, p := range s {
		seconds += max(0, min(t.Sub(p.from), p.duration())).Seconds()
	}
	return seconds
}

// with returns the signal with an additional period, unless that is empty.
func (s signal) with(p period) signal {
	if p.duration() <= 0 {
		return s
	}
	return append(s, p)
}

// within returns the parts of the signal that are inside a period.
func (s signal) within(bounds period) (parts signal) {
	for _, p := range s {
		parts = parts.with(period{later(p.from, bounds.from), earlier(p.to, bounds.to)})
	}
	return parts
}

// without returns the parts of the signal in which the other one does not hold.
func (s signal) without(other signal) signal {
	for _, removed := range other {
		var rest signal
		for _, p := range s {
			rest = rest.with(period{p.from, earlier(p.to, removed.from)})
			rest = rest.with(period{later(p.from, removed.to), p.to})
		}
		s = rest
	}
	return s
}

func earlier(a, b time.Time) time.Time {
	if a.Before(b) {
		return a
	}
	return b
}

func later(a, b time.Time) time.Time {
	if a.After(b) {
		return a
	}
	return b
}
