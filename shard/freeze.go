package shard

import (
	"cmp"
	"fmt"
	"math"
	"math/bits"
	"slices"
	"strings"

	"github.com/strandline-db/strandline/shard/model"
)

// frozenSeries is one series on its way from the head into blocks.
type frozenSeries struct {
	key packedKey
	no  uint32
	*generation
	rank uint64 // see sortByKey
}

// FrozenHead is the state of the head at one log index, taken by Freeze.
type FrozenHead struct {
	applied      uint64 // the last entry that changed the head
	cut          int64  // samples before it are gone
	dedups       []Dedup
	keeps        keeps
	deletes      deletes
	purge        uint64
	retention    *Retention
	seals        seals
	epoch        uint64 // of the head
	nextNo       uint32
	keys         packedKeys
	table        []tableEntry // live series, by number; nil if they are those of the manifest's table
	numbered     uint64       // of the head
	active       *Active
	series       []frozenSeries
	samples      int64
	bytes, tails int64 // of headMem
	minT, maxT   int64
}

// freeze closes the active generation at the last applied index and starts a new one.
func (h *head) freeze() *FrozenHead {
	h.mu.Lock()
	defer h.mu.Unlock()
	c := &FrozenHead{applied: h.mu.applied, epoch: h.mu.epoch, cut: h.mu.cut, dedups: h.mu.dedups, keeps: h.mu.keeps, deletes: h.mu.deletes, purge: h.mu.purge,
		retention: h.mu.retention, seals: h.mu.seals, nextNo: h.mu.nextNo, numbered: h.mu.numbered, samples: h.mu.samples, bytes: h.mem.bytes, minT: h.mu.minT, maxT: h.mu.maxT,
		keys: h.mu.keys.packedKeys, tails: h.mem.tails, active: h.activeLocked(), series: make([]frozenSeries, 0, min(int64(h.mu.byNo.held), h.mu.samples))}
	if c.numbered != h.mu.tabled {
		c.table = make([]tableEntry, 0, h.mu.byNo.live)
	}
	for s := range h.mu.byNo.allSeen {
		if c.table != nil && !s.dropped {
			c.table = append(c.table, tableEntry{s.no, s.key})
		}
		if s.active.any() {
			s.endGeneration(c.applied)
		} else if s.older == nil {
			s.idle.flushes = oneMore(s.idle.flushes)
		}
		for g := s.older; g != nil; g = g.next {
			c.series = append(c.series, frozenSeries{key: s.key, no: s.no, generation: g})
		}
	}
	h.mu.samples, h.mem.bytes, h.mem.tails, h.mu.flushing = 0, 0, 0, h.spanLocked()
	h.mu.minT, h.mu.maxT = math.MaxInt64, math.MinInt64
	h.publishUsageLocked()
	return c
}

// record updates a manifest to the frozen state, except for its blocks and series table.
func (c *FrozenHead) record(m *Manifest, at *Mark) {
	m.NextNo, m.Cut, m.Dedups, m.Keeps = c.nextNo, c.cut, c.dedups, c.keeps
	m.Deletes, m.Purge, m.Active, m.Retention, m.Seals = c.deletes, c.purge, c.active, c.retention, c.seals
	m.setMark(at)
	m.Installed = false
}

// unfreeze gives up a cut that was not written. Its generations become active again. But a
// deduplication or a Keep may separate a generation from what came later. Such a one stays frozen,
// for the next cut.
func (h *head) unfreeze(c *FrozenHead) {
	h.mu.Lock()
	defer h.mu.Unlock()
	if c.epoch != h.mu.epoch {
		return
	}
	for _, f := range c.series {
		if f.to == c.applied && !touched(h.mu.dedups[stage(h.mu.dedups, f.to, 0):], f.minT) && !h.mu.keeps.touch(f.to, f.minT, f.maxT) &&
			!h.mu.seals.separate(f.to, f.minT, f.maxT) && !h.mu.retention.separates(f.to, f.minT) &&
			!h.mu.deletes.touch(string(c.keys.append(nil, f.key)), f.to, &f.store) {
			h.reviveLocked(h.mu.byNo.seen(f.no), &f.store)
		}
	}
	h.mu.samples += c.samples
	h.mem.bytes += c.bytes
	h.mem.tails += c.tails
	h.publishUsageLocked()
	h.mu.minT, h.mu.maxT = min(h.mu.minT, c.minT), max(h.mu.maxT, c.maxT)
}

