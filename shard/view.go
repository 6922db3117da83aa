package shard

import (
	"context"
	"errors"
	"sync"
	"sync/atomic"

	"github.com/strandline-db/strandline/shard/block"
	"github.com/strandline-db/strandline/shard/internal/storage"
	"github.com/strandline-db/strandline/wal/vfs"
)

// liveBlock is an open block. Views hold references; the file is closed, and
// removed if it is dead, when the last one goes.
type liveBlock struct {
	ref  BlockRef
	path string
	r    *block.Reader // nil: it can't be opened, and bad says why
	// identity is a random number. It identifies the block's contents in the index cache, unlike its name,
	// which another replica's block can have too.
	identity uint64
	// rollups is nil while the block has no usable rollup file.
	rollups atomic.Pointer[block.Rollups]
	// keepsRollups is set if outdated rollups cannot be rebuilt, because the block's object is missing or archived.
	keepsRollups atomic.Bool
	refs         atomic.Int64
	bad          atomic.Pointer[error] // it is damaged; see suspect
	dead         atomic.Bool           // no manifest names it any more
	// replicaLabel is the last result of hasLabel, or nil.
	replicaLabel atomic.Pointer[labelPresence]
	// outdated is set if the block is due to be rewritten, which only a new seal of its window can do.
	outdated atomic.Bool
	// tooLarge is set if a merge of the block has exceeded the limits of the format.
	tooLarge atomic.Bool
	// The last Delete that was looked for in it, and how many samples are gone. Guarded by compactor.running.
	looked  uint64
	gone    int64
	storage storage.Storage
	// putAside, if set, disposes of the file of a dead block instead of removing it.
	putAside func(path string) error
}

func (b *liveBlock) release() error {
	if b.refs.Add(-1) > 0 {
		return nil
	}
	err := b.close()
	if !b.dead.Load() {
		return err
	}
	if b.r != nil {
		b.r.Evict()
	}
	err = errors.Join(err, b.remove(rollupName(b.path))) // first, so that it never outlives the block
	if b.putAside != nil {
		return errors.Join(err, b.putAside(b.path))
	}
	return errors.Join(err, b.remove(b.path))
}

func (b *liveBlock) remove(name string) error {
	if err := b.storage.Remove(context.Background(), name); !notExist(err) {
		return err
	}
	return nil
}

func (b *liveBlock) close() (err error) {
	if file := b.rollups.Swap(nil); file != nil {
		err = file.Close()
	}
	if b.r != nil {
		err = errors.Join(err, b.r.Close())
	}
	return err
}

// view is an immutable list of live blocks, oldest in the log first.
type view struct {
	blocks []*liveBlock
	table  vfs.File // open in the view of an offer whose data does not have it; else nil
	refs   atomic.Int64
}

func newView(blocks []*liveBlock) *view {
	v := &view{blocks: blocks}
	v.refs.Store(1)
	for _, b := range blocks {
		b.refs.Add(1)
	}
	return v
}

func (v *view) release() error {
	if v.refs.Add(-1) > 0 {
		return nil
	}
	var err error
	if v.table != nil {
		err = v.table.Close()
	}
	for _, b := range v.blocks {
		err = errors.Join(err, b.release())
	}
	return err
}

// views holds the current view; one writer swaps it.
type views struct {
	mu struct {
		sync.Mutex
		current *view
	}
}

func (vs *views) acquire() *view {
	vs.mu.Lock()
	defer vs.mu.Unlock()
	vs.mu.current.refs.Add(1)
	return vs.mu.current
}

// current returns the view without a reference. Its files stay open only while blockSet.maintain is held.
func (vs *views) current() *view {
	vs.mu.Lock()
	defer vs.mu.Unlock()
	return vs.mu.current
}

// swap installs next and returns the old view, whose reference the caller drops
// after it has released its locks, since that may close files.
func (vs *views) swap(next *view) *view {
	vs.mu.Lock()
	defer vs.mu.Unlock()
	old := vs.mu.current
	vs.mu.current = next
	return old
}
