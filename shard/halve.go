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
		// noSpace has the names of the blocks that the compactor could not halve for lack of disk space.
		noSpace map[string]bool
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

// recordNoSpace adds a block to noSpace, and removes the blocks that are no longer in the manifest.
func (w *widthPolicy) recordNoSpace(name string, m *Manifest) {
	w.mu.Lock()
	defer w.mu.Unlock()
	names := map[string]bool{name: true}
	for _, b := range m.Blocks {
		if w.mu.noSpace[b.Name] {
			names[b.Name] = true
		}
	}
	w.mu.noSpace = names
}

func (w *widthPolicy) lackedSpace(name string) bool {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.mu.noSpace[name]
}

// HalvingObstacle is the reason why Maintain cannot halve a block. The zero value means that there is none.
type HalvingObstacle int

const (
	// HalvingBlocked means that the block is tiered, sealed or quarantined, or that the job is postponed.
	HalvingBlocked HalvingObstacle = iota + 1
	// HalvingNoSpace means that the disk is nearly full, and only deleting the whole block can free its space.
	HalvingNoSpace
)

// HalvingObstacles returns the blocks that cannot be halved now, by name.
func (s *Shard) HalvingObstacles() map[string]HalvingObstacle {
	m := s.blocks.durable.Load()
	quarantined := s.blocks.quarantined()
	postponed := s.opts.isPostponed(budget.JobRetention)
	obstacles := map[string]HalvingObstacle{}
	for _, b := range m.Blocks {
		lacksSpace := func(reserve int64) bool {
			return CheckSpace(s.opts.FS, s.opts.tierDir(b.Tier), b.halvingBytes()+reserve) != nil
		}
		blocked := postponed || quarantined[b.Name] || m.sealed(&b)
		switch {
		case blocked && b.Object == nil && lacksSpace(2*s.opts.Reserve): // before writes are rejected
			obstacles[b.Name] = HalvingNoSpace
		case blocked:
			obstacles[b.Name] = HalvingBlocked
		case s.compactor.widths.lackedSpace(b.Name) && lacksSpace(s.opts.Headroom):
			// Before an attempt, and shortly after it, the deletion of older blocks may still free enough.
			obstacles[b.Name] = HalvingNoSpace
		}
	}
	return obstacles
}

// halvingBytes estimates the disk space for halving a block. Each half has its own index.
func (b *BlockRef) halvingBytes() int64 { return b.rewriteBytes() + b.IndexBytes }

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
		if c.claimSpace(b.Tier, b.halvingBytes()) == nil {
			return b, true
		}
		c.widths.recordNoSpace(b.Name, c.manifest)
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
