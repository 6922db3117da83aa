package shard

import (
	"context"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"fmt"
	"io"
	"math"
	"path"
	"sync"
	"sync/atomic"

	"github.com/cespare/xxhash/v2"

	"github.com/strandline-db/strandline/shard/block"
	"github.com/strandline-db/strandline/shard/model"
)

// stagedSuffix marks the files of an upload or adoption in progress. Startup removes them.
const stagedSuffix = ".staged"

// tierer moves sealed windows between the local disk and the object store. It holds blockSet.maintain
// only to read the manifest and to commit, and only a failed commit stops the shard.
type tierer struct {
	opts   *Options
	head   *head
	blocks *blockSet

	staged      atomic.Uint64 // number of the last staged file
	uploaded    sync.Map      // object key to the path of its staged file, until Upload.Close
	substitutes sync.Map      // key of a lost object to the *liveBlock that stands in for it; see Substitute
	missing     atomic.Uint64 // the last seal whose object was not found in the store
}

// stage returns the path of a new staged file.
func (t *tierer) stage() string {
	return path.Join(t.opts.ColdDir, fmt.Sprintf("%016x%s", t.staged.Add(1), stagedSuffix))
}

// discard removes staged files and their temporary files, if they exist.
func (t *tierer) discard(names ...string) (err error) {
	for _, name := range names {
		err = errors.Join(err, t.opts.removeIfThere(name), t.opts.removeIfThere(name+tmpSuffix))
	}
	return err
}

// sealedWindow holds the blocks of an open seal, and the state of the shard at its log index.
type sealedWindow struct {
	seal       Seal
	blocks     *blockSet
	asOf       *Manifest // lists only the window's blocks
	v          *view
	lastDelete uint64 // no delete between this index and the seal affects the window
}

// window returns the blocks of an open seal, which must be in the manifest. The caller must release its view.
func (t *tierer) window(ctx context.Context, index uint64) (*sealedWindow, error) {
	if err := t.blocks.lock(ctx); err != nil {
		return nil, err
	}
	defer t.blocks.maintain.give()
	m, live := t.blocks.manifest, t.blocks.live.current().blocks
	s := m.Seals.find(index)
	if s == nil || !s.open() {
		return nil, fmt.Errorf("the seal at log index %d is not open on this replica", index)
	}
	asOf := &Manifest{Cut: s.Cut, Keeps: m.Keeps[:len(m.Keeps)-len(m.Keeps.after(index))], Deletes: m.Deletes.upTo(index),
		Dedups:    m.Dedups[:stage(m.Dedups, 0, index)],
		Retention: &Retention{Rules: s.Rules, Former: m.Retention.formerWhere(func(f FormerRules) bool { return f.Index <= index })}}
	var blocks []*liveBlock
	for i, b := range live {
		if !s.covers(&b.ref) {
			continue
		}
		b = t.substituteFor(b)
		if why := b.bad.Load(); why != nil {
			return nil, t.blocks.inQuarantine(b, *why)
		}
		blocks, asOf.Blocks = append(blocks, b), append(asOf.Blocks, m.Blocks[i])
	}
	return &sealedWindow{seal: *s, blocks: t.blocks, asOf: asOf, v: newView(blocks),
		lastDelete: min(index, max(m.LastDelete, lastDownsampling(asOf.Dedups).Index))}, nil
}

// source returns the samples of the window. It reads no object if all of them are deleted, so that a
// window whose object is lost can be discarded.
func (w *sealedWindow) source(ctx context.Context) (*blockSource, error) {
	var group []BlockRef
	for _, b := range w.v.blocks {
		visible, err := b.visible(ctx, w.asOf)
		if err != nil {
			return nil, w.blocks.suspect(b, err)
		}
		if visible {
			group = w.asOf.Blocks
			break
		}
	}
	src := w.blocks.groupSource(w.asOf, w.v, group)
	return src, src.start(ctx)
}

// plan describes the block that replaces the window's blocks.
func (w *sealedWindow) plan() blockPlan {
	m := w.asOf
	p := blockPlan{tier: Cold, window: w.blocks.opts.ColdWindow, starts: []int64{w.seal.MinT}, cut: m.Cut, from: w.seal.Index,
		deduped: Dedup{Index: w.seal.Index, T: math.MinInt64}, deletedBy: w.lastDelete, verify: true}
	for _, b := range m.Blocks {
		p.from, p.to = min(p.from, b.FromIndex), max(p.to, b.ToIndex)
	}
	p.deduped.T = dedupedTo(m.Dedups[stage(m.Dedups, p.to, 0):]) // only entries that saw every sample
	return p
}

// HashSeal returns the hash of the samples that an open seal covers. Replicas agree on it, however they
// store the samples. The seal must have been flushed. If the window is already in the object store,
// HashSeal reads its object.
func (s *Shard) HashSeal(ctx context.Context, seal uint64) (_ uint64, err error) {
	w, err := s.tierer.window(ctx, seal)
	if err != nil {
		return 0, err
	}
	defer func() { err = errors.Join(err, w.v.release()) }()
	src, err := w.source(ctx)
	if err != nil {
		return 0, err
	}
	var m merger
	var ex []blob
	var buf []byte
	d, minT := xxhash.New(), max(w.seal.MinT, w.seal.Cut)
	for key, _, ok := src.next(); ok; key, _, ok = src.next() {
		m.reset()
		if ex, err = src.read(&m, ex[:0]); err != nil {
			return 0, err
		}
		m.finish()
		part, exemplars := m, clipBlobs(sortExemplars(ex), minT, w.seal.MaxT)
		if part.clip(minT, w.seal.MaxT); !part.empty() || len(exemplars) > 0 {
			buf = hashSeries(d, buf, key, &part, exemplars)
		}
	}
	return d.Sum64(), src.err
}

