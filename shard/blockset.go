package shard

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"math"
	"math/rand/v2"
	"path"
	"slices"
	"strings"
	"sync/atomic"

	"github.com/strandline-db/strandline/shard/model"
)

// blockSet is the durable state of a shard: the manifest and the open blocks that it lists. Every
// change goes through commit.
type blockSet struct {
	opts    *Options
	head    *head // changes atomically with the view; nil if the shard is closed
	live    views
	durable atomic.Pointer[Manifest] // the last manifest written; readable without maintain

	// nextBlock is the number of the next new block. Each commit saves it as Manifest.NextBlock.
	nextBlock atomic.Uint64

	// repairing is held during a repair, and is taken before maintain.
	repairing turn

	// maintain is held by every operation that changes blocks, but by the compactor and by a repair only while they
	// plan or commit. It guards the fields below.
	maintain turn
	manifest *Manifest // replaced, never modified, once the blocks are open
	failed   error     // a change of files failed, and the shard must be reopened
	closed   bool
	// cancelCompactor cancels the current run of the compactor, which then commits nothing more.
	cancelCompactor context.CancelCauseFunc
	// stopDownload cancels the current repair, and waits until it no longer writes files.
	stopDownload func()
}

func newBlockSet(o *Options, h *head) *blockSet {
	return &blockSet{opts: o, head: h, repairing: newTurn(), maintain: newTurn(), cancelCompactor: func(error) {}, stopDownload: func() {}}
}

// begin makes the manifest of a new shard, which is there before any block is. So blocks
// without one are those of a manifest that is lost, and not to be taken for strays.
func (bs *blockSet) begin() (*Manifest, error) {
	if err := bs.lostManifest(); err != nil {
		return nil, err
	}
	m := &Manifest{Shard: bs.opts.ID, Term: 1, Cut: math.MinInt64, NextNo: 1}
	return m, writeManifest(bs.opts.FS, bs.opts.Dir, m)
}

// lostManifest tells whether a manifest that is not there has been.
func (bs *blockSet) lostManifest() error {
	for _, dir := range []string{bs.opts.Dir, bs.opts.WarmDir, bs.opts.ColdDir} {
		names, err := bs.opts.FS.List(dir)
		if err != nil && !notExist(err) {
			return err
		}
		for _, name := range names {
			if strings.HasSuffix(name, blockSuffix) {
				return &model.CorruptionError{Path: path.Join(bs.opts.Dir, manifestName),
					Err: fmt.Errorf("%w: the file is missing, but block %s exists", ErrManifest, path.Join(dir, name))}
			}
		}
	}
	return nil
}

func (bs *blockSet) loadHead() (err error) {
	count, _ := tableLen(bs.opts.FS, bs.opts.Dir, bs.manifest.Table) // only a hint; readTable reports a bad table
	bs.head.load(bs.manifest, count, func(add func(uint32, []byte)) {
		err = readTable(bs.opts.FS, bs.opts.Dir, bs.manifest.Table, add)
	})
	return err
}

// openBlocks opens the blocks of the manifest, and quarantines those that are corrupt or missing.
func (bs *blockSet) openBlocks() (_ *view, err error) {
	var open []*liveBlock
	defer func() {
		if err != nil {
			for _, b := range open {
				err = errors.Join(err, b.close())
			}
		}
	}()
	bs.manifest.Blocks = slices.Clone(bs.manifest.Blocks) // they are published
	for i, ref := range bs.manifest.Blocks {
		b, err := bs.openBlock(&bs.manifest.Blocks[i])
		if model.IsDamage(err) || notExist(err) {
			b, err = bs.unreadable(ref, path.Join(bs.opts.tierDir(ref.Tier), ref.Name), err), nil
		}
		if err != nil {
			return nil, err
		}
		if open = append(open, b); b.r != nil {
			if err := bs.openRollups(b); err != nil {
				return nil, err
			}
		}
	}
	return newView(open), nil
}

