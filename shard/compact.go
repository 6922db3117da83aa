package shard

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"math"
	"slices"
	"sync/atomic"
	"time"

	"github.com/strandline-db/strandline/shard/block"
	"github.com/strandline-db/strandline/shard/model"
)

// compactor removes, merges and rewrites blocks. It applies retention, tiering, deduplication
// (dedup.go) and deletes (purge.go), subject to the available disk space (space.go).
type compactor struct {
	opts   *Options
	head   *head
	blocks *blockSet
	writer *blockWriter

	awaited atomic.Bool     // a flush is waiting; see Shard.Hasten
	needed  [3]atomic.Int64 // by tier; see Shard.SpaceNeeded
	lacking [3]int64        // the next value of needed; guarded by blockSet.maintain
}

// Maintain does the background work that is due at now:
//
//  1. It removes blocks beyond the retention cut.
//  2. It compacts small hot blocks.
//  3. It moves windows that are old enough from hot to warm, and from warm to cold.
//  4. It rewrites blocks in which the series of a retention rule have expired.
//  5. It drops what deletes have removed from blocks that hold much of it.
//  6. It builds missing rollups.
//
// Each step replaces the manifest once, so a crash between two steps leaves nothing to repair. When
// a flush is due, what is left waits for the next time.
func (s *Shard) Maintain(ctx context.Context, now time.Time) error {
	err := s.compactor.upkeep(ctx, func(ctx context.Context) error { return s.compactor.maintainLocked(ctx, now) })
	if errors.Is(err, errPreempted) {
		return nil
	}
	return err
}

// upkeep runs fn, which changes blocks. Any failure other than cancellation, errPreempted or ErrNoSpace
// is final.
func (c *compactor) upkeep(ctx context.Context, fn func(context.Context) error) error {
	ctx, release, err := c.blocks.takePreemptibly(ctx)
	if err != nil {
		return err
	}
	defer release()
	if c.blocks.failed != nil {
		return c.blocks.failed
	}
	c.awaited.Store(false)
	c.lacking = [3]int64{}
	err = fn(ctx)
	for t, bytes := range c.lacking {
		c.needed[t].Store(bytes)
	}
	if err != nil && ctx.Err() == nil && !errors.Is(err, ErrNoSpace) {
		c.blocks.failed = fmt.Errorf("shard %d: background maintenance failed: %w", c.opts.ID, err)
		return c.blocks.failed
	}
	if err != nil && c.blocks.failed == nil && errors.Is(context.Cause(ctx), errPreempted) {
		return errPreempted
	}
	return err
}

func (c *compactor) maintainLocked(ctx context.Context, now time.Time) error {
	if err := c.dropOld(); err != nil {
		return err
	}
	if err := c.noteDeleted(); err != nil {
		return err
	}
	for _, m := range c.opts.moves() {
		if m.into == Hot {
			if err := c.runDedups(ctx); err != nil {
				return err
			}
		}
		for {
			group, start := c.due(m, now)
			if len(group) == 0 {
				break
			}
			if err := c.compact(ctx, m, group, start); err != nil && !c.spoiled(group, err) {
				return err
			}
			if c.awaited.Load() {
				return nil
			}
		}
	}
	if err := c.runRetention(ctx); err != nil {
		return err
	}
	if err := c.runDeletes(ctx); err != nil {
		return err
	}
	return c.buildRollups(ctx)
}

// spoiled tells whether a compaction failed because one of its blocks is damaged. That block is in
// quarantine now, and its group is not due before it is repaired. Nothing was removed.
func (c *compactor) spoiled(group []BlockRef, err error) bool {
	bad := c.blocks.quarantined()
	return c.blocks.failed == nil && model.IsDamage(err) && slices.ContainsFunc(group, func(b BlockRef) bool { return bad[b.Name] })
}

