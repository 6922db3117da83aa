package shard

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/strandline-db/strandline/shard/block"
	"github.com/strandline-db/strandline/shard/model"
	"github.com/strandline-db/strandline/shard/model/budget"
)

// A block is rewritten only to remove deleted samples if they are at least 1/worthPurging of its samples.
// Other blocks wait for a compaction or a purge.
const worthPurging = 20

// toDelete returns the deletes that are still to be done in a block.
func (m *Manifest) toDelete(b *BlockRef) deletes {
	return m.Deletes.those(func(d *Delete) bool { return d.reaches(b) })
}

// scanDeletes runs noteDeleted as a job if any block requires it.
func (c *compactor) scanDeletes(ctx context.Context) error {
	for i, b := range c.view.blocks {
		if b.needsDeleteScan(c.manifest.toDelete(&c.manifest.Blocks[i])) {
			return skipPostponed(c.opts.runJob(ctx, budget.JobDeleteScan, c.noteDeleted))
		}
	}
	return nil
}

// needsDeleteScan reports whether the samples that the pending deletes remove from a block must be counted.
func (b *liveBlock) needsDeleteScan(pending deletes) bool {
	return b.bad.Load() == nil && len(pending) > 0 && (b.looked < pending.last() || b.gone == 0)
}

// noteDeleted marks the deletes as applied to the blocks that contain none of their samples.
func (c *compactor) noteDeleted(ctx context.Context) error {
	done := map[string]bool{}
	for i, b := range c.view.blocks {
		todo := c.manifest.toDelete(&c.manifest.Blocks[i])
		if !b.needsDeleteScan(todo) {
			continue
		}
		n, err := b.deleted(ctx, todo)
		if err = c.blocks.suspect(b, err); err != nil && b.bad.Load() == nil {
			return err
		}
		b.looked = todo.last()
		b.gone = n
		if n == 0 && err == nil {
			done[b.ref.Name] = true
		}
	}
	if len(done) == 0 {
		return nil
	}
	return c.note(ctx, done, func(b *BlockRef) { b.DeletedBy = c.manifest.Deletes.last() })
}

// deleted estimates how many samples of a block the deletes have removed. It returns 0 only if there are none.
func (b *liveBlock) deleted(ctx context.Context, ds deletes) (total int64, _ error) {
	r := b.r.WithContext(block.Sequential(ctx))
	matches, err := ds.matchesIn(r)
	if err != nil {
		return 0, err
	}
	scan := r.TransientScan()
	for ord, match := range matches {
		if !match {
			continue
		}
		if err := scan.Seek(uint32(ord)); err != nil {
			return 0, err
		}
		var all, gone int64
		for _, m := range scan.Chunks {
			all += int64(m.Count)
		}
		for _, d := range ds {
			if d.fits(scan.Key) {
				gone += d.samplesOf(scan)
			}
		}
		total += min(gone, all) // Deletes may overlap.
	}
	return total, nil
}

// matchesIn reports for each series of a block whether a delete may apply to it.
func (ds deletes) matchesIn(r *block.Reader) ([]bool, error) {
	if err := r.Load(); err != nil {
		return nil, err
	}
	if ds.bySplit() {
		return slices.Repeat([]bool{true}, r.Meta().Series), nil
	}
	matches := make([]bool, r.Meta().Series)
	for _, d := range ds {
		for _, ms := range d.Series {
			ords, err := r.Select(ms)
			if err != nil {
				return nil, err
			}
			for _, ord := range ords {
				matches[ord] = true
			}
		}
	}
	return matches, nil
}

// samplesOf estimates how many samples of a block's series are gone.
func (d *Delete) samplesOf(scan *block.Scan) (n int64) {
	for _, m := range scan.Chunks {
		if lo, hi := max(m.MinT, d.MinT), min(m.MaxT, d.MaxT); lo <= hi {
			n += max(1, int64(float64(m.Count)*float64(hi-lo+1)/float64(m.MaxT-m.MinT+1)))
		}
	}
	return n
}

// runDeletes rewrites the blocks that have many deleted samples, or that a purge applies to.
func (c *compactor) runDeletes(ctx context.Context) error {
	epoch := c.epoch
	for _, ref := range c.manifest.Blocks {
		if ctx.Err() != nil || c.epoch != epoch {
			return context.Cause(ctx)
		}
		if err := c.runDelete(ctx, ref); err != nil && !errors.Is(err, ErrNoSpace) && !c.failedOnCorruption([]BlockRef{ref}, err) {
			return err
		}
	}
	return nil
}

