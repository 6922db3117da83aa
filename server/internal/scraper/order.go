package scraper

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/strandline-db/strandline/server/internal/scrapeloop"
	"github.com/strandline-db/strandline/wal/clock"
)

// The storage accepts samples in any order. A counter therefore appears to decrease if a value that was read later
// gets an earlier timestamp, and rate treats that as a reset. This file keeps both orders the same.

const (
	// timeTolerance is the maximum difference between Options.Now and a timestamp that is kept. The scrape
	// loop aligns timestamps by a few milliseconds, so that they compress better. The wait for a group of scrapes is added to it.
	timeTolerance = 50 * time.Millisecond
	// renewalTime is the maximum age of a lease for which Lease.Fence reports that a unit has no later owner.
	renewalTime = time.Second
	// confirmTimeout limits one request for the confirmation of a grant.
	confirmTimeout = 2 * time.Second
	// electionTime is the minimum time that a scrape waits for its confirmation, even if that delays the next one. It covers an
	// election and the new leader's first round, which waits for the failed node.
	electionTime = 5 * time.Second
	// maxSetback is the largest step back of the clock after which scrapes are discarded until the clock has caught
	// up. After a larger one, the outage would do more harm than samples that overlap with earlier ones.
	maxSetback = time.Minute
)

// errSetBack means that a scrape was discarded because its timestamp precedes that of the previous one.
var errSetBack = errors.New("the clock was set back, so the target already has later samples")

// errUnconfirmed means that a write was discarded because it is unknown whether another node has taken over.
var errUnconfirmed = errors.New("cannot confirm that this node still has the target")

// scrapeStart is the state of this node before it sends the request of a scrape.
type scrapeStart struct {
	time time.Time
	// These are only set in a cluster. See Lease.Grant and Lease.Fence.
	unit, grant uint64
	after       int64
}

func (s *Scraper) startScrape(target *scrapeloop.Target) scrapeStart {
	start := scrapeStart{time: s.o.Node.Now()}
	if s.o.inCluster() {
		start.unit = unitOf(target.Target)
		start.grant = s.o.lease().Grant(start.unit)
		start.after, _ = s.o.lease().Fence(start.unit)
	}
	return start
}

// timestamp returns the time for the samples of a scrape that is due at a time of the local clock, which can be wrong.
func (s scrapeStart) timestamp(due time.Time) time.Time {
	if delay := s.time.Sub(due); -timeTolerance <= delay && delay <= timeTolerance+scrapeloop.MaxStartDelay {
		return due
	}
	return s.time
}

// checkOrder returns an error if a scrape must not be stored, because it could be out of order with those of this
// or another node. It must be called after the response has been read.
func (t *term) checkOrder(target *scrapeloop.Target, start scrapeStart, timestamp int64) error {
	var setback time.Duration
	t.mu.Lock()
	if state := t.mu.targets[target]; state != nil {
		setback = state.lastScrape.Sub(time.UnixMilli(timestamp))
	}
	t.mu.Unlock()
	if setback > 0 && setback <= maxSetback {
		return errSetBack
	}
	o := &t.scraper.o
	if setback > maxSetback {
		t.scraper.warnOfSetback(time.UnixMilli(timestamp), setback)
	}
	if !o.inCluster() {
		return nil
	}
	if start.grant == 0 || timestamp <= start.after {
		return errMoved
	}
	untilNext := start.time.Add(target.Interval()).Sub(o.Node.Now())
	return t.confirmGrant(start.unit, start.grant, max(untilNext, electionTime))
}

func (s *Scraper) warnOfSetback(start time.Time, setback time.Duration) {
	s.clockWarnings.Do(func() {
		s.o.Logger.Warn("the clock was set back, so new scrapes overlap with earlier ones and rates will be wrong in this period; "+
			"synchronize the clock, and ignore or delete the period", "start", start, "duration", setback)
	})
}

// checkClockAtStart warns if the clock precedes a saved scrape. A node of a cluster uses the time of the others instead.
func (s *Scraper) checkClockAtStart() {
	now := s.o.Node.Now()
	var setback time.Duration
	for _, saved := range s.saved {
		setback = max(setback, time.UnixMilli(saved.LastScrape).Sub(now))
	}
	if setback > timeTolerance && !s.o.inCluster() {
		s.warnOfSetback(now, setback)
	}
}

// confirmGrant returns nil if this node had a unit at some time after the call, within a timeout of at least renewalTime. The
// age of the lease is no evidence of that, because the clocks of a suspended machine stand still.
func (t *term) confirmGrant(unit, grant uint64, timeout time.Duration) error {
	lease := t.scraper.o.lease()
	began := time.Now()
	ctx, cancel := context.WithTimeout(t.ctx, timeout)
	defer cancel()
	for {
		attempt, cancelAttempt := context.WithTimeout(ctx, confirmTimeout)
		confirmed, err := lease.Confirm(attempt, unit, grant)
		cancelAttempt()
		if err == nil && confirmed {
			return nil
		}
		if err == nil || t.ctx.Err() != nil || lease.Grant(unit) != grant {
			return errMoved
		}
		if _, exclusive := lease.Fence(unit); exclusive && time.Since(began) >= renewalTime {
			return nil // The leader has renewed the lease since the call.
		}
		if ctx.Err() != nil {
			return fmt.Errorf("%w: %w", errUnconfirmed, err)
		}
		clock.Sleep(ctx, clock.Real{}, retryDelay)
	}
}
