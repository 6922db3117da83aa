package shard

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"path"
	"slices"
	"strings"
)

// ErrBehind: a repair can't go on before this or the other replica has come further.
var ErrBehind = errors.New("the replica has not caught up yet")

// ErrDamaged: a damaged block, or a shard with one as a whole, is no source for other replicas.
var ErrDamaged = errors.New("a block is corrupt and quarantined")

// errRemoved ends the scrub of a block that is no longer live.
var errRemoved = errors.New("the block was removed")

// Scrub reads all blocks and verifies their checksums. pace may wait; see block.Reader.VerifySums.
// A scrub can take hours, so it does not keep removed blocks on disk.
func (s *Shard) Scrub(ctx context.Context, pace func(bytes int) error) error {
	for _, ref := range s.Blocks() {
		if err := s.ScrubBlock(ctx, ref.Name, pace); err != nil {
			return err
		}
	}
	return nil
}

// ScrubBlock is Scrub for one block. It is not an error if the block is gone, or is corrupt and now quarantined.
func (s *Shard) ScrubBlock(ctx context.Context, name string, pace func(bytes int) error) error {
	bs := s.blocks
	v := bs.live.acquire()
	b, err := v.find(name)
	if err != nil || b.bad.Load() != nil { // removed meanwhile, or already in quarantine
		return v.release()
	}
	b.refs.Add(1)
	if err := v.release(); err != nil {
		return errors.Join(err, b.release())
	}
	step := func(bytes int) error {
		if b.dead.Load() {
			return errRemoved
		}
		if pace == nil {
			return ctx.Err()
		}
		return pace(bytes)
	}
	if err = bs.verifyAndRecord(ctx, b, step); err == nil {
		err = bs.scrubRollups(ctx, b, step)
	}
	if b.bad.Load() != nil || errors.Is(err, errRemoved) {
		err = nil
	}
	return errors.Join(err, b.release())
}

// Sound tells whether no block is known to be damaged.
func (s *Shard) Sound() bool { return len(s.blocks.quarantined()) == 0 }

// Repair replaces a corrupt block with all blocks of another replica's offer that overlap it in time. They
// hold every entry up to the offer's index, so they include all of its samples. If they duplicate other local
// blocks, the next compaction merges them. Repair returns ErrBehind unless each replica has reached the other's index.
//
// Flushes and compactions continue during the download. A split, an installation or Wipe cancels it.
func (s *Shard) Repair(ctx context.Context, name string, offer []byte, fetch Fetch) error {
	if err := s.blocks.repairing.take(ctx); err != nil {
		return err
	}
	defer s.blocks.repairing.give()
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	downloaded := make(chan struct{})
	plan, err := s.beginRepair(ctx, name, offer, func() {
		cancel(errPreempted)
		<-downloaded
	})
	if plan == nil {
		return err
	}
	sums, err := s.fetcher.download(ctx, plan.want, fetch)
	close(downloaded)
	if err == nil {
		err = s.commitRepair(ctx, name, plan, sums)
	}
	if err != nil && errors.Is(context.Cause(ctx), errPreempted) {
		return errPreempted
	}
	return err
}

// repairPlan describes the replacement of a corrupt block.
type repairPlan struct {
	from    *Manifest       // of the other replica
	want    []BlockRef      // its blocks to add
	removed map[string]bool // the names of the local blocks to remove
}

// beginRepair returns the plan of a repair, and registers the function that stops its download. It returns nil after
// an error, and if the block no longer exists.
func (s *Shard) beginRepair(ctx context.Context, name string, offer []byte, stopDownload func()) (*repairPlan, error) {
	from, _, err := decodeOffer(offer)
	if err != nil {
		return nil, err
	}
	if err := s.blocks.lock(ctx); err != nil {
		return nil, err
	}
	defer s.blocks.maintain.give()
	plan, err := s.planRepairLocked(name, from)
	if err != nil {
		return nil, err
	}
	if plan != nil {
		s.blocks.stopDownload = stopDownload
	} else if s.Sound() { // No later repair would use or remove the files of earlier attempts.
		err = s.blocks.dropFetched()
	}
	return plan, err
}

