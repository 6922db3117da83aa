package shard

import (
	"context"
	"errors"
	"maps"
	"math"
	"slices"

	"github.com/strandline-db/strandline/shard/block"
	"github.com/strandline-db/strandline/shard/chunk"
	"github.com/strandline-db/strandline/shard/model"
)

// sealed reports whether only an adoption or a download may replace a block. Where maintenance would
// rewrite such a block, it sets liveBlock.outdated instead, and the leader seals the window again.
func (m *Manifest) sealed(b *BlockRef) bool {
	return b.Object != nil || slices.ContainsFunc(m.Seals, func(s Seal) bool { return s.covers(b) })
}

// leaveToSeal records that a group of blocks must be rewritten by the next seal of their window.
func (c *compactor) leaveToSeal(group ...BlockRef) {
	for _, b := range c.view.blocks {
		if slices.ContainsFunc(group, func(ref BlockRef) bool { return ref.Name == b.ref.Name }) {
			b.outdated.Store(true)
		}
	}
}

// downsampledAlready reports whether the pending downsamplings cannot change the current series of a
// tiered block, because an earlier one has skipped the same raw samples. It reads only the index.
func (f *blockSource) downsampledAlready(ref *BlockRef) bool {
	m := f.manifest
	k := stage(m.Dedups, ref.ToIndex, ref.DedupedBy)
	previous, seal := lastDownsampling(m.Dedups[:k]), m.Seals.find(ref.Seal)
	if seal == nil || seal.Block == nil || max(ref.ToIndex, seal.Block.DeletedBy) > previous.Index || len(m.toDelete(ref)) > 0 {
		return false
	}
	done := previous.rules().Of(f.key)
	return done > ref.MaxT || done >= pendingCutoff(m.Dedups[k:], f.key, math.MinInt64)
}

// visible reports whether a block may have samples that the manifest's deletes and retention do not
// hide. It reads only the index.
func (b *liveBlock) visible(ctx context.Context, m *Manifest) (bool, error) {
	if err := b.r.Load(); err != nil {
		return false, err
	}
	scan := b.r.WithContext(ctx).Scan()
	for ord := range uint32(b.r.Meta().Series) {
		if err := scan.Seek(ord); err != nil {
			return false, err
		}
		minT, maxT := m.Retention.narrow(m.Keeps, scan.Key, b.ref.MinT).span(b.ref.ToIndex, m.Cut, math.MaxInt64)
		gone := m.Deletes.of(scan.Key)
		if slices.ContainsFunc(scan.Chunks, func(c block.ChunkMeta) bool {
			if c.Kind == chunk.Downsampled { // estimates can lie outside the real samples
				whole := wholeIntervals(c.MinT, c.MaxT)
				c.MinT, c.MaxT = whole.MinT, whole.MaxT
			}
			lo, hi := max(c.MinT, minT), min(c.MaxT, maxT)
			return lo <= hi && !gone.covers(b.ref.pendingFrom(), lo, hi)
		}) {
			return true, nil
		}
	}
	return false, nil
}

// resealShare is the part of an object's samples, one in so many, that late samples must reach before
// its window is sealed again.
const resealShare = 20

// A DueSeal is a cold window that should be sealed.
type DueSeal struct {
	model.TimeRange
	// Late reports that the only reason is late samples, and that the object has more samples than those.
	Late bool
}

// DueSeals returns the windows that should be sealed, oldest first: those that end before a time
// (milliseconds) and are not in the object store yet, and those whose object is outdated.
func (s *Shard) DueSeals(before int64) (due []DueSeal, err error) {
	v := s.blocks.live.acquire()
	defer func() { err = errors.Join(err, v.release()) }()
	m, windows := s.blocks.durable.Load(), map[int64][]*liveBlock{}
	st := s.head.state()
	for _, b := range v.blocks {
		if start := s.opts.windowStart(b.ref.MinT, s.opts.ColdWindow); b.ref.MaxT >= st.cut {
			windows[start] = append(windows[start], b)
		}
	}
	for _, start := range slices.Sorted(maps.Keys(windows)) {
		var w DueSeal
		w.MinT, w.MaxT = s.opts.windowOf(start, s.opts.ColdWindow)
		i := slices.IndexFunc(st.seals, func(x Seal) bool { return !x.open() && x.overlaps(w.MinT, w.MaxT) })
		switch blocks := windows[start]; {
		case slices.ContainsFunc(blocks, func(b *liveBlock) bool { return b.bad.Load() != nil }): // wait for the repair
		case i < 0 && w.MaxT < before:
			due = append(due, w)
		case i < 0:
		case !m.settled(st.seals[i]):
			if s.tierer.lost(st.seals[i]) {
				due = append(due, w)
			}
		case slices.ContainsFunc(blocks, func(b *liveBlock) bool { return b.outdated.Load() || s.blocks.awaitsPurge(m, b) }):
			due = append(due, w)
		default:
			if stored, late := countLate(st.seals[i], blocks); late > 0 && late*resealShare >= stored {
				w.Late = late < stored
				due = append(due, w)
			}
		}
	}
	return due, nil
}

// awaitsPurge reports whether a sealed block has deleted samples that a purge must remove.
func (bs *blockSet) awaitsPurge(m *Manifest, b *liveBlock) bool {
	i := slices.IndexFunc(m.Blocks, func(ref BlockRef) bool { return ref.Name == b.ref.Name })
	if i < 0 || !m.sealed(&m.Blocks[i]) {
		return false
	}
	todo := m.toDelete(&m.Blocks[i]).upTo(m.Purge)
	if len(todo) == 0 {
		return false
	}
	n, err := b.deleted(context.Background(), todo)
	return bs.suspect(b, err) == nil && n > 0
}

// countLate counts the samples of a window's blocks that a seal covers, and the others.
func countLate(s Seal, blocks []*liveBlock) (stored, late int64) {
	for _, b := range blocks {
		if s.covers(&b.ref) {
			stored += b.ref.Samples
		} else {
			late += b.ref.Samples
		}
	}
	return stored, late
}
