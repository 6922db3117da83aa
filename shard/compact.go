package shard

import (
	"context"
	"errors"
	"fmt"
	"math"
	"slices"
	"sync/atomic"
	"time"

	"github.com/strandline-db/strandline/shard/model"
)

// compactor removes, merges and rewrites blocks. It applies retention, tiering, deduplication
// (dedup.go) and deletes (purge.go), subject to the available disk space (space.go). A compactionPlanner
// selects the blocks to merge (compactplan.go).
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
//  1. It removes blocks before the retention cutoff.
//  2. It compacts small hot blocks.
//  3. It moves windows that are old enough from hot to warm, and from warm to cold.
//  4. It rewrites blocks in which the series of a retention rule have expired.
//  5. It rewrites blocks that have many deleted samples.
//  6. It builds missing rollups.
//
// Each step replaces the manifest once, so a crash between two steps leaves nothing to repair. When
// a flush is due, the remaining work waits for the next call.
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
	if err := c.dropExpired(); err != nil {
		return err
	}
	if err := c.noteDeleted(); err != nil {
		return err
	}
	for _, into := range [...]Tier{Cold, Warm, Hot} {
		if into == Hot {
			if err := c.runDedups(ctx); err != nil {
				return err
			}
		}
		for {
			job, ok := c.nextCompaction(into, now)
			if !ok {
				break
			}
			if err := c.compact(ctx, job); err != nil && !c.failedOnCorruption(job.blocks, err) {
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

// failedOnCorruption reports whether a compaction failed because one of its blocks is corrupt. That block
// is now quarantined, so its group is not due until it is repaired. Nothing was removed.
func (c *compactor) failedOnCorruption(group []BlockRef, err error) bool {
	bad := c.blocks.quarantined()
	return c.blocks.failed == nil && model.IsDamage(err) && slices.ContainsFunc(group, func(b BlockRef) bool { return bad[b.Name] })
}

// dropExpired removes the blocks whose samples have all expired.
func (c *compactor) dropExpired() error {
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

// planner returns a planner for the current state. The caller must hold blockSet.maintain.
func (c *compactor) planner() *compactionPlanner {
	p := &compactionPlanner{opts: c.opts, manifest: c.blocks.manifest, lastDedup: latestOf(c.head.state().dedups),
		quarantined: c.blocks.quarantined(), outdated: map[string]bool{}}
	for _, b := range c.blocks.live.current().blocks {
		if b.outdated.Load() {
			p.outdated[b.ref.Name] = true
		}
	}
	return p
}

// nextCompaction returns the first compaction into a tier that is due and has enough disk space.
func (c *compactor) nextCompaction(into Tier, now time.Time) (compaction, bool) {
	for job := range c.planner().compactions(into, now) {
		if c.hasSpaceFor(job) {
			return job, true
		}
	}
	return compaction{}, false
}

// compact runs a compaction.
func (c *compactor) compact(ctx context.Context, job compaction) error {
	v := c.blocks.live.acquire()
	err := c.compactView(ctx, v, job)
	if rerr := v.release(); err == nil {
		err = rerr
	}
	return err
}

func (c *compactor) compactView(ctx context.Context, v *view, job compaction) error {
	c.opts.fail("merge-start")
	src, err := c.blocks.groupSource(v, job.blocks)
	if err != nil {
		return err
	}
	plan := blockPlan{tier: job.into, window: c.opts.tierWindow(job.into), starts: []int64{job.start}, cut: c.blocks.manifest.Cut, from: job.blocks[0].FromIndex}
	removed := map[string]bool{}
	for _, b := range job.blocks {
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
		_, end := c.opts.windowOf(job.start, plan.window)
		c.opts.Logger.Info("downsampled a block", "shard", c.opts.ID, "tier", job.into.String(), "samples_between", model.Span(job.start, end))
	}
	c.opts.Logger.Debug("compacted blocks", "shard", c.opts.ID, "tier", job.into.String(), "blocks", len(job.blocks))
	return nil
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
