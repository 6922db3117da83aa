package relabeler

import (
	"math/rand/v2"
	"sync"
	"sync/atomic"
	"time"

	"github.com/zeebo/xxh3"
)

const (
	slotBytes = 16
	minSlots  = 1 << 10
	// outcomeBytes is the memory of a cached outcome without its strings.
	outcomeBytes = 192
	maxOutcomes  = 1<<24 - 1

	// A sweep evicts the series that were written only once, or not within idleMinutes. It reads
	// the whole table, so there is at most one per sweepInterval.
	sweepInterval = time.Minute
	idleMinutes   = 10
)

// fingerprint is a 96-bit hash of a key. With a random seed, the probability that a new series is
// mistaken for one of 10 million others is about 1e-22.
type fingerprint struct {
	low  uint64
	high uint32 // determines the slot
}

// slot is an entry of an open-addressing hash table.
type slot struct {
	low  uint64
	high uint32
	// state is 0 if the slot is empty. Otherwise, the upper 24 bits are the outcome's ID, and the
	// lower 8 are the stamp of the last hit, or 0 if there was none.
	state atomic.Uint32
}

// stamp returns the minute of t as a number from 1 to 255.
func stamp(t time.Time) uint32 { return uint32(uint64(t.Unix()/60)%255) + 1 }

// cache maps fingerprints to outcomes. Three quarters of its memory are for slots, and the rest is for
// outcomes. While either part is full, new series are not cached.
type cache struct {
	seed            uint64
	maxSlots        int
	maxOutcomeBytes int
	mu              struct {
		sync.RWMutex
		table
		swept time.Time
	}
}

func newCache(bytes int64, now time.Time) *cache {
	c := &cache{seed: rand.Uint64(),
		maxSlots: int(min(max(minSlots, bytes/4*3/slotBytes), 1<<30)), maxOutcomeBytes: int(min(bytes/4, maxOutcomes*outcomeBytes/2))}
	c.mu.table, c.mu.swept = newTable(minSlots), now
	return c
}

func (c *cache) fingerprint(key []byte) fingerprint {
	hash := xxh3.Hash128Seed(key, c.seed)
	return fingerprint{hash.Lo, uint32(hash.Hi)}
}

// lookup sets the outcome of each item that is cached.
func (c *cache) lookup(items []item, now time.Time) {
	hit := stamp(now)
	c.mu.RLock()
	defer c.mu.RUnlock()
	for i := range items {
		s := c.mu.find(items[i].id)
		state := s.state.Load()
		if state == 0 {
			continue
		}
		if items[i].outcome = c.mu.outcomes[state>>8-1]; state&0xff != hit {
			s.state.Store(state&^0xff | hit)
		}
	}
}

// insert caches the outcomes of the items at the given indexes, as far as they fit.
func (c *cache) insert(items []item, indexes []int, now time.Time) {
	c.mu.Lock()
	defer c.mu.Unlock()
	for _, i := range indexes {
		if c.makeRoomLocked(items[i].outcome, now) {
			c.mu.add(items[i].id, items[i].outcome)
		}
	}
}

// makeRoomLocked sweeps or grows the table if necessary, and reports whether o can be added.
func (c *cache) makeRoomLocked(o *outcome, now time.Time) bool {
	t := &c.mu.table
	hasSlot := func() bool { return t.used < len(t.slots)/4*3 }
	outcomeFits := func() bool { return t.outcomeBytes+o.bytes() <= c.maxOutcomeBytes || t.ids[*o] != 0 }
	if hasSlot() && outcomeFits() {
		return true
	}
	if now.Sub(c.mu.swept) >= sweepInterval {
		c.mu.swept = now
		current := stamp(now)
		c.rebuildLocked(func(hit uint32) bool { return hit != 0 && (current+255-hit)%255 <= idleMinutes })
	} else if !hasSlot() && len(t.slots) < c.maxSlots {
		c.rebuildLocked(func(uint32) bool { return true })
	}
	return hasSlot() && outcomeFits()
}

// rebuildLocked replaces the table with one that has the entries whose stamp keep accepts.
func (c *cache) rebuildLocked(keep func(hit uint32) bool) {
	old, n := c.mu.table, 0
	for i := range old.slots {
		if state := old.slots[i].state.Load(); state != 0 && keep(state&0xff) {
			n++
		}
	}
	t := newTable(min(max(minSlots, 3*n), c.maxSlots))
	ids := make([]uint32, len(old.outcomes)) // in t; saves hashing an outcome once per series
	for i := range old.slots {
		s := &old.slots[i]
		if state := s.state.Load(); state != 0 && keep(state&0xff) {
			id := &ids[state>>8-1]
			if *id == 0 {
				*id = t.intern(old.outcomes[state>>8-1])
			}
			f := fingerprint{s.low, s.high}
			t.fill(t.find(f), f, *id<<8|state&0xff)
		}
	}
	c.mu.table = t
}

// table is a hash table with linear probing. At least a quarter of its slots are empty.
type table struct {
	slots        []slot
	used         int
	outcomes     []*outcome // by ID - 1
	ids          map[outcome]uint32
	outcomeBytes int
}

func newTable(slots int) table { return table{slots: make([]slot, slots), ids: map[outcome]uint32{}} }

// find returns the slot of f, or the empty slot where it belongs.
func (t *table) find(f fingerprint) *slot {
	for i := int(uint64(f.high) * uint64(len(t.slots)) >> 32); ; i++ {
		if i == len(t.slots) {
			i = 0
		}
		if s := &t.slots[i]; s.low == f.low && s.high == f.high || s.state.Load() == 0 {
			return s
		}
	}
}

func (t *table) add(f fingerprint, o *outcome) {
	if s := t.find(f); s.state.Load() == 0 {
		t.fill(s, f, t.intern(o)<<8)
	}
}

func (t *table) fill(s *slot, f fingerprint, state uint32) {
	s.low, s.high = f.low, f.high
	s.state.Store(state)
	t.used++
}

// intern returns the ID of o, which is never 0.
func (t *table) intern(o *outcome) uint32 {
	id := t.ids[*o]
	if id == 0 {
		t.outcomes, t.outcomeBytes = append(t.outcomes, o), t.outcomeBytes+o.bytes()
		id = uint32(len(t.outcomes))
		t.ids[*o] = id
	}
	return id
}

func (o *outcome) bytes() int { return outcomeBytes + len(o.rules) + len(o.edit) }
