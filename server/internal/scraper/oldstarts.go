package scraper

import (
	"time"

	"github.com/strandline-db/strandline/shard/model"
	"github.com/strandline-db/strandline/shard/model/temporality"
)

// maxDiscoveryDelay is how long a new process may run before its first scrape.
const maxDiscoveryDelay = 15 * time.Minute

// omitOldStarts removes the start timestamps that are long before a scrape. It is for the first scrape under a set of labels.
// Queries count a first sample from its start, but the events of an older counter may already be stored under other labels,
// or be from another day.
func omitOldStarts(b *model.Batch, scrapeTime int64) {
	oldest := scrapeTime - maxDiscoveryDelay.Milliseconds()
	for i, start := range b.ST {
		if temporality.Start(start) < oldest {
			b.ST[i] = 0
		}
	}
	for i, h := range b.Hist {
		if temporality.Start(h.ST) < oldest {
			b.Hist[i].ST = 0
		}
	}
}