// planRepairLocked returns the plan for the current manifest. It returns nil after an error, and if the block no longer exists.
func (s *Shard) planRepairLocked(name string, from *Manifest) (*repairPlan, error) {
	if s.blocks.failed != nil {
		return nil, s.blocks.failed
	}
	local := s.blocks.manifest
	i := slices.IndexFunc(local.Blocks, func(b BlockRef) bool { return b.Name == name })
	if i < 0 {
		return nil, nil
	}
	corrupt := &local.Blocks[i]
	switch {
	case from.Shard != s.opts.ID:
		return nil, fmt.Errorf("%w: received a snapshot of shard %d, expected shard %d", ErrManifest, from.Shard, s.opts.ID)
	case from.Applied < corrupt.ToIndex || s.Applied() < from.Applied:
		return nil, fmt.Errorf("%w: the snapshot is at log index %d, the block ends at index %d, and this replica has applied index %d", ErrBehind, from.Applied, corrupt.ToIndex, s.Applied())
	case from.Applied < local.LastDelete: // Its blocks would restore the samples.
		return nil, fmt.Errorf("%w: the snapshot is at log index %d, before the deletion at index %d", ErrBehind, from.Applied, local.LastDelete)
	}
	want, removed, err := s.blocks.exchange(corrupt, from)
	if err != nil {
		return nil, err
	}
	return &repairPlan{from: from, want: want, removed: removed}, nil
}

// commitRepair replaces a corrupt block with the downloaded blocks. It plans again, because the manifest may have changed.
func (s *Shard) commitRepair(ctx context.Context, name string, downloaded *repairPlan, sums []Checksum) error {
	if err := s.blocks.lock(ctx); err != nil {
		return err
	}
	defer s.blocks.maintain.give()
	if err := ctx.Err(); err != nil { // The previous holder may have canceled the repair.
		return err
	}
	from := downloaded.from
	plan, err := s.planRepairLocked(name, from)
	if err != nil {
		return err
	}
	if plan == nil {
		return s.blocks.dropFetched()
	}
	if !slices.EqualFunc(plan.want, downloaded.want, func(a, b BlockRef) bool { return a.Name == b.Name }) {
		return errPreempted
	}
	added, err := s.fetcher.adopt(plan.want, sums)
	if err != nil {
		return err
	}
	s.blocks.cancelCompactor(errPreempted)
	s.opts.fail("repair-before-manifest")
	next := *s.blocks.manifest
	// The fetched blocks may still need operations that this replica has completed and removed from its manifest.
	next.Dedups = joinDedups(next.Dedups, from.Dedups)
	next.Keeps = next.Keeps.join(from.Keeps)
	next.Deletes = next.Deletes.join(from.Deletes)
	next.Retention = next.Retention.withFormer(next.Retention.former(), from.Retention.former())
	var wake []Sink
	if err := s.blocks.commit(&next, added, plan.removed, func() {
		s.head.changeAllLocked()
		s.head.resetWatchesLocked()
		wake = s.head.showLocked()
	}); err != nil {
		s.blocks.failed = fmt.Errorf("shard %d: failed to repair a block: %w", s.opts.ID, err)
		return s.blocks.failed
	}
	wakeAll(wake)
	s.opts.Logger.Warn("repaired a corrupt block from another replica", "shard", s.opts.ID, "block", name, "blocks", len(added))
	return s.blocks.dropFetched()
}