// dropOld removes the blocks of which nothing is left: those before the retention cut.
func (c *compactor) dropOld() error {
	st, removed := c.head.state(), map[string]bool{}
	for _, b := range c.blocks.manifest.Blocks {
		if lo, hi := st.keeps.span(b.ToIndex, st.cut, math.MaxInt64); b.MaxT < lo || b.MinT > hi {
			removed[b.Name] = true
		}
	}
	if len(removed) == 0 {
		return nil
	}
	if err := c.claimSpace(Hot, 0); err != nil {
		return err
	}
	next := *c.blocks.manifest
	return c.blocks.commit(&next, nil, removed, nil)
}

// move is a compaction into a tier, of windows that are older than after. Into Hot it joins small
// blocks of one window.
type move struct {
	into   Tier
	after  time.Duration
	window time.Duration
}

// moves returns all, from the tier that holds the oldest data on.
func (o *Options) moves() [3]move {
	return [...]move{
		{into: Cold, after: o.ColdAfter, window: o.ColdWindow},
		{into: Warm, after: o.WarmAfter, window: o.WarmWindow},
		{into: Hot, window: o.HotWindow},
	}
}

func (o *Options) moveInto(t Tier) move { return o.moves()[Cold-t] }

// due returns the blocks of one window that should be compacted into m.into now, oldest in the log
// first; none when there is nothing to do.
func (c *compactor) due(m move, now time.Time) ([]BlockRef, int64) {
	bad := c.blocks.quarantined()
	groups := map[int64][]BlockRef{}
	for _, b := range c.blocks.manifest.Blocks {
		if b.Tier <= m.into {
			start := c.opts.windowStart(b.MinT, m.window)
			groups[start] = append(groups[start], b)
		}
	}
	starts := make([]int64, 0, len(groups))
	for start := range groups {
		starts = append(starts, start)
	}
	slices.Sort(starts)
	for _, start := range starts {
		group := c.unsealed(groups[start], m.into)
		_, last := c.opts.windowOf(start, m.window)
		if len(group) == 0 || slices.ContainsFunc(group, func(b BlockRef) bool { return bad[b.Name] }) {
			continue
		}
		if c.mustWait(group, m.into) {
			continue
		}
		wanted := slices.ContainsFunc(group, func(b BlockRef) bool { return b.Tier < m.into }) && last < now.Add(-m.after).UnixMilli()
		if m.into == Cold && !slices.ContainsFunc(group, func(b BlockRef) bool { return b.Tier < Cold }) {
			wanted = len(group) >= c.opts.MergeAt // see coarser
		}
		if m.into == Hot {
			if wanted = len(group) > 1 && last < now.Add(-m.window).UnixMilli()-1; !wanted {
				group = newestAlike(group)
				wanted = len(group) >= c.opts.MergeAt
			}
		}
		if wanted && m.into != Hot {
			group = c.withoutLarge(group, m.into)
			wanted = len(group) > 1 || group[0].Tier < m.into
		}
		if wanted && c.roomFor(group, m.into) {
			return group, start
		}
	}
	return nil, 0
}

// A warm or cold block with more than lateFloor samples is merged with late samples only when they
// amount to 1/lateShare of it. Until then, they form smaller blocks in the same tier.
const (
	lateShare = 8
	lateFloor = 10_000
)

// withoutLarge omits the oldest blocks of a group while they are already in the target tier and are
// much larger than the rest. A pending deduplication needs all blocks of the window.
func (c *compactor) withoutLarge(group []BlockRef, into Tier) []BlockRef {
	var rest int64
	for _, b := range group {
		if b.pending(c.blocks.manifest.Dedups, c.blocks.manifest.Deletes) {
			return group
		}
		rest += b.Samples
	}
	for ; len(group) > 1; group = group[1:] {
		b := &group[0]
		if rest -= b.Samples; b.Tier != into || b.Samples <= max(lateFloor, rest*lateShare) {
			break
		}
	}
	return group
}

