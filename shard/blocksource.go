package shard

import (
	"context"
	"math"
	"slices"

	"github.com/strandline-db/strandline/shard/block"
	"github.com/strandline-db/strandline/shard/model/budget"
)

// cursorBytes is the typical memory of the pages that a blockSource holds per block.
const cursorBytes = 128 << 10

// blockSource reads the series of several blocks together, in the order of their keys.
type blockSource struct {
	keyMerge
	manifest *Manifest
	dedups   []Dedup      // nil if none is pending
	deletes  deletes      // to apply
	pairs    *pairBatches // nil if there is nothing to deduplicate
	job      *budget.Job
	r        seriesReader
	err      error // of next
}

// newSource returns a source that applies only the retention of m. The blocks must be ordered as in the log.
func (bs *blockSet) newSource(m *Manifest, blocks ...*liveBlock) *blockSource {
	src := &blockSource{keyMerge: keyMerge{blocks: bs}, manifest: m}
	for _, b := range blocks {
		src.add(b)
	}
	return src
}

// groupSource returns a source that merges a group of blocks and applies all pending changes.
func (bs *blockSet) groupSource(m *Manifest, v *view, group []BlockRef) *blockSource {
	src := bs.newSource(m)
	src.deletes = m.Deletes
	for _, b := range v.blocks {
		if slices.ContainsFunc(group, func(g BlockRef) bool { return g.Name == b.ref.Name }) {
			src.add(b)
		}
	}
	if slices.ContainsFunc(group, func(b BlockRef) bool { return b.pending(m.Dedups, m.Deletes) }) {
		src.dedups = m.Dedups
	}
	return src
}

// start must be called before next. The job of ctx receives the progress, and is charged until it ends.
func (f *blockSource) start(ctx context.Context) (err error) {
	f.r.ctx = block.Sequential(ctx)
	f.job = budget.JobOf(ctx)
	var blocks []*liveBlock
	for _, c := range f.cursors {
		if err := f.unlessSkipped(c.b.r.Load()); err != nil {
			return f.blocks.suspect(c.b, err)
		}
		f.job.AddTotal(int64(c.b.r.Meta().Series))
		blocks = append(blocks, c.b)
	}
	size := cursorBytes * len(blocks)
	label := latestOf(f.dedups).Label
	if label != "" && slices.ContainsFunc(blocks, func(b *liveBlock) bool { return b.hasLabel(label) }) {
		if f.pairs, err = newPairBatches(ctx, f.blocks, blocks, label); err != nil {
			return err
		}
		size += 3 * f.blocks.opts.pieceBytes // a batch of keys, and their groups
	}
	return budget.Of(ctx).Reserve(int64(size))
}

// next implements source.
func (f *blockSource) next() (key []byte, no uint32, ok bool) {
	if ok, f.err = f.advance(); !ok {
		return nil, 0, false
	}
	f.job.Advance(int64(len(f.current)))
	return f.key, uint32(f.current[len(f.current)-1].No), true
}

// read implements source.
func (f *blockSource) read(m *merger, ex []blob) ([]blob, error) {
	gone := f.deletes.of(f.key)
	if gone.bySplit() { // the series belongs to another shard: it is neither decoded nor counted as deleted
		return ex, nil
	}
	x, err := f.grouped()
	if err != nil {
		return ex, err
	}
	if x != nil {
		if err := x.gatherDeduped(&f.r); err != nil {
			return ex, err
		}
		*m, f.r.m = f.r.m, *m
		return append(ex, f.r.ex...), nil
	}
	f.r.m.reset()
	f.r.ex = f.r.ex[:0]
	for _, c := range f.current {
		had := len(f.r.ex)
		if err := f.r.readBlock(c.b, c.List, math.MinInt64, math.MaxInt64); err != nil {
			return ex, f.blocks.suspect(c.b, err)
		}
		ks := f.manifest.Retention.narrow(f.manifest.Keeps, f.key, c.b.ref.MinT)
		f.r.ex = ks.filter(c.b.ref.ToIndex, &f.r.m, f.r.ex, had)
		f.r.ex = gone.filter(c.b.ref.pendingFrom(), &f.r.m, f.r.ex, had)
	}
	*m, f.r.m = f.r.m, *m // the other is reset before it is read into
	return append(ex, f.r.ex...), nil
}

// grouped returns the current series if gatherDeduped must read it, and otherwise nil.
func (f *blockSource) grouped() (*selected, error) {
	members, err := f.pairs.membersOf(f.key)
	if err != nil {
		return nil, err
	}
	if members == nil {
		if !f.awaitsDownsampling() {
			return nil, nil
		}
		single := &selected{key: string(f.key)}
		for _, c := range f.current {
			single.blocks = append(single.blocks, blockPart{b: c.b, list: c.List})
		}
		members = []*selected{single}
	}
	m := f.manifest
	ks := m.Retention.narrow(m.Keeps, members[0].Key(), math.MinInt64)
	group := &pairGroup{blocks: f.blocks, members: members, dedups: f.dedups, keeps: ks, deletes: f.deletes, minT: m.Cut, maxT: math.MaxInt64}
	var current *selected
	for _, x := range members {
		x.group = group
		if x.key == string(f.key) {
			current = x
		}
	}
	return current, nil
}
