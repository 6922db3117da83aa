package ingest

import (
	"fmt"
	"hash/maphash"
	"math"
	"slices"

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
	seen     *rangeTable
	reserved int64
}

// newCollisions reuses the memory of a table.
func newCollisions(seed maphash.Seed, seen *rangeTable) *collisions {
	seen.reset()
	return &collisions{seed: seed, seen: seen}
}

// check records the samples that were added to t since the current series began.
func (c *collisions) check(t *textBatch) error {
	b := &t.d.batch
	s := seriesRange{maphash.Bytes(c.seed, t.key.bytes), t.key.discarded, math.MaxInt64, math.MinInt64}
	for _, ms := range b.T[t.start.From:] {
		s.include(ms, ms)
	}
	for _, h := range b.Hist[t.start.HFrom:] {
		s.include(h.T, h.T)
	}

	old := c.seen.findOrAdd(s)
	if old == nil {
		return t.budget.grow(&c.reserved, collisionBytes*int64(len(c.seen.ranges)&^255))
	}

	collides := old.discarded != s.discarded && s.from <= old.to && old.from <= s.to
	if c.strict && (collides || old.to == s.to) {
		return fmt.Errorf("%w: the series %s occurs more than once after the labels of the path are applied; "+
			"remove the duplicate, or rename the label in the body that the path replaces", ErrMalformed, keyText(t.key.bytes))
	}
	if collides {
		t.reject(t.key.bytes, relabeler.ErrCollision)
	}
	old.discarded = s.discarded
	old.include(s.from, s.to)
	return nil
}

// seriesRange is the time range of a series in a text.
type seriesRange struct {
	hash      uint64 // of the key
	discarded uint64 // see seriesKey
	from, to  int64
}

func (s *seriesRange) include(from, to int64) {
	s.from = min(s.from, from)
	s.to = max(s.to, to)
}

// rangeTable is a hash table with linear probing, which starts again when it has recentSamples series. Unlike with a Go map,
// reusing it for a small request takes little time after a large one.
type rangeTable struct {
	ranges []seriesRange
	slots  []uint16 // positions in ranges plus 1; at most a quarter are used
}

func (t *rangeTable) reset() {
	const minSlots = 1 << 10

	t.ranges = t.ranges[:0]
	t.resize(minSlots)
}

func (t *rangeTable) resize(slots int) {
	t.slots = slices.Grow(t.slots[:0], slots)[:slots]
	clear(t.slots)
	for i := range t.ranges {
		*t.slot(t.ranges[i].hash) = uint16(i + 1)
	}
}

// slot returns the slot of a hash, or the empty slot for it.
func (t *rangeTable) slot(hash uint64) *uint16 {
	for i := hash; ; i++ {
		slot := &t.slots[i&uint64(len(t.slots)-1)]
		if *slot == 0 || t.ranges[*slot-1].hash == hash {
			return slot
		}
	}
}

// findOrAdd returns the range with the hash of s. If there is none, it adds s and returns nil.
func (t *rangeTable) findOrAdd(s seriesRange) *seriesRange {
	slot := t.slot(s.hash)
	if *slot != 0 {
		return &t.ranges[*slot-1]
	}
	if len(t.ranges) == recentSamples {
		t.reset()
		slot = t.slot(s.hash)
	}

	t.ranges = append(t.ranges, s)
	*slot = uint16(len(t.ranges))
	if 4*len(t.ranges) > len(t.slots) {
		t.resize(4 * len(t.slots))
	}
	return nil
}