// exchange says which of another replica's blocks replace which of these, so that the
// damaged one goes.
//
// Deduplication makes this harder. What one replica still has another may have dropped, and to add
// the two up would bring it back. So
//
//  1. both must have come to the same Dedup,
//  2. the time that is repaired grows until it covers all blocks that touch it, and
//  3. of that time everything up to the offer's index is replaced.
func (bs *blockSet) exchange(broken *BlockRef, from *Manifest) (want []BlockRef, removed map[string]bool, err error) {
	minT, maxT := broken.MinT, broken.MaxT
	inside := func(b *BlockRef) bool { return b.MaxT >= minT && b.MinT <= maxT }
	removed = map[string]bool{broken.Name: true}
	dedups := len(bs.manifest.Dedups)+len(from.Dedups) > 0
	if dedups && lastDedup(bs.manifest).Index != lastDedup(from).Index {
		return nil, nil, fmt.Errorf("%w: the last deduplication or downsampling is at log index %d on this replica and %d on the other", ErrBehind, lastDedup(bs.manifest).Index, lastDedup(from).Index)
	}
	// Otherwise, one replica's rules could uncover expired samples in the other's blocks, or drop newer ones.
	if here, there := bs.manifest.Retention.index(), from.Retention.index(); here != there {
		return nil, nil, fmt.Errorf("%w: the retention rules last changed at log index %d on this replica and %d on the other", ErrBehind, here, there)
	}
	if !bs.manifest.Seals.equal(from.Seals) {
		return nil, nil, fmt.Errorf("%w: the replicas have flushed different states of the object-store tier", ErrBehind)
	}
	sealed := bs.manifest.Seals.without(func(s Seal) bool { return !s.overlaps(minT, maxT) })
	for _, s := range sealed { // an object and the blocks that it replaces must not be combined either
		minT, maxT, dedups = s.MinT, s.MaxT, true
	}
	for grown := dedups; grown; {
		grown = false
		for _, list := range [][]BlockRef{bs.manifest.Blocks, from.Blocks} {
			for i := range list {
				if b := &list[i]; inside(b) && (b.MinT < minT || b.MaxT > maxT) {
					minT, maxT, grown = min(minT, b.MinT), max(maxT, b.MaxT), true
				}
			}
		}
	}
	for i := range bs.manifest.Blocks {
		if b := &bs.manifest.Blocks[i]; dedups && inside(b) && b.ToIndex <= from.Applied {
			removed[b.Name] = true
		}
	}
	for i := range from.Blocks {
		if b := &from.Blocks[i]; inside(b) {
			want = append(want, *b)
		}
	}
	// Replicas can divide a window differently. Each corrupt part would otherwise fetch the same wide block again.
	quarantined := bs.quarantined()
	for _, b := range bs.manifest.Blocks {
		if quarantined[b.Name] && b.ToIndex <= from.Applied && includesRepairOf(&b, from, inside) {
			removed[b.Name] = true
		}
	}
	return want, removed, nil
}

// includesRepairOf reports whether blocks of an offer overlap b, and all of those are fetched.
func includesRepairOf(b *BlockRef, from *Manifest, fetched func(*BlockRef) bool) (included bool) {
	for _, other := range from.Blocks {
		if other.MaxT < b.MinT || other.MinT > b.MaxT {
			continue
		}
		if !fetched(&other) {
			return false
		}
		included = true
	}
	return included
}

// damagedSuffix marks the files of a shard whose manifest or table was damaged. They
// stay until an install has made them superfluous.
const damagedSuffix = ".damaged"

// rank puts the manifest behind the files that it names.
func rank(name string) int {
	if name == manifestName {
		return 1
	}
	return 0
}

// Quarantine puts the files of a shard that can't be opened aside, so that it opens
// empty. What it held must then come from another replica.
func Quarantine(o Options) error {
	o.EnsureDefaults()
	for _, dir := range []string{o.ColdDir, o.WarmDir, o.Dir} { // the manifest's folder last
		names, err := o.FS.List(dir)
		if err != nil {
			return err
		}
		slices.SortStableFunc(names, func(a, b string) int { return cmp.Compare(rank(a), rank(b)) })
		for _, name := range names {
			if name != manifestName && !strings.HasSuffix(name, blockSuffix) && !strings.HasSuffix(name, ".tbl") || strings.HasSuffix(name, rollupSuffix) {
				continue
			}
			if err := o.FS.Rename(path.Join(dir, name), path.Join(dir, name+damagedSuffix)); err != nil {
				return err
			}
		}
		if err := o.FS.SyncDir(dir); err != nil {
			return err
		}
	}
	return nil
}