// openBlock reads some bytes of a block, whatever its size. Only of one whose IndexBytes are not known
// yet, as of each that was just written, does it read the table of contents, and fills them in.
func (bs *blockSet) openBlock(ref *BlockRef) (*liveBlock, error) {
	name := path.Join(bs.opts.tierDir(ref.Tier), ref.Name)
	r, err := bs.opts.IndexCache.OpenIn(context.Background(), bs.opts.storage(), name) // a commit cannot be canceled
	if err != nil {
		return nil, err
	}
	if ref.Object != nil {
		if err := r.SetObject(ref.Object.block(), bs.opts.Bucket); err != nil {
			return nil, errors.Join(err, r.Close())
		}
	}
	if ref.IndexBytes == 0 {
		if err := r.Load(); err != nil {
			return nil, errors.Join(err, r.Close())
		}
		ref.IndexBytes = r.IndexBytes()
	}
	return &liveBlock{ref: *ref, path: name, r: r, identity: rand.Uint64(), storage: bs.opts.storage()}, nil
}

// nextName returns the file name of a new block.
func (bs *blockSet) nextName() string {
	return fmt.Sprintf("%016x%s", bs.nextBlock.Add(1)-1, blockSuffix)
}

// commit makes next the shard's state, with blocks added and removed: first the durable one, then
// what readers see. under runs together with the switch of the view, so that no reader sees samples
// twice or not at all.
func (bs *blockSet) commit(next *Manifest, added []BlockRef, removed map[string]bool, under func()) error {
	// Opened before the commit: a block that can't be read back must not replace the log.
	opened := map[string]*liveBlock{}
	for i := range added {
		b, err := bs.openBlock(&added[i])
		if err != nil {
			return err
		}
		if opened[b.ref.Name] = b; b.ref.RollupBytes > 0 {
			if err := bs.openRollups(b); err != nil {
				return err
			}
		}
	}
	keep := func(b BlockRef) bool { return !removed[b.Name] }
	next.Blocks = nil
	for _, b := range bs.manifest.Blocks {
		if keep(b) {
			next.Blocks = append(next.Blocks, b)
		}
	}
	recordAbsentLabels(next.Blocks, bs.live.current())
	next.Blocks = append(next.Blocks, added...)
	next.NextBlock = bs.nextBlock.Load()
	next.tidy()
	if err := writeManifest(bs.opts.FS, bs.opts.Dir, next); err != nil {
		return err
	}
	bs.opts.fail("manifest-written")
	oldTable := bs.manifest.Table
	bs.manifest = next
	bs.publish()
	if err := bs.show(opened, removed, under); err != nil {
		return err
	}
	return bs.retireTable(oldTable)
}

// amend commits a change to the manifest entries of the blocks. Open blocks keep their previous entries.
func (bs *blockSet) amend(change func(*BlockRef)) error {
	amended := *bs.manifest
	amended.Blocks = slices.Clone(amended.Blocks)
	for i := range amended.Blocks {
		change(&amended.Blocks[i])
	}
	bs.manifest = &amended
	next := amended
	return bs.commit(&next, nil, nil, nil)
}

// tidy sorts the blocks, oldest in the log first, and removes the pending changes that no block needs.
func (m *Manifest) tidy() {
	m.LastDelete = max(m.LastDelete, m.Deletes.last())
	if n := len(m.Keeps); n > 0 {
		m.LastDelete = max(m.LastDelete, m.Keeps[n-1].Index)
	}
	sources := m.sources()
	m.Dedups, m.Keeps, m.Deletes = m.dedupsLeft(sources), m.Keeps.left(sources), m.Deletes.left(sources)
	m.Retention = m.Retention.left(sources)
	slices.SortStableFunc(m.Blocks, func(a, b BlockRef) int {
		return cmp.Or(cmp.Compare(a.ToIndex, b.ToIndex), strings.Compare(a.Name, b.Name))
	})
}

