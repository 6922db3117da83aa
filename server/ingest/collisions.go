package ingest

import (
	"fmt"
	"hash/maphash"
	"math"

	"github.com/strandline-db/strandline/server/internal/relabeler"
)

// collisionBytes is the memory of an entry of collisions.seen.
const collisionBytes = 96

// collisions detects series of one text that differ as sent, but are stored as one series with
// overlapping time ranges. This happens when the URL replaces a label, or when InfluxDB measurements
// and fields form the same metric name. It remembers up to recentSamples series.
type collisions struct {
	seed maphash.Seed
	// strict makes a collision fail the whole request, and applies to a repeated series too.
	strict   bool
	seen     map[uint64]seriesRange // by hash of the key
	reserved int64
}

type seriesRange struct {
	input    uint64 // hash of the series as sent
	from, to int64
}

// check records the samples that were added to t since the current series began.
func (c *collisions) check(t *textBatch) error {
	b, s := &t.d.batch, seriesRange{t.input, math.MaxInt64, math.MinInt64}
	for _, ms := range b.T[t.start.From:] {
		s.from, s.to = min(s.from, ms), max(s.to, ms)
	}
	for _, h := range b.Hist[t.start.HFrom:] {
		s.from, s.to = min(s.from, h.T), max(s.to, h.T)
	}
	id := maphash.Bytes(c.seed, t.key)
	if old, ok := c.seen[id]; ok {
		collides := old.input != s.input && s.from <= old.to && old.from <= s.to
		if c.strict && (collides || old.to == s.to) {
			return fmt.Errorf("%w: the series %s occurs more than once after the labels of the path are applied; "+
				"remove the duplicate, or rename the label in the body that the path replaces", ErrMalformed, keyText(t.key))
		} else if collides {
			t.reject(t.key, relabeler.ErrCollision)
		}
		s.from, s.to = min(s.from, old.from), max(s.to, old.to)
	} else if len(c.seen) == recentSamples {
		clear(c.seen)
	}
	c.seen[id] = s
	return t.budget.grow(&c.reserved, collisionBytes*int64(len(c.seen)&^255))
}
