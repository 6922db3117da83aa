package shard

import (
	"context"
	"errors"
	"math"
	"slices"
	"sync/atomic"
	"time"

	"github.com/strandline-db/strandline/shard/block"
	"github.com/strandline-db/strandline/shard/model"
	"github.com/strandline-db/strandline/shard/model/budget"
)

// compactor removes, merges and rewrites blocks. It applies retention, tiering, deduplication
// (dedup.go) and deletes (purge.go), subject to the available disk space (space.go). A compactionPlanner
// selects the blocks to merge (compactplan.go).
type compactor struct {
	opts   *Options
	head   *head
	blocks *blockSet
	writer *blockWriter
	widths widthPolicy

	needed [3]atomic.Int64 // by tier; see Shard.SpaceNeeded
	// examined is the log index up to which a run has completed all possible compactions; see Shard.SettledBlocks.
	examined atomic.Uint64

	// running is held during a run (compactrun.go), and is taken before blockSet.maintain. It guards the
	// writer and the fields below.
	running turn
	// manifest and view are the snapshot, and list the same blocks in the same order. Each commit of the
	// compactor replaces them.
	manifest *Manifest
	view     *view
	epoch    int      // increases when a new snapshot includes another operation's commit
	lacking  [3]int64 // the next value of needed
}

// Maintain does the background work that is due at now:
//
//  1. It removes blocks before the retention cutoff.
//  2. It compacts small hot blocks.
//  3. It moves windows that are old enough from hot to warm, and from warm to cold.
//  4. It rewrites blocks in which the series of a retention rule have expired.
//  5. It rewrites blocks that have many deleted samples.
//  6. It halves the wide blocks that retention has reached.
//  7. It builds missing rollups, and rebuilds outdated ones.
//
// Each step replaces the manifest once, so a crash between two steps leaves nothing to repair.
//
// Flushes and offers do not wait for Maintain. After a flush, the step in progress finishes its current
// rewrite and leaves the rest to the next call, so that a backlog cannot starve later steps or other shards.
func (s *Shard) Maintain(ctx context.Context, now time.Time) error {
	s.compactor.widths.setTime(now)
	err := s.compactor.run(ctx, func(ctx context.Context) error {
		err := s.compactor.maintain(ctx, now)
		if errors.Is(err, ErrNoSpace) { // Only retention can free space now, so it must count all blocks.
			s.compactor.examined.Store(s.compactor.manifest.Applied)
		}
		return err
	})
	if errors.Is(err, errPreempted) {
		return nil
	}
	return err
}

// maintain runs the steps of Shard.Maintain.
func (c *compactor) maintain(ctx context.Context, now time.Time) error {
	firstEpoch := c.epoch
	if err := c.dropExpired(ctx); err != nil {
		return err
	}
	if err := c.scanDeletes(ctx); err != nil {
		return err
	}
	for _, into := range [...]Tier{Cold, Warm, Hot} {
		if into == Hot {
			if err := c.runDedups(ctx); err != nil {
				return err
			}
		}
		for epoch := c.epoch; c.epoch == epoch; {
			job, ok := c.nextCompaction(into, now)
			if !ok {
				break
			}
			err := c.opts.runJob(ctx, c.manifest.rewriteKind(job.blocks), func(ctx context.Context) error { return c.compact(ctx, job) })
			if errors.Is(err, budget.ErrPostponed) {
				break
			}
			if err != nil && !c.failedOnCorruption(job.blocks, err) {
				return err
			}
		}
	}
	if c.epoch == firstEpoch { // Otherwise, a flush has ended a step early.
		c.examined.Store(c.manifest.Applied)
	}
	if err := c.runRetention(ctx); err != nil {
		return err
	}
	if err := c.runDeletes(ctx); err != nil {
		return err
	}
	if err := c.runHalvings(ctx); err != nil {
		return err
	}
	return c.buildRollups(ctx)
}

// failedOnCorruption reports whether a compaction failed because one of its blocks is corrupt. That block
// is now quarantined, so its group is not due until it is repaired. Nothing was removed.
func (c *compactor) failedOnCorruption(group []BlockRef, err error) bool {
	bad := c.blocks.quarantined()
	return model.IsDamage(err) && slices.ContainsFunc(group, func(b BlockRef) bool { return bad[b.Name] })
}

