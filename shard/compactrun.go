package shard

import (
	"context"
	"errors"
	"fmt"
	"slices"
)

// run calls fn with a snapshot of the blocks in c.manifest and c.view. Any failure other than
// cancellation, errPreempted or ErrNoSpace is final.
//
// fn does not hold blockSet.maintain, so flushes and adoptions can commit while it works. Its result is
// then the same as if it had committed first:
//
//   - Each new block and each note records only the deletes, deduplications and retention rules of the
//     snapshot. Later entries have higher log indexes, so they remain pending.
//   - A commit changes only the blocks of the current manifest, and keeps its other fields.
//   - A rewrite is discarded if it conflicts with the current manifest; see compactor.conflicts.
//
// Installations, repairs, splits and wipes do not continue the log in this way, so they cancel the run.
func (c *compactor) run(ctx context.Context, fn func(context.Context) error) error {
	if err := c.running.take(ctx); err != nil {
		return err
	}
	defer c.running.give()
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	if err := c.begin(ctx, cancel); err != nil {
		return err
	}
	c.lacking = [3]int64{}
	err := fn(ctx)
	for t, bytes := range c.lacking {
		c.needed[t].Store(bytes)
	}
	if err := c.setSnapshot(nil, nil); err != nil {
		return c.fail(err)
	}
	switch {
	case err == nil:
		return nil
	case errors.Is(err, errPreempted) || errors.Is(context.Cause(ctx), errPreempted):
		return errPreempted
	case ctx.Err() != nil || errors.Is(err, ErrNoSpace):
		return err
	}
	return c.fail(err)
}

// begin takes the first snapshot of a run.
func (c *compactor) begin(ctx context.Context, cancel context.CancelCauseFunc) error {
	bs := c.blocks
	if err := bs.lock(ctx); err != nil {
		return err
	}
	defer bs.maintain.give()
	if bs.failed != nil {
		return bs.failed
	}
	bs.cancelCompactor = cancel
	return c.setSnapshot(bs.manifest, bs.live.acquire())
}

// setSnapshot replaces the snapshot, and releases the previous view.
func (c *compactor) setSnapshot(m *Manifest, v *view) error {
	previous := c.view
	c.manifest = m
	c.view = v
	if previous == nil {
		return nil
	}
	return previous.release()
}

// fail stops the shard, and returns the first error that stopped it.
func (c *compactor) fail(cause error) error {
	bs := c.blocks
	if err := bs.maintain.take(context.Background()); err != nil {
		return err
	}
	defer bs.maintain.give()
	if bs.failed == nil {
		bs.failed = fmt.Errorf("shard %d: background maintenance failed: %w", c.opts.ID, cause)
	}
	return bs.failed
}

// lockForCommit takes blockSet.maintain, unless the run has been canceled or the shard has failed.
func (c *compactor) lockForCommit(ctx context.Context) error {
	bs := c.blocks
	if err := c.claimSpace(Hot, 0); err != nil {
		return err
	}
	if err := bs.lock(ctx); err != nil {
		return err
	}
	// The previous holder may have canceled the run.
	if err := errors.Join(bs.failed, context.Cause(ctx)); err != nil {
		bs.maintain.give()
		return err
	}
	if bs.manifest != c.manifest {
		c.epoch++
	}
	return nil
}

// finishCommitLocked takes a new snapshot after a commit that returned err. A failed commit stops the
// shard, because the manifest on disk is unknown.
func (c *compactor) finishCommitLocked(err error) error {
	bs := c.blocks
	if err != nil {
		bs.failed = fmt.Errorf("shard %d: compaction failed: %w", c.opts.ID, err)
		return bs.failed
	}
	return c.setSnapshot(bs.manifest, bs.live.acquire())
}

// replace commits new blocks in place of blocks of the snapshot. If that is no longer possible, it
// deletes the new blocks.
func (c *compactor) replace(ctx context.Context, added []BlockRef, removed map[string]bool) error {
	bs := c.blocks
	if err := c.lockForCommit(ctx); err != nil {
		return bs.abandon(err, added)
	}
	defer bs.maintain.give()
	if c.conflicts(bs.manifest, added, removed) {
		return bs.abandon(errPreempted, added)
	}
	next := *bs.manifest
	return c.finishCommitLocked(bs.commit(&next, added, removed, nil))
}

// conflicts reports whether a replacement that was prepared from the snapshot is invalid for the current
// manifest: one of its inputs is gone, or its output would be ordered after a block that was added meanwhile.
func (c *compactor) conflicts(current *Manifest, added []BlockRef, removed map[string]bool) bool {
	known := map[string]bool{}
	for _, b := range c.manifest.Blocks {
		known[b.Name] = true
	}
	inputs := 0
	for _, b := range current.Blocks {
		if removed[b.Name] {
			inputs++
		}
		overrides := func(a BlockRef) bool { return a.ToIndex >= b.ToIndex && a.MinT <= b.MaxT && a.MaxT >= b.MinT }
		if !known[b.Name] && slices.ContainsFunc(added, overrides) {
			return true
		}
	}
	return inputs < len(removed)
}

// note changes the manifest entries of the named blocks, if they still exist.
func (c *compactor) note(ctx context.Context, names map[string]bool, change func(*BlockRef)) error {
	if err := c.lockForCommit(ctx); err != nil {
		return err
	}
	defer c.blocks.maintain.give()
	return c.finishCommitLocked(c.blocks.amend(func(b *BlockRef) {
		if names[b.Name] {
			change(b)
		}
	}))
}
