package shard

import (
	"cmp"
	"context"
	"slices"
)

// runDedups applies, window by window, the deduplications that no compaction into another tier has applied.
func (c *compactor) runDedups(ctx context.Context) error {
	for ctx.Err() == nil && !c.awaited.Load() {
		job, ok := c.nextDedup()
		if !ok {
			return nil
		}
		if err := c.runDedup(ctx, job); err != nil && !c.failedOnCorruption(job.blocks, err) {
			return err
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
	m, group := c.blocks.manifest, job.blocks
	v := c.blocks.live.acquire()
	changes := slices.ContainsFunc(group, func(b BlockRef) bool { return b.awaitsDedup(m.Dedups, m.Deletes) }) &&
		slices.ContainsFunc(v.blocks, func(b *liveBlock) bool {
			return slices.ContainsFunc(group, func(g BlockRef) bool { return g.Name == b.ref.Name }) && b.hasLabel(lastDedup(m).Label)
		})
	var err error
	if !changes {
		changes, err = c.changesGroup(ctx, v, group)
	}
	if err := cmp.Or(v.release(), err); err != nil {
		return err
	}
	if !changes {
		return c.noteDeduped(group)
	}
	if c.planner().inSealedWindow(&group[0]) {
		c.leaveToSeal(group...)
		return nil
	}
	return c.compact(ctx, job)
}

// noteDeduped records that blocks hold nothing to deduplicate.
func (c *compactor) noteDeduped(group []BlockRef) error {
	last, names := lastDedup(c.blocks.manifest), map[string]bool{}
	for _, b := range group {
		names[b.Name] = true
	}
	return c.note(names, func(b *BlockRef) { b.DedupedBy, b.DedupedTo = last.Index, last.T })
}

// note changes what the manifest says of some blocks.
func (c *compactor) note(names map[string]bool, change func(*BlockRef)) error {
	if err := c.claimSpace(Hot, 0); err != nil {
		return err
	}
	noted := *c.blocks.manifest
	noted.Blocks = slices.Clone(noted.Blocks)
	for i := range noted.Blocks {
		if names[noted.Blocks[i].Name] {
			change(&noted.Blocks[i])
		}
	}
	c.blocks.manifest = &noted
	next := noted
	return c.blocks.commit(&next, nil, nil, nil)
}