// smallBlock is the size in bytes below which it costs nothing to write a block again.
const smallBlock = 4 << 20

// newestAlike leaves out a group's oldest blocks while they are large beside the rest. Otherwise a
// window that is flushed into a hundred times would be written again with each few of them.
func newestAlike(group []BlockRef) []BlockRef {
	var rest int64
	for _, b := range group {
		rest += b.Bytes
	}
	for i, b := range group {
		if rest -= b.Bytes; b.Bytes <= max(smallBlock, rest/2) {
			return group[i:]
		}
	}
	return nil
}

// mustWait tells whether a group can't be compacted into a tier yet because of a deduplication:
//
//  1. The manifest does not know of it before the next flush.
//  2. It must look at blocks outside of the group first.
//  3. The tier is Hot: there deduplication is done by itself, see runDedups.
func (c *compactor) mustWait(group []BlockRef, into Tier) bool {
	made := latestOf(c.head.state().dedups)
	return slices.ContainsFunc(group, func(b BlockRef) bool {
		if into != Hot && made.Index > c.blocks.manifest.Applied && b.MinT < made.reach() {
			return true
		}
		if !b.pending(c.blocks.manifest.Dedups, c.blocks.manifest.Deletes) {
			return false
		}
		whole, _, _ := c.closeGroup(&b)
		return into == Hot || whole > into
	})
}

// compact writes a group of blocks as one block of the move's tier.
func (c *compactor) compact(ctx context.Context, m move, group []BlockRef, start int64) error {
	v := c.blocks.live.acquire()
	err := c.compactView(ctx, v, m, group, start)
	if rerr := v.release(); err == nil {
		err = rerr
	}
	return err
}

func (c *compactor) compactView(ctx context.Context, v *view, m move, group []BlockRef, start int64) error {
	c.opts.fail("merge-start")
	src, err := c.blocks.groupSource(v, group)
	if err != nil {
		return err
	}
	plan := blockPlan{tier: m.into, window: m.window, starts: []int64{start}, cut: c.blocks.manifest.Cut, from: group[0].FromIndex}
	removed := map[string]bool{}
	for _, b := range group {
		removed[b.Name] = true
		plan.from, plan.to = min(plan.from, b.FromIndex), max(plan.to, b.ToIndex)
		plan.verify = plan.verify || b.awaitsDownsampling(src.dedups)
	}
	plan.deduped = lastDedup(c.blocks.manifest)
	plan.deletedBy = max(src.deletes.last(), lastDownsampling(c.blocks.manifest.Dedups).Index)
	if err := c.rewrite(ctx, src, plan, removed); err != nil {
		return err
	}
	if src.r.group.downsampled {
		_, end := c.opts.windowOf(start, m.window)
		c.opts.Logger.Info("downsampled a block", "shard", c.opts.ID, "tier", m.into.String(), "samples_between", model.Span(start, end))
	}
	c.opts.Logger.Debug("compacted blocks", "shard", c.opts.ID, "tier", m.into.String(), "blocks", len(group))
	return nil
}

// groupSource returns a source that merges a group of blocks and applies all pending changes.
func (bs *blockSet) groupSource(v *view, group []BlockRef) (*blockSource, error) {
	m := bs.manifest
	src := &blockSource{blocks: bs, deletes: m.Deletes}
	for _, b := range v.blocks {
		if slices.ContainsFunc(group, func(g BlockRef) bool { return g.Name == b.ref.Name }) {
			src.cursors = append(src.cursors, &cursor{b: b, Scan: b.r.Scan()})
		}
	}
	if !slices.ContainsFunc(group, func(b BlockRef) bool { return b.pending(m.Dedups, m.Deletes) }) {
		return src, nil
	}
	src.dedups = m.Dedups
	return src, src.findPairs()
}

