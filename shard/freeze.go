package shard

import (
	"cmp"
	"fmt"
	"math"
	"slices"

	"github.com/strandline-db/strandline/shard/internal/samplebuf"
	"github.com/strandline-db/strandline/shard/internal/serieskeys"
	"github.com/strandline-db/strandline/shard/model"
)

// frozenSeries is one series on its way from the head into blocks.
type frozenSeries struct {
	key serieskeys.Ref
	no  uint32
	*generation
	rank uint64 // see sortByKey
}

// FrozenHead is the state of the head at one log index, taken by Freeze.
type FrozenHead struct {
	logState
	epoch        uint64 // of the head
	nextNo       uint32
	keys         serieskeys.Packed
	table        []tableEntry // live series, by number; nil if they are those of the manifest's table
	numbered     uint64       // of the head
	active       *Active
	history      []NumberRange
	series       []frozenSeries
	samples      int64
	bytes, tails int64 // of headMem
	minT, maxT   int64
}

// freeze closes the active generation at the last applied index and starts a new one.
func (h *head) freeze() *FrozenHead {
	h.mu.Lock()
	defer h.mu.Unlock()
	c := &FrozenHead{logState: h.mu.logState, epoch: h.mu.epoch, nextNo: h.mu.nextNo, numbered: h.mu.numbered,
		samples: h.mu.samples, bytes: h.mem.bytes, minT: h.mu.minT, maxT: h.mu.maxT,
		keys: h.mu.keys.Packed, tails: h.mem.tails, active: h.activeLocked(), series: make([]frozenSeries, 0, min(int64(h.mu.byNo.held), h.mu.samples))}
	c.history = h.historyRangesLocked()
	if c.numbered != h.mu.tabled {
		c.table = make([]tableEntry, 0, h.mu.byNo.live)
	}
	for s := range h.mu.byNo.allSeen {
		if c.table != nil && !s.dropped {
			c.table = append(c.table, tableEntry{s.no, s.key})
		}
		if s.hasActive() {
			h.endGenerationLocked(s, c.applied)
		} else if s.older() == nil {
			s.idle.flushes = oneMore(s.idle.flushes)
		}
		for g := s.older(); g != nil; g = g.next {
			c.series = append(c.series, frozenSeries{key: s.key, no: s.no, generation: g})
		}
	}

	h.mu.samples = 0
	h.mem.bytes = 0
	h.mem.tails = 0
	h.mu.flushing = h.spanLocked()
	h.mu.minT, h.mu.maxT = math.MaxInt64, math.MinInt64
	h.publishUsageLocked()
	return c
}

// freezeAll is freeze for a split. It supersedes a frozen head that has not been persisted yet, and
// always includes the series table.
func (h *head) freezeAll() *FrozenHead {
	h.mu.Lock()
	h.mu.epoch++
	h.mu.numbered++
	h.mu.Unlock()
	return h.freeze()
}

// record updates a manifest to the frozen state, except for its blocks and series table.
func (c *FrozenHead) record(m *Manifest, at *Mark) {
	m.NextNo, m.Cut, m.Dedups, m.Keeps = c.nextNo, c.cut, c.dedups, c.keeps
	m.Deletes, m.Purge, m.Active, m.Retention, m.Seals = c.deletes, c.purge, c.active, c.retention, c.seals
	m.History = c.history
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
			!h.mu.deletes.touch(string(c.keys.Append(nil, f.key)), f.to, &f.store) {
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
	if last := s.lastEnded(); last == nil || &last.store != old {
		return
	}

	h.saveLocked(s)
	newer := s.active()
	active := s.expand(&h.mem)
	*active = *old
	s.removeLastEnded()

	if active.tail.Len() > 0 { // the last sample is another one now
		active.chunks = h.mem.compressTail(&active.tail, active.chunks, samplebuf.Sample{V: math.NaN()})
	}
	if old.maxT > s.lastT { // the newer ones began anew: see fresh
		s.lastT = old.maxT
		s.hideLast()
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
		active.dropHist(&h.mem, t)
		active.addOutOfOrder(samplebuf.Sample{T: t, V: m.cols.V[i], ST: st})
	}
	for _, b := range m.hist {
		s.addHistogram(&h.mem, b)
	}
	for _, iv := range m.intervals {
		active.addInterval(&h.mem, iv)
	}
	if newer.more != nil {
		for _, b := range newer.more.exemplars {
			active.addExemplar(&h.mem, b)
		}
	}
}

// thawLocked drops the frozen generations after their blocks are live.
func (h *head) thawLocked(c *FrozenHead) {
	h.saveFlushedLocked(c)
	h.mu.tabled = c.numbered
	var dropped []uint32
	left := model.TimeRange{MinT: math.MaxInt64, MaxT: math.MinInt64}
	for s := range h.mu.byNo.allSeen { // in memory order, unlike c.series
		g := s.older()
		if g == nil {
			continue
		}
		for g != nil && g.to <= c.applied {
			g = g.next
		}
		s.setOlder(g)
		if g != nil {
			left = h.mu.flushing
		}
		if s.dropped {
			dropped = append(dropped, s.no)
		}
	}
	h.mu.flushing = left
	h.mu.withExemplars.prune(&h.mu.byNo)
	h.purgeLocked(dropped)
}

// sortByKey sorts the series as a block requires, by the bytes of their keys.
func (c *FrozenHead) sortByKey() { sortSeries(c.series, c.keys.Order(), 0) }

// sortSeries sorts series whose ranks are equal at all smaller depths.
func sortSeries(all []frozenSeries, order *serieskeys.Order, depth int) {
	for i := range all {
		all[i].rank = order.Rank(all[i].key, depth)
	}
	slices.SortFunc(all, func(a, b frozenSeries) int { return cmp.Compare(a.rank, b.rank) })
	for len(all) > 0 {
		n := 1
		for n < len(all) && all[n].rank == all[0].rank {
			n++
		}
		switch {
		case n == 1:
		case all[0].rank == 0: // equal keys are in log order
			slices.SortFunc(all[:n], func(a, b frozenSeries) int { return cmp.Or(cmp.Compare(a.no, b.no), cmp.Compare(a.to, b.to)) })
		default:
			sortSeries(all[:n], order, depth+1)
		}
		all = all[n:]
	}
}
