package shard

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"path"
	"slices"

	"github.com/strandline-db/strandline/shard/block"
	"github.com/strandline-db/strandline/shard/model"
	"github.com/strandline-db/strandline/shard/model/budget"
	"github.com/strandline-db/strandline/shard/objstore"
	"github.com/strandline-db/strandline/wal/vfs"
)

// SyncObjects brings the blocks in line with the seals that have been flushed. If tiered is true, each
// adopted object replaces the blocks that its seal covers, and only its index and rollups stay on disk.
// Otherwise, all objects are downloaded. It also restores corrupt index files and missing rollups. If no other work is due,
// it rebuilds the outdated rollups of one block.
//
// Every object is downloaded and verified before a block is removed. A window that fails keeps its
// blocks, and does not hold up the others unless the store is unavailable. Only one call may run at a time.
func (s *Shard) SyncObjects(ctx context.Context, tiered bool) error {
	due := s.tierer.dueReplacements(tiered)
	if len(due) == 0 && tiered {
		return s.tierer.updateRollups(ctx)
	}

	var errs []error
	for _, r := range due {
		err := s.opts.runJob(ctx, budget.JobTierDownload, func(ctx context.Context) error { return s.tierer.replace(ctx, r) })
		if err == nil && r.tiered && r.name != "" && slices.ContainsFunc(s.tierer.dueReplacements(true), func(x replacement) bool { return x.seal.Index == r.seal.Index }) {
			err = errors.New("the new index or rollup file cannot be read; check the disk") // or it would be downloaded again and again
		}
		if err == nil {
			continue
		}
		errs = append(errs, fmt.Errorf("shard %d, samples between %s: %w", s.opts.ID, model.Span(r.seal.MinT, r.seal.MaxT), err))
		if errors.Is(err, objstore.ErrNotFound) {
			s.tierer.missing.Store(r.seal.Index)
		} else if !errors.Is(err, objstore.ErrArchived) {
			break
		}
	}
	return errors.Join(errs...)
}

// lost reports whether the object of a seal does not exist. This happens if a log is replayed after
// its objects have been collected. The blocks are still on disk then, so they can be sealed again.
func (t *tierer) lost(s Seal) bool { return t.missing.Load() == s.Index }

// replacement replaces either all blocks that a seal covers, or one block that holds the same object.
type replacement struct {
	seal   Seal   // only its time range and Block are set if name is
	name   string // of the one block
	tiered bool   // whether the chunks stay in the object store
}

func (t *tierer) dueReplacements(tiered bool) (due []replacement) {
	m, applied := t.blocks.durable.Load(), t.head.state().seals
	v := t.blocks.live.current() // its blocks are not read
	for _, s := range m.Seals {
		if s.open() || applied.find(s.Index) == nil {
			continue
		}
		if !m.settled(s) {
			due = append(due, replacement{seal: s, tiered: tiered})
			continue
		}
		i := slices.IndexFunc(v.blocks, func(b *liveBlock) bool { return s.covers(&b.ref) })
		if i < 0 || v.blocks[i].ref.Seal != s.Index {
			continue
		}
		b := v.blocks[i]
		if tiered != (b.ref.Object != nil) || tiered && (b.bad.Load() != nil || b.rollups.Load() == nil && !t.opts.DisableRollups) {
			due = append(due, replacement{seal: s, name: b.ref.Name, tiered: tiered})
		}
	}
	for _, b := range m.Blocks {
		// The seal was removed while this replica was being copied, so the object is no longer protected.
		if b.Object != nil && !slices.ContainsFunc(slices.Concat(m.Seals, applied), func(s Seal) bool { return !s.open() && s.covers(&b) }) {
			due = append(due, replacement{seal: Seal{MinT: b.MinT, MaxT: b.MaxT, Block: &b}, name: b.Name})
		}
	}
	return due
}