func (c *compactor) runDelete(ctx context.Context, ref BlockRef) error {
	todo := c.manifest.toDelete(&ref)
	if len(todo) == 0 || ref.pending(c.manifest.Dedups, c.manifest.Deletes) {
		return nil
	}
	b, err := c.view.find(ref.Name)
	if err != nil || b.bad.Load() != nil {
		return err
	}
	if todo[0].Index > c.manifest.Purge && b.gone*worthPurging < ref.Samples && !todo.bySplit() {
		return nil
	}
	if c.manifest.sealed(&ref) {
		if b.looked >= todo.last() { // otherwise, a delete was flushed after noteDeleted and may match nothing
			c.leaveToSeal(ref)
		}
		return nil
	}
	// Only the remaining samples need space. A block without any is removed without writing a file.
	if left := ref.Samples - b.gone; left > 0 && c.claimSpace(ref.Tier, int64(float64(ref.rewriteBytes())*float64(left)/float64(ref.Samples))) != nil {
		return nil
	}
	src := c.blocks.newSource(c.manifest, b)
	src.deletes = c.manifest.Deletes
	plan := c.opts.inPlaceOf(&ref)
	plan.deletedBy = src.deletes.last()
	return skipPostponed(c.opts.runJob(ctx, budget.JobPurge, func(ctx context.Context) error {
		return c.rewrite(ctx, src, plan, map[string]bool{ref.Name: true})
	}))
}

// Unflushed reports whether a delete, and whether a purge of deletes, has been applied since the last
// flush. Neither frees disk space before the next one. The regular advance of the retention rules
// counts as a delete. A larger change, a downsampling or a change of the seals counts as a purge.
func (s *Shard) Unflushed() (deleted, purged bool) {
	m := s.blocks.durable.Load()
	st := s.head.state()
	return st.deletes.last() > m.Applied || st.retention.changedSince(m.Retention, 0),
		len(st.deletes) > 0 && st.purge > m.Applied || st.retention.changedSince(m.Retention, s.opts.HotWindow) ||
			lastDownsampling(st.dedups).Index > m.Applied || !st.seals.equal(m.Seals)
}

// Purge removes the deleted samples that a flushed purge request applies to from the blocks. After a
// concurrent flush, it may not be done, and must be called again. It fails with model.ErrUnavailable if a block
// waits for disk space or for a repair, and with ErrSealed if only objects remain to be rewritten.
func (s *Shard) Purge(ctx context.Context) (done bool, err error) {
	var waits string
	var sealed bool
	err = s.compactor.run(ctx, func(ctx context.Context) (err error) {
		waits, sealed, err = s.compactor.purge(ctx)
		return err
	})
	if errors.Is(err, errPreempted) {
		return false, nil
	}
	if err == nil && sealed {
		err = ErrSealed
	}
	if err != nil || waits == "" {
		return err == nil, err
	}
	why := fmt.Errorf("%w: it is corrupt or waiting for disk space", model.ErrUnavailable)
	for t := Hot; t <= Cold; t++ {
		why = cmp.Or(CheckSpace(s.opts.FS, s.opts.tierDir(t), s.SpaceNeeded(t)), why)
	}
	return false, fmt.Errorf("shard %d: cannot rewrite block %s without its deleted samples: %w", s.opts.ID, waits, why)
}

// purge returns the name of a block that must wait. If there is none, it reports whether a
// sealed window must.
func (c *compactor) purge(ctx context.Context) (waits string, sealed bool, err error) {
	epoch := c.epoch
	if err := c.scanDeletes(ctx); err != nil {
		return "", false, err
	}
	if err := c.runDedups(ctx); err != nil {
		return "", false, err
	}
	if err := c.runDeletes(ctx); err != nil {
		return "", false, err
	}
	for _, b := range c.manifest.sources() {
		if todo := c.manifest.toDelete(&b); len(todo) == 0 || todo[0].Index > c.manifest.Purge {
			continue
		}
		if c.epoch != epoch {
			return "", false, errPreempted
		}
		if !c.planner().inSealedWindow(&b) {
			return b.Name, false, nil
		}
		sealed = true
	}
	return "", sealed, nil
}
