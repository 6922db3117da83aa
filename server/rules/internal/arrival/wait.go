package arrival

import (
	"cmp"
	"slices"
)

// This file decides how long a group waits. A wait delays all of its alerts, and helps only if the next samples are as late as
// the previous ones. A group therefore waits for steady lag, but not for a backlog, whose lag falls as the sender catches up.

const (
	// usualWait covers the default queues of Prometheus. It is short enough to apply without evidence that the lag is steady.
	usualWait = 8 * second

	// maxBreak is the longest time between two arrivals with a steady lag. It allows for a sender that writes once per minute.
	maxBreak = 75 * second
	// steadyTime is how long a lag must last to be steady. It exceeds maxBreak, so that two backlogs are not sufficient.
	steadyTime = 80 * second
	// steadyMemory is how long a steady lag is remembered, so that the group waits for it again immediately after a pause.
	steadyMemory = 900 * second

	// A steady lag can be unrecognized for learningTime after a group's first samples, because it is measured from the end of an
	// outage. Meanwhile, each arrival causes its full wait for trialTime.
	learningTime = maxWait + steadyTime
	trialTime    = 30 * second
)

// waitFor returns the wait that covers a lag. The margins are for the variation of senders and of commits.
func waitFor(lag int64) int64 { return lag + lag/4 + min(3*lag, second) }

// reaches reports whether a wait is at least as long as another, apart from the usual variation.
func reaches(wait, other int64) bool { return wait >= other-other/5 }

// steadyLag is the longest steady lag of a group's input.
type steadyLag struct {
	wait int64 // that covers it
	at   int64 // when it was last found
}

// wait returns how long the group must wait for senders.
func (h *history) wait(now int64) (wait int64) {
	learning := now-h.firstAt < learningTime

	for _, a := range h.arrivals {
		switch age := now - a.At; {
		case age < trialTime && learning:
			wait = max(wait, a.Wait)
		case age < maxBreak:
			wait = max(wait, min(a.Wait, max(h.steady.wait, usualWait)))
		case age <= retention:
			wait = max(wait, min(a.Wait, usualWait))
		}
	}
	return min(wait, maxWait)
}

// updateSteady finds the longest steady lag among the arrivals.
func (h *history) updateSteady(now int64) {
	slices.SortFunc(h.arrivals, func(a, b Arrival) int { return cmp.Compare(a.At, b.At) })

	var longest int64
	for i, a := range h.arrivals {
		if a.Wait > max(longest, usualWait) {
			longest = max(longest, sustainedWait(a, h.arrivals[i+1:]))
		}
	}

	if reaches(longest, h.steady.wait) || now-h.steady.at > steadyMemory {
		h.steady = steadyLag{wait: longest, at: now}
	}
}

// sustainedWait returns the wait for the lag of an arrival if the later ones, which are sorted by time, sustain it for steadyTime.
// Otherwise, it returns 0.
func sustainedWait(first Arrival, later []Arrival) (wait int64) {
	lastAt := first.At
	for _, a := range later {
		if a.At-lastAt > maxBreak {
			break
		}
		if !reaches(a.Wait, first.Wait) {
			continue
		}

		lastAt = a.At
		if lastAt-first.At >= steadyTime {
			wait = max(wait, min(first.Wait, a.Wait))
		}
	}
	return wait
}