// updateRollups downloads the newest object whose rollups are outdated, if there is one, and replaces its local files. The
// old rollups remain usable, so it does not fail if the object is unavailable permanently.
func (t *tierer) updateRollups(ctx context.Context) error {
	b, seal := t.nextOutdatedRollups()
	if b == nil {
		return nil
	}

	r := replacement{seal: seal, name: b.ref.Name, tiered: true}
	err := t.opts.runJob(ctx, budget.JobTierDownload, func(ctx context.Context) error { return t.replace(ctx, r) })
	switch {
	case err == nil || errors.Is(err, budget.ErrPostponed):
		return nil
	case errors.Is(err, objstore.ErrNotFound) || errors.Is(err, objstore.ErrArchived):
		b.keepsRollups.Store(true)
		t.opts.Logger.Warn("failed to download a block to convert its rollups; they keep their previous, larger format",
			"shard", t.opts.ID, "key", b.ref.Object.Key, "err", err)
		return nil
	}
	return fmt.Errorf("shard %d, converting the rollups between %s: %w", t.opts.ID, model.Span(seal.MinT, seal.MaxT), err)
}

// nextOutdatedRollups returns the newest tiered block whose rollups are outdated, and its seal. The block is nil if there is none.
func (t *tierer) nextOutdatedRollups() (next *liveBlock, seal Seal) {
	seals := t.blocks.durable.Load().Seals
	for _, b := range t.blocks.live.current().blocks { // They are not read.
		isCandidate := b.ref.Object != nil && !b.keepsRollups.Load() && (next == nil || b.ref.MaxT > next.ref.MaxT)
		if !isCandidate || !isOutdated(b.rollups.Load()) {
			continue
		}
		if s := seals.find(b.ref.Seal); s != nil && s.Block != nil {
			next = b
			seal = *s
		}
	}
	return next, seal
}

// stagedFiles are the local files of an object.
type stagedFiles struct {
	block   string // the whole block, or its index; "" if the replacement only removes blocks
	rollups string // "" if there are none
}

func (t *tierer) replace(ctx context.Context, r replacement) (err error) {
	t.opts.fail("tier-after-adopt")
	if r.seal.Block == nil || r.seal.Index == 0 && t.expired(ctx, r.name) {
		return t.commit(ctx, r, stagedFiles{})
	}
	o := r.seal.Block.Object
	download, index, rollups := t.stage(), t.stage(), t.stage()
	defer func() { err = errors.Join(err, t.discard(download, index, rollups)) }()
	files := stagedFiles{block: download}
	if uploaded, ok := t.uploaded.Load(o.Key); ok && r.tiered {
		files.block = uploaded.(string)
	} else if err := CheckSpace(t.opts.FS, t.opts.ColdDir, o.Size+t.opts.Reserve); err != nil {
		return err
	} else if err := downloadObject(ctx, t.opts.FS, t.opts.Bucket, o, download); err != nil {
		return err
	}
	t.opts.fail("tier-after-download")
	if r.tiered {
		if files, err = t.strip(ctx, r.seal, files.block, stagedFiles{index, rollups}); err != nil {
			return err
		}
	}
	return t.commit(ctx, r, files)
}

// expired reports whether a block has no visible samples.
func (t *tierer) expired(ctx context.Context, name string) bool {
	v := t.blocks.live.acquire()
	b, err := v.find(name)
	visible := err != nil || b.r == nil
	if !visible {
		visible, err = b.visible(ctx, t.blocks.durable.Load())
	}
	return errors.Join(err, v.release()) == nil && !visible
}

// downloadObject writes an object to a durable file and verifies its SHA-256. The name is not yet durable.
func downloadObject(ctx context.Context, fsys vfs.FS, bucket *block.Bucket, o *ObjectRef, file string) (err error) {
	f, err := fsys.Create(file)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, f.Close()) }()
	if err := bucket.Download(ctx, io.NewOffsetWriter(f, 0), o.block()); err != nil {
		return err
	}
	return f.Sync()
}

