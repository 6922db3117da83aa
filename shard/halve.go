package shard

import (
	"context"
	"sync"
	"time"

	"github.com/strandline-db/strandline/shard/model/budget"
)

// widthPolicy has the inputs that determine the width of blocks; see width.go. It is safe for concurrent use.
type widthPolicy struct {
	mu struct {
		sync.Mutex
		limit SizeLimit
		now   time.Time // of the last Maintain
	}
}

// SetSizeLimit sets the limit for later calls of Maintain. It changes only how samples are stored, and deletes none.
func (s *Shard) SetSizeLimit(limit SizeLimit) {
	w := &s.compactor.widths
	w.mu.Lock()
	defer w.mu.Unlock()
	w.mu.limit = limit
}

func (w *widthPolicy) setTime(now time.Time) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.mu.now = now
}

// at returns the effective retention for a retention cutoff, and SizeLimit.Halve.
func (w *widthPolicy) at(cutoff int64) (retention time.Duration, halve []string) {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.mu.limit.effectiveRetention(cutoff, w.mu.now), w.mu.limit.Halve
}

// runHalvings halves the wide blocks that retention has reached, and removes the halves that have expired.
func (c *compactor) runHalvings(ctx context.Context) error {
	for epoch := c.epoch; ctx.Err() == nil && c.epoch == epoch; {
		ref, ok := c.nextHalving()
		if !ok {
			return nil
		}
		err := c.opts.runJob(ctx, budget.JobRetention, func(ctx context.Context) error { return c.halve(ctx, &ref) })
		if err != nil && !c.failedOnCorruption([]BlockRef{ref}, err) {
			return skipPostponed(err)
		}
		if err := c.dropExpired(ctx); err != nil {
			return err
		}
	}
	return context.Cause(ctx)
}

// nextHalving returns the first block that is due to be halved and has enough disk space.
func (c *compactor) nextHalving() (BlockRef, bool) {
	for b := range c.planner().halvings {
		if c.claimSpace(b.Tier, b.rewriteBytes()+b.IndexBytes) == nil {
			return b, true
		}
	}
	return BlockRef{}, false
}

// halve replaces a block with its halves. They keep its place in the log order, and its pending changes.
func (c *compactor) halve(ctx context.Context, ref *BlockRef) error {
	b, err := c.view.find(ref.Name)
	if err != nil {
		return err
	}
	src := c.blocks.newSource(c.manifest, b)
	plan := c.opts.inPlaceOf(ref)
	plan.window, plan.starts = c.opts.halvesOf(ref)
	return c.rewrite(ctx, src, plan, map[string]bool{ref.Name: true})
}
