package scraper

import (
	"errors"
	"fmt"
	"time"

	"github.com/strandline-db/strandline/server/internal/scrapeloop"
	"github.com/strandline-db/strandline/server/internal/scrapepage"
)

// transaction is one scrape. It implements scrapeloop.Transaction.
type transaction struct {
	scraper *Scraper
	term    *term // in which the scrape began; nil if this node was not scraping
	target  *scrapeloop.Target
	key     targetKey
	start   scrapeStart
	time    time.Time
}

// Begin implements scrapeloop.Storage.
func (s *Scraper) Begin(target *scrapeloop.Target, due time.Time) scrapeloop.Transaction {
	tx := &transaction{scraper: s, term: s.term.Load(), target: target, key: keyOf(target), start: s.startScrape(target)}
	tx.time = tx.start.timestamp(due)
	return tx
}

// Time implements scrapeloop.Transaction.
func (tx *transaction) Time() time.Time { return tx.time }

// Reserve implements scrapeloop.Transaction.
func (tx *transaction) Reserve(total int64) error { return tx.scraper.memory.reserve(tx.key, total) }

// Skip implements scrapeloop.Transaction.
func (tx *transaction) Skip(r *scrapepage.Result) bool {
	reason := fetchSkipReason(r.Err)
	if reason == "" && tx.term != nil && tx.scraper.blocksScrape(tx.term.ctx, tx.target, r.Err) {
		reason = skipUnreachable
	}
	if reason == "" {
		return false
	}
	s := tx.scraper
	s.memory.settle(tx.key, r.Memory())
	s.recordSkip(tx.target, skip{reason: reason, err: fmt.Errorf("the scrape was skipped: %w", r.Err), incomplete: true})
	s.skipWarnings.Do(func() {
		s.o.Logger.Warn("skipped a scrape (logged at most once per minute)", "target", tx.target, "err", r.Err)
	})
	if tx.term != nil {
		tx.term.skip(tx.target, tx.start.grant, r)
	}
	return true
}

// Commit implements scrapeloop.Transaction.
func (tx *transaction) Commit(r *scrapepage.Result) {
	s := tx.scraper
	defer s.memory.settle(tx.key, r.Memory())
	s.warnOfDroppedSamples(tx.target, r)
	err := tx.store(r)
	if err == nil {
		s.skips.recordStored(tx.target)
		return
	}
	if errors.Is(err, errMoved) && s.o.inCluster() && s.o.lease().Epoch() == 0 { // Without a quorum, no node takes over.
		err = fmt.Errorf("%w: its lease has expired", errUnconfirmed)
	}
	reason := storeSkipReason(err)
	s.recordSkip(tx.target, skip{reason: reason, err: fmt.Errorf("the scrape was not stored: %w", err)})
	if reason != skipMoved {
		s.metrics.unwritten.Add(float64(r.Samples()))
		s.warnOfFailedWrite(tx.target, err)
	}
}

func (tx *transaction) store(r *scrapepage.Result) error {
	s := tx.scraper
	if tx.term == nil {
		return errMoved
	}
	bytes := r.WriteBytes()
	merge := false
	if bytes <= smallTarget {
		merge = tx.term.awaitRound(tx.target.Interval(), s.o.Node.Now().Sub(tx.start.time))
	}
	if err := tx.term.checkOrder(tx.target, tx.start, r.Time); err != nil {
		return err
	}
	defer s.memory.endWrite(s.memory.startWrite(bytes))
	return tx.term.commit(tx.target, tx.start.grant, r, merge)
}

func (s *Scraper) warnOfFailedWrite(target *scrapeloop.Target, err error) {
	s.writeWarnings.Do(func() {
		s.o.Logger.Warn("failed to store a scrape (logged at most once per minute)", "target", target, "err", err)
	})
}

// warnOfDroppedSamples logs the samples that were dropped while a response was read.
func (s *Scraper) warnOfDroppedSamples(target *scrapeloop.Target, r *scrapepage.Result) {
	if r.TooNew > 0 {
		s.tooNewWarnings.Do(func() {
			s.o.Logger.Warn("dropped scraped samples that are more than 10 minutes in the future; correct the target's clock, "+
				"or set honor_timestamps to false (logged at most once per minute)", "job", target.Job, "target", target, "samples", r.TooNew)
		})
	}
	if r.RepeatedLines > 0 {
		s.repeatWarnings.Do(func() {
			s.o.Logger.Warn("dropped scraped samples that repeat an earlier series of the response; fix the exporter "+
				"(logged at most once per minute)", "job", target.Job, "target", target, "samples", r.RepeatedLines)
		})
	}
}

// rejectedSamples estimates the samples of a response that failed only because other targets use the memory. Otherwise, it returns 0.
func (s *Scraper) rejectedSamples(r *scrapepage.Result) int64 {
	if !errors.Is(r.Err, errNoMemory) || r.BodyBytes > s.memory.targetLimit/2 {
		return 0
	}
	return r.BodyBytes / typicalSampleBytes
}