// show swaps the view to what the manifest says.
func (bs *blockSet) show(opened map[string]*liveBlock, removed map[string]bool, under func()) error {
	now := bs.live.acquire()
	byName := opened
	for _, b := range now.blocks {
		if removed[b.ref.Name] {
			b.dead.Store(true)
		} else {
			byName[b.ref.Name] = b
		}
	}
	var blocks []*liveBlock
	for _, ref := range bs.manifest.Blocks {
		blocks = append(blocks, byName[ref.Name])
	}
	old := bs.head.switchView(&bs.live, newView(blocks), bs.manifest, under)
	return errors.Join(now.release(), old.release())
}

// publish makes the manifest visible to those who do not hold maintain.
func (bs *blockSet) publish() {
	m := *bs.manifest
	bs.durable.Store(&m)
}

func (bs *blockSet) missing() (all, missing [3]int) {
	bs.live.mu.Lock()
	defer bs.live.mu.Unlock()
	for _, b := range bs.live.mu.current.blocks {
		all[b.ref.Tier]++
		if why := b.bad.Load(); why != nil && notExist(*why) {
			missing[b.ref.Tier]++
		}
	}
	return all, missing
}

// quarantined returns the names of the live blocks that are damaged.
func (bs *blockSet) quarantined() map[string]bool {
	bs.live.mu.Lock()
	defer bs.live.mu.Unlock()
	var bad map[string]bool
	for _, b := range bs.live.mu.current.blocks {
		if b.bad.Load() != nil {
			if bad == nil {
				bad = map[string]bool{}
			}
			bad[b.ref.Name] = true
		}
	}
	return bad
}

// suspect notes that a block is damaged if err says so, once, and tells the owner. The
// block stays as it is: what touches it fails, nothing compacts it, nobody gets it.
func (bs *blockSet) suspect(b *liveBlock, err error) error {
	if !model.IsDamage(err) {
		return err
	}
	if b.bad.CompareAndSwap(nil, &err) {
		bs.opts.Logger.Error("a block is corrupt and quarantined", "shard", bs.opts.ID, "block", b.ref.Name,
			"samples_between", model.Span(b.ref.MinT, b.ref.MaxT), "err", err)
		bs.head.changeAll()
		if bs.opts.Damaged != nil {
			bs.opts.Damaged(b.ref.Name, err)
		}
	}
	return bs.inQuarantine(b, err)
}

// inQuarantine says of what damage has made unreadable what it is and what can be done.
func (bs *blockSet) inQuarantine(b *liveBlock, err error) error {
	remedy := fmt.Sprintf("to discard the unreadable samples, run `strandline recover --block %d/%s`", bs.opts.ID, b.ref.Name)
	if bs.opts.Damaged != nil {
		remedy = "the block is being repaired from another replica, so retry later"
	} else if b.ref.Object != nil {
		remedy = "its index is being restored from the object store, so retry later"
	}
	return fmt.Errorf("a block with samples between %s is corrupt and quarantined: %w; other time ranges can still be queried; %s",
		model.Span(b.ref.MinT, b.ref.MaxT), err, remedy)
}

// omit notes that a read goes on without what a damaged block has. False: it must fail.
func (bs *blockSet) omit(o *model.Omissions, b *liveBlock, err error) bool {
	if o == nil || !model.IsDamage(err) {
		return false
	}
	_ = bs.suspect(b, err)
	o.Add(bs.opts.ID, b.ref.Name, b.ref.MinT, b.ref.MaxT)
	return true
}

// unreadable stands for a block that can't be opened: reads that need it fail.
func (bs *blockSet) unreadable(ref BlockRef, name string, err error) *liveBlock {
	b := &liveBlock{ref: ref, path: name, storage: bs.opts.storage()}
	if !model.IsDamage(err) { // there is no such file
		err = &model.CorruptionError{Path: name, Err: err}
	}
	_ = bs.suspect(b, err)
	return b
}

// putAside gives a file a name under which nothing looks for it and nothing deletes it.
func (bs *blockSet) putAside(name string) error {
	if err := bs.opts.FS.Rename(name, name+damagedSuffix); notExist(err) {
		return nil
	} else if err != nil {
		return err
	}
	return bs.opts.FS.SyncDir(path.Dir(name))
}
