package scraper

import (
	"errors"
	"time"

	"github.com/prometheus/prometheus/scrape"
)

// The storage accepts samples in any order. A counter therefore appears to decrease if a value that was read later
// gets an earlier timestamp, and rate treats that as a reset. This file keeps both orders the same.

const (
	// timeTolerance is the maximum difference between Options.Now and a timestamp that is kept. The scrape
	// package aligns timestamps by a few milliseconds, so that they compress better.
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

func (s *Scraper) startScrape(target *scrape.Target) scrapeStart {
	start := scrapeStart{time: s.o.Now()}
	if s.o.Cluster != nil && target != nil {
		start.unit = unitOf(target)
		start.grant = s.o.Cluster.Grant(start.unit)
		start.after, start.exclusive = s.o.Cluster.Fence(start.unit)
	}
	return start
}

// correctTime replaces the timestamp that the scrape package has chosen if it differs from the start of the scrape.
// That package uses the local clock even if it is wrong, and repeats one timestamp after the clock was set back.
// Timestamps from the target remain.
func (b *scrapeBatch) correctTime(start time.Time) {
	if start.Sub(time.UnixMilli(b.time)).Abs() <= timeTolerance {
		return
	}
	wrong := b.time
	correct := func(t *int64) {
		if *t == wrong {
			*t = start.UnixMilli()
		}
	}
	correct(&b.time)
	for i := range b.samples {
		correct(&b.samples[i].time)
	}
	for i := range b.T {
		correct(&b.T[i])
	}
	for i := range b.Hist {
		correct(&b.Hist[i].T)
	}
	for i := range b.Exemplars {
		correct(&b.Exemplars[i].T)
	}
}

// checkOrder returns an error if a scrape must not be stored, because it could be out of order with those of this
// or another node. It must be called after the response has been read. state may be nil.
func (t *term) checkOrder(target *scrape.Target, state *targetState, start scrapeStart, timestamp int64) error {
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
	interval := intervalOf(target)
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