// dropExpired removes the blocks whose samples have all expired.
func (c *compactor) dropExpired(ctx context.Context) error {
	st, removed := c.head.state(), map[string]bool{}
	for _, b := range c.manifest.Blocks {
		if lo, hi := st.keeps.span(b.ToIndex, st.cut, math.MaxInt64); b.MaxT < lo || b.MinT > hi {
			removed[b.Name] = true
		}
	}
	if len(removed) == 0 {
		return nil
	}
	if err := c.replace(ctx, nil, removed); err != nil {
		return err
	}
	if len(c.blocks.quarantined()) > 0 {
		return nil
	}
	// One of the blocks may have been corrupt. A restart clears the quarantine, so no repair would remove its download.
	return c.blocks.discardDownloads(ctx)
}

// planner returns a planner for the snapshot.
func (c *compactor) planner() *compactionPlanner {
	p := &compactionPlanner{opts: c.opts, manifest: c.manifest, lastDedup: latestOf(c.head.state().dedups),
		quarantined: c.blocks.quarantined(), outdated: map[string]bool{}, tooLarge: map[string]bool{}, cutoff: c.head.state().cut}
	p.retention, p.halve = c.widths.at(p.cutoff)
	for _, b := range c.view.blocks {
		if b.tooLarge.Load() {
			p.tooLarge[b.ref.Name] = true
		}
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

// compact runs a compaction. A result that is too large for one block is written in parts. If even those are too
// large, the input stays as it is, and is not merged again until the shard is reopened.
func (c *compactor) compact(ctx context.Context, job compaction) error {
	err := c.merge(ctx, job)
	if errors.Is(err, block.ErrTooLarge) {
		job.narrowest = true
		err = c.merge(ctx, job)
	}
	if !errors.Is(err, block.ErrTooLarge) {
		return err
	}
	c.opts.Logger.Error("cannot compact blocks because their labels are too large; the samples remain readable", "shard", c.opts.ID, "err", err)
	for _, b := range c.view.blocks {
		if slices.ContainsFunc(job.blocks, func(ref BlockRef) bool { return ref.Name == b.ref.Name }) {
			b.tooLarge.Store(true)
		}
	}
	return nil
}

// merge makes one attempt at a compaction.
func (c *compactor) merge(ctx context.Context, job compaction) error {
	c.opts.fail("merge-start")
	src := c.blocks.groupSource(c.manifest, c.view, job.blocks)
	plan := blockPlan{tier: job.into, cut: c.manifest.Cut, from: job.blocks[0].FromIndex, finished: job.finished}
	plan.window, plan.starts = c.opts.partsOf(job, c.planner().retention)
	removed := map[string]bool{}
	for _, b := range job.blocks {
		removed[b.Name] = true
		plan.from, plan.to = min(plan.from, b.FromIndex), max(plan.to, b.ToIndex)
		plan.verify = plan.verify || b.awaitsDownsampling(src.dedups)
	}
	plan.deduped = lastDedup(c.manifest)
	plan.deletedBy = max(src.deletes.last(), lastDownsampling(c.manifest.Dedups).Index)
	if err := c.rewrite(ctx, src, plan, removed); err != nil {
		return err
	}
	if src.r.group.downsampled {
		_, end := c.opts.windowOf(job.start, c.opts.tierWindow(job.into))
		c.opts.Logger.Info("downsampled a block", "shard", c.opts.ID, "tier", job.into.String(), "samples_between", model.Span(job.start, end))
	}
	c.opts.Logger.Debug("compacted blocks", "shard", c.opts.ID, "tier", job.into.String(), "blocks", len(job.blocks))
	return nil
}

// rewrite replaces blocks with the samples that src reads from them.
func (c *compactor) rewrite(ctx context.Context, src *blockSource, plan blockPlan, removed map[string]bool) error {
	if err := c.claimSpace(Hot, 0); err != nil { // for the manifest
		return err
	}
	if err := src.start(ctx); err != nil {
		return err
	}
	added, lost, err := c.writer.writeBlocks(ctx, src, plan)
	if err == nil {
		err = src.err
	}
	if err != nil {
		return c.blocks.abandon(err, added)
	}
	c.opts.fail("merge-before-manifest")
	if err := c.replace(ctx, added, removed); err != nil {
		return err
	}
	c.opts.fail("merge-after-manifest")
	c.head.countLost(&lost)
	return nil
}
