package shard

import (
	"github.com/strandline-db/strandline/shard/model"
	"github.com/strandline-db/strandline/shard/model/temporality"
)

// This file implements Options.PlainStarts. Compaction, backups and replication always preserve the temporality.

// removeTemporality converts the start timestamps of a read to plain times. It skips the given numbers of entries in
// c.ST and c.Hist, which are from earlier reads.
func removeTemporality(c *model.Columns, floats, histograms int) {
	for i := floats; i < len(c.ST); i++ {
		c.ST[i] = temporality.Start(c.ST[i])
	}
	for i := histograms; i < len(c.Hist); i++ {
		c.Hist[i].ST = temporality.Start(c.Hist[i].ST)
	}
	if h := c.Histograms; h != nil {
		h.ST = temporality.AppendStarts(h.ST[:0], h.ST)
	}
}

// removeFeedTemporality converts the start timestamps of a sample that has not been delivered yet to plain times.
func removeFeedTemporality(s *model.FeedSample) {
	s.ST = temporality.Start(s.ST)
	if s.Hist != nil {
		s.Hist.ST = temporality.Start(s.Hist.ST)
	}
}

// visible returns a batch with the start timestamps that the reader of the Tail expects.
func (t *Tail) visible(b *model.Batch) *model.Batch {
	if t.q.opts.PlainStarts {
		return temporality.Without(b)
	}
	return b
}
