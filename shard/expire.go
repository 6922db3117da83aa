package shard

import (
	"context"
	"errors"
	"math"
	"slices"

	"github.com/strandline-db/strandline/shard/model/budget"
)

// expiredRules counts the current rules whose series have expired in the whole of a block.
func (r *Retention) expiredRules(b *BlockRef) (n int) {
	for _, c := range r.Current() {
		if c.T > b.MaxT {
			n++
		}
	}
	return n
}

// unchecked reports whether a block may have to be rewritten because of the rules. While Index
// stays the same, times only advance, so the number of expired rules identifies them.
func (r *Retention) unchecked(b *BlockRef) bool {
	if n := r.expiredRules(b); n > 0 && (b.RetainedBy != r.Index || n > b.ExpiredRules) {
		return true
	}
	return slices.ContainsFunc(r.former(), func(f FormerRules) bool { return f.reaches(b) })
}

// runRetention runs expireBlocks as a job if any block requires it.
func (c *compactor) runRetention(ctx context.Context) error {
	if !slices.ContainsFunc(c.manifest.Blocks, c.mayHaveExpired) {
		return nil
	}
	return skipPostponed(c.opts.runJob(ctx, budget.JobRetention, c.expireBlocks))
}

// mayHaveExpired reports whether expireBlocks must read the index of a block.
func (c *compactor) mayHaveExpired(ref BlockRef) bool {
	return c.manifest.Retention.unchecked(&ref) && !c.planner().awaitsSeal(&ref)
}

// expireBlocks rewrites the blocks in which all samples of a rule's series have expired, and those
// with samples that only former rules hide. It records in the manifest which blocks need no rewrite,
// so that it reads their indexes only once. A new block is checked in the next run.
func (c *compactor) expireBlocks(ctx context.Context) error {
	r := c.manifest.Retention
	clean := map[string]bool{}
	epoch := c.epoch
	for _, ref := range c.manifest.Blocks {
		if ctx.Err() != nil || c.epoch != epoch {
			break
		}
		if !c.mayHaveExpired(ref) {
			continue
		}
		if ok, err := c.expire(ctx, &ref); ok {
			clean[ref.Name] = true
		} else if err != nil && !errors.Is(err, ErrNoSpace) && !c.failedOnCorruption([]BlockRef{ref}, err) {
			return err
		}
	}
	if len(clean) == 0 {
		return context.Cause(ctx)
	}
	return c.note(ctx, clean, func(b *BlockRef) {
		b.RetainedBy = r.Index
		b.ExpiredRules = r.expiredRules(b)
	})
}

// expire rewrites a block without its expired samples. It returns true if that is not necessary.
func (c *compactor) expire(ctx context.Context, ref *BlockRef) (clean bool, err error) {
	b, err := c.view.find(ref.Name)
	if err != nil || b.bad.Load() != nil {
		return false, err
	}
	due, left, err := b.survey(ctx, c.manifest)
	if err != nil || !due {
		return err == nil, c.blocks.suspect(b, err)
	}
	if c.manifest.sealed(ref) {
		c.leaveToSeal(*ref)
		return false, nil
	}
	// Only the remaining samples need space. A block without any is removed without writing a file.
	if left > 0 {
		if err := c.claimSpace(ref.Tier, int64(float64(ref.rewriteBytes())*float64(left)/float64(max(left, ref.Samples)))); err != nil {
			return false, err
		}
	}
	src := c.blocks.newSource(c.manifest, b)
	return false, c.rewrite(ctx, src, c.opts.inPlaceOf(ref), map[string]bool{ref.Name: true})
}

// survey reads a block's index and reports whether the manifest's rules require a rewrite. left is
// an upper bound on the samples that would remain.
func (b *liveBlock) survey(ctx context.Context, m *Manifest) (due bool, left int64, err error) {
	if err := b.r.Load(); err != nil {
		return false, 0, err
	}
	scan := b.r.Scan()
	for ord := range uint32(b.r.Meta().Series) {
		if ord%256 == 0 && ctx.Err() != nil {
			return false, 0, context.Cause(ctx)
		}
		if err := scan.Seek(ord); err != nil {
			return false, 0, err
		}
		current := m.Retention.Rules.Of(scan.Key)
		visible, _ := m.Retention.narrow(nil, scan.Key, b.ref.MinT).span(b.ref.ToIndex, math.MinInt64, math.MaxInt64)
		onlyFormer := visible > max(current, m.Cut)
		for _, chunk := range scan.Chunks {
			due = due || current > b.ref.MaxT || onlyFormer && chunk.MinT < visible
			if chunk.MaxT >= visible {
				left += int64(chunk.Count)
			}
		}
	}
	return due, left, nil
}
