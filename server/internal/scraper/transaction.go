package scraper

import (
	"errors"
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

// Commit implements scrapeloop.Transaction.
func (tx *transaction) Commit(r *scrapepage.Result) {
	s := tx.scraper
	defer s.memory.settle(tx.key, r.Memory())
	if tx.term == nil {
		return
	}
	defer s.memory.endWrite(s.memory.startWrite(r.WriteBytes()))
	s.slots <- struct{}{}
	defer func() { <-s.slots }()

	b := s.pages.NewBatch()
	defer b.Release()
	tx.term.commit(tx.target, tx.start, r, b)
}

// rejectedSamples estimates the samples of a response that failed only because other targets use the memory. Otherwise, it returns 0.
func (s *Scraper) rejectedSamples(r *scrapepage.Result) int64 {
	if !errors.Is(r.Err, errNoMemory) || r.BodyBytes > s.memory.targetLimit/2 {
		return 0
	}
	return r.BodyBytes / typicalSampleBytes
}