// strip writes the index and the rollups of the block in a file. The index includes the seal, for Rebuild.
func (t *tierer) strip(ctx context.Context, s Seal, file string, to stagedFiles) (_ stagedFiles, err error) {
	descriptor, err := json.Marshal(s)
	if err != nil {
		return to, err
	}
	r, err := block.Open(t.opts.FS, file)
	if err != nil {
		return to, err
	}
	defer func() { err = errors.Join(err, r.Close()) }()
	if err := describes(*t.opts, s.Block, r.Meta()); err != nil {
		return to, err
	}
	if err := r.WriteIndex(ctx, t.opts.storage(), to.block, s.Block.Object.block(), descriptor); err != nil || t.opts.DisableRollups {
		return stagedFiles{block: to.block}, err
	}
	return to, t.opts.writeTieredRollups(ctx, r, to.rollups, s.Block.Object.Size)
}

// commit replaces the blocks with the staged files, unless the replacement has become obsolete.
func (t *tierer) commit(ctx context.Context, r replacement, files stagedFiles) error {
	bs := t.blocks
	if err := bs.lock(ctx); err != nil {
		return err
	}
	defer bs.maintain.give()
	if bs.failed != nil {
		return bs.failed
	}
	ref, removed, ok := r.resolve(bs.manifest)
	if !ok {
		return nil
	}
	if err := CheckSpace(t.opts.FS, t.opts.Dir, t.opts.Headroom); err != nil {
		return err
	}
	var added []BlockRef
	if files.block != "" {
		if err := t.place(&ref, files); err != nil {
			return err
		}
		added = append(added, ref)
	}
	var repaired func()
	for name := range bs.quarantined() {
		if removed[name] {
			repaired = t.head.changeAllLocked
		}
	}
	t.opts.fail("tier-before-manifest")
	next := *bs.manifest
	if err := bs.commit(&next, added, removed, repaired); err != nil {
		bs.failed = fmt.Errorf("shard %d: failed to replace blocks with an object: %w", t.opts.ID, err)
		return bs.failed
	}
	t.opts.fail("tier-after-manifest")
	return nil
}

// resolve returns the description of the new block and the names of those that it replaces. ok is
// false if the manifest has changed in a way that makes the replacement obsolete.
func (r replacement) resolve(m *Manifest) (ref BlockRef, removed map[string]bool, ok bool) {
	if r.seal.Block != nil {
		ref = *r.seal.Block
	}
	object := ref.Object
	removed, ok = map[string]bool{}, r.name == "" && m.Seals.find(r.seal.Index) != nil && !m.settled(r.seal)
	for _, b := range m.Blocks {
		if b.Name == r.name { // it records the changes that have been found not to affect the object
			ref, removed[b.Name], ok = b, true, !r.tiered || m.Seals.find(r.seal.Index) != nil
		} else if r.name == "" && r.seal.covers(&b) {
			removed[b.Name] = true
		}
	}
	if ref.Object = nil; r.tiered {
		ref.Object = object
	}
	return ref, removed, ok
}

// place gives staged files the next block number, and completes ref.
func (t *tierer) place(ref *BlockRef, files stagedFiles) (err error) {
	ref.Name = t.blocks.nextName()
	ref.IndexBytes = 0
	ref.RollupBytes = 0
	ref.Checksum = Checksum{}
	name := path.Join(t.opts.ColdDir, ref.Name)
	move := func(from, to string) (int64, error) {
		info, err := t.opts.FS.Stat(from)
		if err != nil {
			return 0, err
		}
		return info.Size(), t.opts.FS.Rename(from, to)
	}
	if ref.Bytes, err = move(files.block, name); err == nil && files.rollups != "" {
		ref.RollupBytes, err = move(files.rollups, rollupName(name))
	}
	if err == nil {
		err = t.opts.FS.SyncDir(t.opts.ColdDir)
	}
	if err != nil {
		return errors.Join(err, t.discard(name, rollupName(name)))
	}
	return nil
}
