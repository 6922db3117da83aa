package scrapeloop

import (
	"time"

	"github.com/strandline-db/strandline/wal/clock"
)

const (
	// maxAlignment is how late a scrape can start and keep its regular timestamp, because equal intervals compress better.
	maxAlignment = 2 * time.Millisecond
	// groupPeriod is the time between the groups of scrapes that start together, which wake the process only once.
	groupPeriod = 100 * time.Millisecond
	// groupAlignment is maxAlignment for such a scrape, which can wait for the others.
	groupAlignment = 10 * time.Millisecond
	// minGroupInterval is the minimum interval of such a scrape, so that its delay is at most 1% of that.
	minGroupInterval = 100 * groupPeriod
	// MaxStartDelay is how long after its timestamp a scrape can begin.
	MaxStartDelay = groupPeriod + groupAlignment
)

// schedule has the times of a target's scrapes, which are numbered from 0.
type schedule struct {
	first    time.Time // when scrape 0 is due
	interval time.Duration
}

// newSchedule returns the scrapes after now that are due when the Unix time in nanoseconds equals phase, modulo the interval.
func newSchedule(now time.Time, interval time.Duration, phase uint64) schedule {
	elapsed := (time.Duration(now.UnixNano()) - time.Duration(phase%uint64(interval))) % interval
	return schedule{first: now.Add(interval - elapsed), interval: interval}
}

// due returns when the scrape with a number is due.
func (s schedule) due(number int) time.Time { return s.first.Add(time.Duration(number) * s.interval) }

// numberAt returns the number of the last scrape that is due by now.
func (s schedule) numberAt(now time.Time) int { return int(now.Sub(s.first) / s.interval) }

// delay returns how long the scrape with a number waits for its group. It is 0 if there are too few targets to form groups.
func (s schedule) delay(number int, targets int64) time.Duration {
	if s.interval < minGroupInterval || time.Duration(targets)*groupPeriod < s.interval {
		return 0
	}
	return clock.UntilMultiple(s.due(number), groupPeriod)
}

// timestamp returns the time for the samples of a scrape that starts now, after a delay. The scrapes of a group keep
// different timestamps, because those identify the series of a target after a restart or takeover.
func (s schedule) timestamp(now time.Time, delay time.Duration) time.Time {
	tolerance := min(maxAlignment, s.interval/100)
	if delay > 0 {
		tolerance = groupAlignment
	}
	due := s.due(s.numberAt(now)).Round(0) // compare the times of the wall clock
	undelayed := now.Round(0).Add(-delay)
	if undelayed.Sub(due).Abs() <= tolerance {
		return due
	}
	return undelayed
}
