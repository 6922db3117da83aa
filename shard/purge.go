package shard

import (
	"cmp"
	"context"
	"errors"
	"fmt"

	"github.com/strandline-db/strandline/shard/block"
	"github.com/strandline-db/strandline/shard/model"
)

// A block is rewritten only to remove deleted samples if they are at least 1/worthPurging of its samples.
// Other blocks wait for a compaction or a purge.
const worthPurging = 20

// toDelete returns the deletes that are still to be done in a block.
func (m *Manifest) toDelete(b *BlockRef) deletes {
	return m.Deletes.those(func(d *Delete) bool { return d.reaches(b) })
}

// noteDeleted records of blocks which hold nothing of what deletes removed that these are done.
func (c *compactor) noteDeleted() error {
	v := c.blocks.live.acquire()
	done := map[string]bool{}
	for i := range c.blocks.manifest.Blocks {
		b, todo := v.blocks[i], c.blocks.manifest.toDelete(&c.blocks.manifest.Blocks[i]) // they have one order
		if b.bad.Load() != nil || len(todo) == 0 || b.looked >= todo.last() && b.gone > 0 {
			continue
		}
		n, err := b.deleted(todo)
		if err = c.blocks.suspect(b, err); err != nil && b.bad.Load() == nil {
			return errors.Join(err, v.release())
		}
		if b.looked, b.gone = todo.last(), n; n == 0 && err == nil {
			done[b.ref.Name] = true
		}
	}
	if err := v.release(); err != nil || len(done) == 0 {
		return err
	}
	return c.note(done, func(b *BlockRef) { b.DeletedBy = c.blocks.manifest.Deletes.last() })
}

// deleted estimates how many samples of a block deletes have removed: 0 if it is none.
func (b *liveBlock) deleted(ds deletes) (n int64, err error) {
	scan, gone := b.r.Scan(), map[uint32]int64{} // by series, because deletes may overlap
	for _, d := range ds {
		sets := d.Series
		if d.Outside != nil {
			sets = []Matchers{nil}
		}
		for _, ms := range sets {
			ords, err := b.r.Select(ms)
			if err != nil {
				return 0, err
			}
			for _, ord := range ords {
				if err := scan.Seek(ord); err != nil {
					return 0, err
				}
				if d.Outside != nil && d.Outside.has(scan.Key) {
					continue
				}
				var all int64
				for _, m := range scan.Chunks {
					all += int64(m.Count)
				}
				gone[ord] = min(gone[ord]+d.samplesOf(scan), all)
			}
		}
	}
	for _, samples := range gone {
		n += samples
	}
	return n, nil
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
	for _, ref := range c.blocks.manifest.Blocks {
		if ctx.Err() != nil || c.awaited.Load() {
			return context.Cause(ctx)
		}
		if err := c.runDelete(ctx, ref); err != nil && !errors.Is(err, ErrNoSpace) && !c.failedOnCorruption([]BlockRef{ref}, err) {
			return err
		}
	}
	return nil
}

func (c *compactor) runDelete(ctx context.Context, ref BlockRef) (err error) {
	todo := c.blocks.manifest.toDelete(&ref)
	if len(todo) == 0 || ref.pending(c.blocks.manifest.Dedups, c.blocks.manifest.Deletes) {
		return nil
	}
	v := c.blocks.live.acquire()
	defer func() {
		if rerr := v.release(); err == nil {
			err = rerr
		}
	}()
	b, err := v.find(ref.Name)
	if err != nil || b.bad.Load() != nil {
		return err
	}
	if todo[0].Index > c.blocks.manifest.Purge && b.gone*worthPurging < ref.Samples && !todo.bySplit() {
		return nil
	}
	if c.blocks.manifest.sealed(&ref) {
		c.leaveToSeal(ref)
		return nil
	}
	// Only the remaining samples need space. A block without any is removed without writing a file.
	if left := ref.Samples - b.gone; left > 0 && c.claimSpace(ref.Tier, int64(float64(ref.Bytes)*float64(left)/float64(ref.Samples))) != nil {
		return nil
	}
	src := &blockSource{blocks: c.blocks, deletes: c.blocks.manifest.Deletes, cursors: []*cursor{{b: b, Scan: b.r.Scan()}}}
	plan := c.opts.inPlaceOf(&ref)
	plan.deletedBy = src.deletes.last()
	return c.rewrite(ctx, src, plan, map[string]bool{ref.Name: true})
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

// Purge drops what deletes have removed from the blocks, as far as a purge that was flushed wants it.
// It is not done if a flush is due meanwhile. It fails with model.ErrUnavailable where a block waits
// for room on the disk or for a repair, and with ErrSealed if only objects remain to be rewritten.
func (s *Shard) Purge(ctx context.Context) (done bool, err error) {
	var waits string
	var sealed bool
	err = s.compactor.upkeep(ctx, func(ctx context.Context) (err error) {
		waits, sealed, err = s.compactor.purgeLocked(ctx)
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
	if s.compactor.awaited.Load() {
		return false, nil
	}
	why := fmt.Errorf("%w: it is corrupt or waiting for disk space", model.ErrUnavailable)
	for t := Hot; t <= Cold; t++ {
		why = cmp.Or(CheckSpace(s.opts.FS, s.opts.tierDir(t), s.SpaceNeeded(t)), why)
	}
	return false, fmt.Errorf("shard %d: cannot rewrite block %s without its deleted samples: %w", s.opts.ID, waits, why)
}

// purgeLocked returns the name of a block that must wait. If there is none, it reports whether a
// sealed window must.
func (c *compactor) purgeLocked(ctx context.Context) (waits string, sealed bool, err error) {
	if err := c.noteDeleted(); err != nil {
		return "", false, err
	}
	if err := c.runDedups(ctx); err != nil {
		return "", false, err
	}
	if err := c.runDeletes(ctx); err != nil {
		return "", false, err
	}
	for _, b := range c.blocks.manifest.sources() {
		if todo := c.blocks.manifest.toDelete(&b); len(todo) == 0 || todo[0].Index > c.blocks.manifest.Purge {
			continue
		}
		if !c.planner().inSealedWindow(&b) {
			return b.Name, false, nil
		}
		sealed = true
	}
	return "", sealed, nil
}