// reviveLocked makes a series' last generation, old, active again. What has come since is stored
// behind it, in the order that its kinds have.
func (h *head) reviveLocked(s *series, old *store) {
	at := &s.older
	for *at != nil && &(*at).store != old {
		at = &(*at).next
	}
	if *at == nil || (*at).next != nil {
		return
	}
	h.saveLocked(s)
	newer := s.active
	s.active, *at = *old, nil
	if s.active.tail.n > 0 { // the last sample is another one now
		s.seal(&h.mem)
	}
	if old.maxT > s.lastT { // the newer ones began anew: see fresh
		s.lastT, s.hidden = old.maxT, true
	}
	var m merger
	if err := newer.read(&h.mem.dec, &m); err != nil {
		panic(fmt.Sprintf("shard: failed to decode a head chunk: %v", err)) // memory is damaged
	}
	for i, t := range m.cols.T {
		st := int64(0)
		if i < len(m.cols.ST) {
			st = m.cols.ST[i]
		}
		s.active.dropHist(&h.mem, t)
		s.active.addOutOfOrder(sample{t: t, v: m.cols.V[i], st: st})
	}
	for _, b := range m.hist {
		s.addHistogram(&h.mem, b)
	}
	for _, iv := range m.intervals {
		s.active.addInterval(&h.mem, iv)
	}
	if newer.more != nil {
		for _, b := range newer.more.exemplars {
			s.active.addExemplar(&h.mem, b)
		}
	}
}

// thawLocked drops the frozen generations after their blocks are live.
func (h *head) thawLocked(c *FrozenHead) {
	h.mu.tabled = c.numbered
	var dropped []uint32
	left := model.TimeRange{MinT: math.MaxInt64, MaxT: math.MinInt64}
	for s := range h.mu.byNo.allSeen { // in the order of their memory, which that of the cut is no longer
		if s.older == nil {
			continue
		}
		h.saveLocked(s)
		for s.older != nil && s.older.to <= c.applied {
			s.older = s.older.next
		}
		if s.older != nil {
			left = h.mu.flushing
		}
		if s.dropped {
			dropped = append(dropped, s.no)
		}
	}
	h.mu.flushing = left
	h.purgeLocked(dropped)
}

// sortByKey puts the series in the order of a block, by the bytes of their keys, without spelling any.
// No label begins with another, so keys are in the order of their labels. These are sorted once, and
// the ranks of several are compared as one number.
func (c *FrozenHead) sortByKey() {
	order, ranks := make([]uint32, len(c.keys.labels)), make([]uint32, len(c.keys.labels))
	for i := range order {
		order[i] = uint32(i)
	}
	slices.SortFunc(order, func(a, b uint32) int { return strings.Compare(c.keys.labels[a], c.keys.labels[b]) })
	for i, n := range order {
		ranks[n] = uint32(i + 1) // 0 is where a key has ended
	}
	c.sortFrom(c.series, ranks, 0)
}

// sortFrom sorts series that are alike in so many first labels.
func (c *FrozenHead) sortFrom(all []frozenSeries, ranks []uint32, alike int) {
	width := bits.Len(uint(len(ranks) + 1))
	for i := range all {
		all[i].rank = 0
		r := c.keys.read(all[i].key)
		for at := -alike; r.left > 0 && at < 64/width; at++ {
			if n := r.next(); at >= 0 {
				all[i].rank |= uint64(ranks[n]) << (64 - width*(at+1))
			}
		}
	}
	slices.SortFunc(all, func(a, b frozenSeries) int { return cmp.Compare(a.rank, b.rank) })
	for len(all) > 0 {
		n := 1
		for n < len(all) && all[n].rank == all[0].rank {
			n++
		}
		switch {
		case n == 1:
		case all[0].rank == 0: // of one key: in the order of the log
			slices.SortFunc(all[:n], func(a, b frozenSeries) int { return cmp.Or(cmp.Compare(a.no, b.no), cmp.Compare(a.to, b.to)) })
		default:
			c.sortFrom(all[:n], ranks, alike+64/width)
		}
		all = all[n:]
	}
}