// An Upload is the object of a seal, which has been stored and read back.
type Upload struct {
	// Object has no Key and no Size if the window has no samples left.
	Object ObjectRef
	// Op adopts the object. It should be proposed once a quorum has confirmed Object.Content; see HashSeal.
	Op []byte

	t    *tierer
	file string
}

// Close removes the local copy of the object, which saves SyncObjects a download until then.
func (u *Upload) Close() error {
	u.t.uploaded.Delete(u.Object.Key)
	return u.t.discard(u.file)
}

// Upload compacts the samples that an open seal covers into one block, stores it under a key that has
// never been used, and reads it back. The seal must have been flushed. A failure leaves the
// shard unchanged. It requires Options.Bucket.
func (s *Shard) Upload(ctx context.Context, seal uint64, key string) (_ *Upload, err error) {
	u := &Upload{t: s.tierer, file: s.tierer.stage()}
	defer func() {
		if err != nil {
			err = errors.Join(err, u.Close())
		}
	}()
	s.opts.fail("tier-before-build")
	ref, content, err := s.tierer.build(ctx, seal, u.file, s.origin(seal, key))
	if err != nil {
		return nil, err
	}
	if u.Object.Content = content; ref != nil {
		s.opts.fail("tier-before-upload")
		u.Object.Key, u.Object.Size, ref.Object = key, ref.Bytes, &u.Object
		if err := s.tierer.put(ctx, u.file, &u.Object); err != nil {
			return nil, err
		}
		s.tierer.uploaded.Store(key, u.file)
	}
	s.opts.fail("tier-before-adopt")
	u.Op = appendAdoptOp(nil, seal, ref)
	return u, nil
}

// assigned is like Partition, but also describes a shard that was never split. It returns nil if that is unknown.
func (s *Shard) assigned() *Partition {
	if p := s.Partition(); p != nil || s.opts.InitialLayout == nil {
		return p
	}
	shards, label := s.opts.InitialLayout()
	return &Partition{Layout: model.Layout{Base: shards, Shards: shards}, Shard: s.ID(), PairLabel: label}
}

// origin returns the origin of the object with a key, which is for an open seal.
func (s *Shard) origin(seal uint64, key string) (o block.Origin) {
	if p := s.assigned(); p != nil {
		o.Layout = p.Layout
		o.PairLabel = p.PairLabel
	}
	if s.opts.Levels != nil {
		o.Level, o.CreationLevel, o.CreationDefaults = s.opts.Levels()
	}
	seals := s.Manifest().Seals
	open := seals.find(seal)
	for _, other := range seals {
		if open != nil && other.MinT != open.MinT && other.Block != nil && storeOf(other.Block.Object.Key) != storeOf(key) {
			o.Previous = storeOf(other.Block.Object.Key)
		}
	}
	return o
}

// build writes the block of a seal to a file, and returns the hash of its samples. The block is nil if
// there are none.
func (t *tierer) build(ctx context.Context, seal uint64, file string, origin block.Origin) (_ *BlockRef, content uint64, err error) {
	w, err := t.window(ctx, seal)
	if err != nil {
		return nil, 0, err
	}
	defer func() { err = errors.Join(err, w.v.release()) }()
	src, err := w.source(ctx)
	if err != nil {
		return nil, 0, err
	}
	var need int64
	for _, c := range src.cursors {
		local := c.b.ref.Local()
		need += local.rewriteBytes()
	}
	if err := CheckSpace(t.opts.FS, t.opts.ColdDir, need+t.opts.Reserve); err != nil && need > 0 {
		return nil, 0, err
	}
	plan := w.plan()
	plan.staged, plan.origin = &pendingBlock{name: path.Base(file), hash: xxhash.New()}, origin
	refs, _, err := (&blockWriter{opts: t.opts, blocks: w.blocks}).writeBlocks(ctx, src, plan)
	if err = errors.Join(err, src.err); err != nil || len(refs) == 0 {
		return nil, plan.staged.hash.Sum64(), err
	}
	return &refs[0], plan.staged.hash.Sum64(), nil
}

// put stores a file, sets o.SHA256, and verifies that the store returns the same bytes.
func (t *tierer) put(ctx context.Context, file string, o *ObjectRef) (err error) {
	f, err := t.opts.FS.Open(file)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, f.Close()) }()
	sum := sha256.New()
	if _, err := io.Copy(sum, io.NewSectionReader(f, 0, o.Size)); err != nil {
		return err
	}
	o.SHA256 = hex.EncodeToString(sum.Sum(nil))
	if err := t.opts.Bucket.Store().Put(ctx, o.Key, f, o.Size); err != nil {
		return fmt.Errorf("failed to upload %s: %w", o.Key, err)
	}
	t.opts.fail("tier-before-read-back")
	if err := t.opts.Bucket.Download(ctx, io.Discard, o.block()); err != nil {
		return fmt.Errorf("failed to read an uploaded block back; the local blocks are kept: %w", err)
	}
	return nil
}