// rewrite replaces blocks by what the source reads of them.
func (c *compactor) rewrite(ctx context.Context, src *blockSource, plan blockPlan, removed map[string]bool) error {
	if err := c.claimSpace(Hot, 0); err != nil { // for the manifest
		return err
	}
	src.r.ctx = ctx
	if err := src.start(); err != nil {
		return err
	}
	firstBlock := c.blocks.manifest.NextBlock
	added, lost, err := c.writer.writeBlocks(ctx, src, plan)
	if err == nil {
		err = src.err
	}
	if err == nil {
		err = c.claimSpace(Hot, 0)
	}
	if err != nil {
		return c.blocks.abandon(err, firstBlock)
	}
	c.opts.fail("merge-before-manifest")
	next := *c.blocks.manifest
	if err := c.blocks.commit(&next, added, removed, nil); err != nil {
		c.blocks.failed = fmt.Errorf("shard %d: compaction failed: %w", c.opts.ID, err)
		return c.blocks.failed
	}
	c.opts.fail("merge-after-manifest")
	c.head.countLost(&lost)
	return nil
}

// cursor walks one block in order of key.
type cursor struct {
	*block.Scan
	b   *liveBlock
	ord uint32
	end bool
}

// load finds the series at hand, or the next that can be read if r may omit any.
func (c *cursor) load(r *seriesReader) error {
	if err := c.b.r.Load(); err != nil {
		c.end = true
		return r.orOmit(c.b, err)
	}
	for ; int(c.ord) < c.b.r.Meta().Series; c.ord++ {
		if err := c.Seek(c.ord); err == nil || r.orOmit(c.b, err) != nil {
			return err
		}
	}
	c.end = true
	return nil
}

// blockSource reads blocks together, by key. Its cursors are oldest in the log first.
type blockSource struct {
	blocks  *blockSet
	cursors []*cursor
	current []*cursor // at the current key
	key     []byte
	pairs   map[string]*selected // series of which not all is kept; nil if there is nothing to deduplicate
	dedups  []Dedup              // nil if none is pending
	deletes deletes              // to be done
	r       seriesReader
	err     error // of next
}

func (f *blockSource) start() error {
	for _, c := range f.cursors {
		if err := c.load(&f.r); err != nil {
			return f.blocks.suspect(c.b, err)
		}
	}
	return nil
}

func (f *blockSource) next() ([]byte, uint32, bool) {
	for _, c := range f.current {
		c.ord++
		if f.err = c.load(&f.r); f.err != nil {
			f.err = f.blocks.suspect(c.b, f.err)
			return nil, 0, false
		}
	}
	f.current = f.current[:0]
	for _, c := range f.cursors {
		if c.end {
			continue
		}
		cmp := -1
		if len(f.current) > 0 {
			cmp = bytes.Compare(c.Key, f.current[0].Key)
		}
		if cmp < 0 {
			f.current = f.current[:0]
		}
		if cmp <= 0 {
			f.current = append(f.current, c)
		}
	}
	if len(f.current) == 0 {
		return nil, 0, false
	}
	last := f.current[len(f.current)-1]
	f.key = last.Key
	return f.key, uint32(last.No), true
}

func (f *blockSource) read(m *merger, ex []blob) ([]blob, error) {
	gone := f.deletes.of(f.key)
	if gone.bySplit() { // the series belongs to another shard: it is neither decoded nor counted as deleted
		return ex, nil
	}
	if x := f.grouped(); x != nil {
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
		ks := f.blocks.manifest.Retention.narrow(f.blocks.manifest.Keeps, f.key, c.b.ref.MinT)
		f.r.ex = ks.filter(c.b.ref.ToIndex, &f.r.m, f.r.ex, had)
		f.r.ex = gone.filter(c.b.ref.pendingFrom(), &f.r.m, f.r.ex, had)
	}
	*m, f.r.m = f.r.m, *m // the other is reset before it is read into
	return append(ex, f.r.ex...), nil
}
