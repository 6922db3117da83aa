package engine

import (
	"cmp"
	"errors"
	"io/fs"
	"math"
	"path"
	"sync"

	"github.com/strandline-db/strandline/shard"
)

// Free space on the data disk is used in stages:
//
//  1. Below MinFreeBytes, writes are rejected and compactions wait.
//  2. Below half of it, AppendUrgent is rejected too.
//  3. Below a quarter of it, periodic flushes wait. Samples stay in memory and in the WAL.
//  4. Deletes, purges and retention may use the rest, down to the headroom. They free space, but must
//     write first. In case another program fills the disk, the ballast file holds space for them.

// ballastName is a preallocated file without contents in the data directory.
const (
	ballastName = "BALLAST"
	maxBallast  = 16 << 20
)

// ErrNoSpace reports that an operation was postponed for lack of disk space. Nothing was lost, and
// the engine keeps running. It wraps model.ErrUnavailable.
var ErrNoSpace = shard.ErrNoSpace

// ballastBytes is 0 if free space is not checked.
func (o *Options) ballastBytes() int64 { return min(max(0, o.MinFreeBytes)/4, maxBallast) }

// headroom is the space for the small writes that must not fail: manifests, FORMAT and meta.db.
func (o *Options) headroom() int64 { return o.ballastBytes() / 16 }

// ballast is the state of the ballast file.
type ballast struct {
	sync.Mutex
	allocated bool // or the allocation failed and is not retried
}

// checkDisk switches read-only mode on or off, and restores the ballast once there is space for it.
func (db *DB) checkDisk() {
	if db.opts.MinFreeBytes < 0 {
		return
	}
	db.bucket.ShrinkCache()
	free, err := db.opts.FS.Free(db.dir)
	if err != nil {
		db.opts.Logger.Warn("failed to read the free disk space", "err", err)
		return
	}
	db.spare.Store(int64(min(free, math.MaxInt64)) - db.opts.MinFreeBytes)
	db.brimful.Store(free < uint64(db.opts.MinFreeBytes)/2)
	full := free < uint64(db.opts.MinFreeBytes)
	if was := db.readOnly.Swap(full); was != full {
		log := db.opts.Logger.With("read_only", full, "free_bytes", free, "wanted_bytes", db.opts.MinFreeBytes)
		if full {
			log.Warn("free disk space is below min-free-bytes; rejecting writes")
		} else {
			log.Warn("free disk space is above min-free-bytes again; accepting writes")
		}
	}
	if free >= uint64(db.opts.MinFreeBytes+db.opts.ballastBytes()) {
		db.allocateBallast()
	}
}

func (db *DB) allocateBallast() {
	db.ballast.Lock()
	defer db.ballast.Unlock()
	if db.ballast.allocated || db.opts.ballastBytes() == 0 {
		return
	}
	db.ballast.allocated = true
	f, err := db.opts.FS.Create(path.Join(db.dir, ballastName))
	if err == nil {
		err = errors.Join(f.Preallocate(db.opts.ballastBytes()), f.Close())
	}
	if err != nil {
		db.opts.Logger.Warn("failed to allocate the ballast file; deletes and retention need other free space if the disk fills up", "err", err)
	}
}

// releaseBallast deletes the ballast file if the data disk is below MinFreeBytes.
func (db *DB) releaseBallast() {
	db.ballast.Lock()
	defer db.ballast.Unlock()
	if shard.CheckSpace(db.opts.FS, db.dir, db.opts.MinFreeBytes) == nil {
		return
	}
	db.ballast.allocated = false
	if err := db.opts.FS.Remove(path.Join(db.dir, ballastName)); err == nil {
		db.opts.Logger.Warn("the disk is full; deleted the ballast file to make space for recovery")
	} else if !errors.Is(err, fs.ErrNotExist) {
		db.opts.Logger.Warn("failed to delete the ballast file", "err", err)
	}
}

// checkSpace returns ErrNoSpace unless the data disk has bytes free in addition to the headroom.
func (db *DB) checkSpace(bytes int64) error {
	if db.opts.MinFreeBytes < 0 {
		return nil
	}
	return shard.CheckSpace(db.opts.FS, db.dir, bytes+db.opts.headroom())
}

// claimSpace replaces writable for operations that free disk space. It succeeds in read-only mode,
// and releases the ballast if necessary.
func (db *DB) claimSpace(bytes int64) error {
	if f := db.failure.Load(); f != nil {
		return *f
	}
	if db.checkSpace(bytes) == nil {
		return nil
	}
	db.releaseBallast()
	return db.checkSpace(bytes)
}

// roomToFlush reports whether a flush that can wait leaves a quarter of MinFreeBytes free.
func (db *DB) roomToFlush(s *shard.Shard) bool {
	return db.checkSpace(s.FlushBytes()+db.opts.MinFreeBytes/4) == nil
}

// checkTierSpace records which tiers are full, and logs changes. A tier is full if it has less than
// MinFreeBytes free, or if background work is waiting for space in it.
func (db *DB) checkTierSpace() {
	for t, dir := range db.tierDirs() {
		need := db.opts.MinFreeBytes
		for _, s := range db.shards() {
			need = max(need, s.SpaceNeeded(shard.Tier(t)))
		}
		err := shard.CheckSpace(db.opts.FS, dir, need)
		switch was := db.tierFull[t].Swap(err != nil); {
		case !was && err != nil:
			db.opts.Logger.Warn("tier is full; compactions into it are paused", "tier", shard.Tier(t).String(), "err", err)
		case was && err == nil:
			db.opts.Logger.Info("tier has free space again", "tier", shard.Tier(t).String(), "dir", dir)
		}
	}
}

// RetentionBytes returns the limit on the size of a node's blocks, or 0 if there is none. Without a recorded
// limit, it returns this node's setting, which nodes with an older version may be enforcing.
func (r *Replicas) RetentionBytes() int64 {
	return cmp.Or(r.db.retentionBytes(), max(r.db.retention.settings.Load().Bytes, 0))
}
