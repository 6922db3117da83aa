package shard

import (
	"cmp"
	"encoding/binary"
	"math"
	"slices"
)

// A Keep is a log entry by which, of all that entries up to Index have brought, the time from
// MinT to MaxT alone is kept. It sets the retention cut too, and is the only entry that may
// lower it: MinT is the cut before, so that what that has removed is gone for ever, whether a
// replica has dropped it from its disk or not, while what comes later for the same time stays.
//
// Blocks and generations of the head know which entries they may hold, and what reads them
// leaves out what is gone. So a generation of the head that holds some of it ends at a Keep.
type Keep struct {
	Index uint64 `json:"index"` // of the log entry
	MinT  int64  `json:"minT"`  // milliseconds, inclusive, as MaxT
	MaxT  int64  `json:"maxT"`
}

// AppendKeepOp appends an operation that sets the retention cut, also to an earlier time, and
// drops all samples that are there after maxT (milliseconds). What the cut before has removed
// does not come back.
func AppendKeepOp(dst []byte, cut, maxT int64) []byte {
	return binary.AppendVarint(binary.AppendVarint(append(dst, opKeep), cut), maxT)
}

// keepLocked sets the cut and keeps k, at the end of its entry: all that the entry brought
// comes before it.
func (h *head) keepLocked(k Keep, cut int64) {
	k.MinT, k.MaxT = h.mu.cut, h.alignEndLocked(k.MaxT)
	h.mu.cut = h.alignLocked(cut)
	h.mu.keeps = append(slices.Clip(h.mu.keeps), k) // readers have the old ones
	h.mu.seals = h.mu.seals.without(Seal.open)      // its object might have no samples left
	h.expireSealsLocked(max(k.MinT, h.mu.cut), k.MaxT)
	h.mu.changes.set(allTime)
	for s := range h.mu.byNo.allSeen {
		if s.lastT < k.MinT || s.lastT > k.MaxT {
			s.hideLast() // the sample at lastT is gone: a retry of it brings something
		}
		if minT, maxT := s.activeRange(); s.hasActive() && (minT < k.MinT || maxT > k.MaxT) {
			h.endGenerationLocked(s, k.Index)
		}
	}
	if h.anyWatchLocked() {
		h.resetWatchesLocked()
	}
}

// OldestSample returns a lower bound for the timestamps that reads can return, in milliseconds. It is never before the
// retention cutoff, and is math.MaxInt64 for an empty shard. Expired samples do not count while they remain in a block,
// even if the cutoff has been lowered since.
func (s *Shard) OldestSample() int64 {
	oldest := s.head.stats().HeadMinT
	state := s.head.state()
	for _, b := range s.blocks.durable.Load().Blocks {
		minT, maxT := state.keeps.span(b.ToIndex, max(b.MinT, state.cut), b.MaxT)
		if minT <= maxT {
			oldest = min(oldest, minT)
		}
	}
	return max(oldest, state.cut)
}

// keeps are in order of their entries.
type keeps []Keep

// span returns what is left of a span of time in what entries up to to have brought.
func (ks keeps) span(to uint64, minT, maxT int64) (lo, hi int64) {
	for _, k := range ks {
		if k.Index >= to {
			minT, maxT = max(minT, k.MinT), min(maxT, k.MaxT)
		}
	}
	return minT, maxT
}

// touch tells whether some of a span of time is gone.
func (ks keeps) touch(to uint64, minT, maxT int64) bool {
	lo, hi := ks.span(to, minT, maxT)
	return lo > minT || hi < maxT
}

// filter removes expired samples from the source that was most recently added to m, and from the
// exemplars in ex[had:]. to is the last log index in that source.
func (ks keeps) filter(to uint64, m *merger, ex []blob, had int) []blob {
	lo, hi := ks.span(to, math.MinInt64, math.MaxInt64)
	if lo == math.MinInt64 && hi == math.MaxInt64 {
		return ex
	}
	outside := func(t int64) bool { return t < lo || t > hi }
	m.drop(outside)
	return dropBlobs(ex, had, outside)
}

// left returns those that one of the blocks must still hear of.
func (ks keeps) left(blocks []BlockRef) keeps {
	var out keeps
	for _, k := range ks {
		if slices.ContainsFunc(blocks, func(b BlockRef) bool { return keeps{k}.touch(b.ToIndex, b.MinT, b.MaxT) }) {
			out = append(out, k)
		}
	}
	return out
}

// join returns those of both.
func (ks keeps) join(more keeps) keeps {
	all := slices.Concat(ks, more)
	slices.SortStableFunc(all, func(a, b Keep) int { return cmp.Compare(a.Index, b.Index) })
	return slices.Compact(all)
}

// after returns those behind an entry.
func (ks keeps) after(index uint64) keeps {
	i, _ := slices.BinarySearchFunc(ks, index+1, func(k Keep, index uint64) int { return cmp.Compare(k.Index, index) })
	return ks[i:]
}

// drop drops from the last source the samples of times that are gone.
func (m *merger) drop(gone func(t int64) bool) {
	from := m.starts[len(m.starts)-1]
	m.dropFloats(from.floats, gone)
	m.hist = dropBlobs(m.hist, from.hist, gone)
	m.intervals = m.intervals.drop(from.intervals, gone)
}

// dropFloats removes the raw floats from index k on whose timestamps are gone.
func (m *merger) dropFloats(k int, gone func(t int64) bool) {
	c := &m.cols
	if len(c.ST) > 0 {
		c.ST = padded(c.ST, len(c.T))
	}
	for i := k; i < len(c.T); i++ {
		if gone(c.T[i]) {
			continue
		}
		c.T[k], c.V[k] = c.T[i], c.V[i]
		if len(c.ST) > 0 {
			c.ST[k] = c.ST[i]
		}
		k++
	}
	c.T, c.V, c.ST = c.T[:k], c.V[:k], c.ST[:min(k, len(c.ST))]
}

func dropBlobs(bs []blob, from int, gone func(t int64) bool) []blob {
	rest := slices.DeleteFunc(bs[from:], func(b blob) bool { return gone(b.t) })
	return bs[:from+len(rest)]
}
