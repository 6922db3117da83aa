package scraper

import (
	"errors"
	"time"

	"github.com/strandline-db/strandline/server/internal/scrapeloop"
)

// The storage accepts samples in any order. A counter therefore appears to decrease if a value that was read later
// gets an earlier timestamp, and rate treats that as a reset. This file keeps both orders the same.

const (
	// timeTolerance is the maximum difference between Options.Now and a timestamp that is kept. The scrape
	// loop aligns timestamps by a few milliseconds, so that they compress better.
	timeTolerance = 50 * time.Millisecond
	// maxClockSkew is the maximum difference between the results of Options.Now on two nodes.
	maxClockSkew = 4 * time.Second
	// maxSetback is the largest step back of the clock after which scrapes are discarded until the clock has caught
	// up. After a larger one, the outage would do more harm than samples that overlap with earlier ones.
	maxSetback = time.Minute
)

// errSetBack means that a scrape was discarded because its timestamp precedes that of the previous one.
var errSetBack = errors.New("the clock was set back, so the target already has later samples")

// scrapeStart is the state of this node before it sends the request of a scrape.
type scrapeStart struct {
	time time.Time
	// These are only set in a cluster. See Cluster.Grant and Cluster.Fence.
	unit, grant uint64
	after       int64
	exclusive   bool
}

func (s *Scraper) startScrape(target *scrapeloop.Target) scrapeStart {
	start := scrapeStart{time: s.o.Now()}
	if s.o.Cluster != nil {
		start.unit = unitOf(target.Target)
		start.grant = s.o.Cluster.Grant(start.unit)
		start.after, start.exclusive = s.o.Cluster.Fence(start.unit)
	}
	return start
}

// timestamp returns the time for the samples of a scrape that is due at a time of the local clock, which can be wrong.
func (s scrapeStart) timestamp(due time.Time) time.Time {
	if s.time.Sub(due).Abs() <= timeTolerance {
		return due
	}
	return s.time
}

// checkOrder returns an error if a scrape must not be stored, because it could be out of order with those of this
// or another node. It must be called after the response has been read. state may be nil.
func (t *term) checkOrder(target *scrapeloop.Target, state *targetState, start scrapeStart, timestamp int64) error {
	if state != nil {
		t.mu.Lock()
		setback := state.lastScrape.Sub(time.UnixMilli(timestamp))
		t.mu.Unlock()
		if setback > 0 && setback <= maxSetback {
			return errSetBack
		}
	}
	o := &t.scraper.o
	if o.Cluster == nil {
		return nil
	}
	if start.grant == 0 || timestamp <= start.after {
		return errMoved
	}
	interval := target.Interval()
	if start.exclusive && o.Now().Sub(start.time)+maxClockSkew < interval {
		return nil // Even if the target has moved since, the next scrape is not due on any node yet.
	}
	for {
		superseded, err := o.Cluster.Superseded(t.ctx, start.unit, start.grant)
		if superseded {
			return errMoved
		}
		if !t.awaitRetry(err, start.time.Add(interval)) {
			return err
		}
	}
}
