package shard

import (
	"context"
	"slices"
)

// runDedups applies, window by window, the deduplications that no compaction into another tier has applied.
func (c *compactor) runDedups(ctx context.Context) error {
	for epoch := c.epoch; ctx.Err() == nil && c.epoch == epoch; {
		job, ok := c.nextDedup()
		if !ok {
			return nil
		}
		err := c.opts.runJob(ctx, c.manifest.rewriteKind(job.blocks), func(ctx context.Context) error { return c.runDedup(ctx, job) })
		if err != nil && !c.failedOnCorruption(job.blocks, err) {
			return skipPostponed(err)
		}
	}
	return context.Cause(ctx)
}

// nextDedup returns the first deduplication that is due and has enough disk space. One in a sealed window
// needs none, because it is left to the next seal.
func (c *compactor) nextDedup() (compaction, bool) {
	p := c.planner()
	for job := range p.dedups {
		if p.inSealedWindow(&job.blocks[0]) || c.hasSpaceFor(job) {
			return job, true
		}
	}
	return compaction{}, false
}

func (c *compactor) runDedup(ctx context.Context, job compaction) error {
	m := c.manifest
	group := job.blocks
	changes := slices.ContainsFunc(group, func(b BlockRef) bool { return b.awaitsDedup(m.Dedups, m.Deletes) }) &&
		slices.ContainsFunc(c.view.blocks, func(b *liveBlock) bool {
			return slices.ContainsFunc(group, func(g BlockRef) bool { return g.Name == b.ref.Name }) && b.hasLabel(lastDedup(m).Label)
		})
	var err error
	if !changes {
		changes, err = c.changesGroup(ctx, group)
	}
	if err != nil {
		return err
	}
	if !changes {
		return c.noteDeduped(ctx, group)
	}
	if c.planner().inSealedWindow(&group[0]) {
		c.leaveToSeal(group...)
		return nil
	}
	return c.compact(ctx, job)
}

// noteDeduped records that blocks hold nothing to deduplicate.
func (c *compactor) noteDeduped(ctx context.Context, group []BlockRef) error {
	last := lastDedup(c.manifest)
	names := map[string]bool{}
	for _, b := range group {
		names[b.Name] = true
	}
	return c.note(ctx, names, func(b *BlockRef) {
		b.DedupedBy = last.Index
		b.DedupedTo = last.T
	})
}
