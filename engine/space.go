package engine

import (
	"context"
	"errors"
	"fmt"
	"syscall"

	"github.com/strandline-db/strandline/engine/internal/diskspace"
	"github.com/strandline-db/strandline/shard"
)

// This file limits the disk space that replication uses. Package diskspace describes the stages.

// DiskState describes the free space of the data directory as of the last check.
//
// Cluster only.
type DiskState struct {
	// ReadOnly reports that less than Options.MinFreeBytes is free.
	ReadOnly bool
	// Critical reports that less than half of that is free, so that ReserveEntries accepts only essential entries.
	Critical bool
	// SpareBytes is the space above Options.MinFreeBytes. It is math.MaxInt64 if free space is not checked.
	SpareBytes int64
}

// Disk returns the state of the disk. It does not block.
func (r *Replicas) Disk() DiskState {
	return DiskState{ReadOnly: r.db.disk.ReadOnly(), Critical: r.db.disk.Critical(), SpareBytes: r.db.disk.Spare()}
}

// CheckEntries returns ErrNoSpace unless log entries of this size leave half of Options.MinFreeBytes free.
func (r *Replicas) CheckEntries(bytes int64) error { return r.db.disk.CheckEntries(bytes) }

// ReserveEntries reserves disk space for log entries from another node, or fails like CheckEntries. Essential
// entries may use the space that is kept for deletes and retention. The caller must call release once the entries
// are written.
func (r *Replicas) ReserveEntries(bytes int64, essential bool) (release func(), err error) {
	return r.db.disk.ReserveEntries(bytes, essential)
}

// ClaimSpace returns ErrNoSpace unless a manifest and similar small files can be written. It releases the ballast
// if necessary, so it is for operations that free disk space.
func (r *Replicas) ClaimSpace() error { return r.db.claimSpace(0) }

// CanFlush reports whether there is disk space for a periodic flush of the replica.
func (r *Replica) CanFlush() bool { return r.db.disk.CanFlush(r.s.FlushBytes()) }

// CheckInstall returns ErrNoSpace unless an offer fits on the disk in addition to the replica's current files.
func (r *Replica) CheckInstall(data []byte) error {
	bytes, err := shard.OfferedBytes(data)
	if err != nil {
		return err
	}
	return r.db.disk.CheckTransfer(bytes)
}

// reserveInstall reserves the disk space for an offer. If there is not enough, it frees the blocks of earlier
// attempts, which could otherwise block all later ones.
func (r *Replica) reserveInstall(ctx context.Context, data []byte) (release func(), err error) {
	bytes, err := shard.OfferedBytes(data)
	if err != nil {
		return nil, err
	}
	release, err = r.db.disk.ReserveTransfer(bytes)
	if err != nil {
		return nil, errors.Join(err, r.s.DropFetched(ctx))
	}
	return release, nil
}

// whileSpaceLasts returns a Fetch that fails with ErrNoSpace before the data disk is full.
func (r *Replica) whileSpaceLasts(fetch shard.Fetch) shard.Fetch {
	return func(ctx context.Context, name string, off int64, n int, use func([]byte) error) error {
		if err := r.db.disk.CheckTransfer(diskspace.TierBytes{shard.Hot: int64(n)}); err != nil {
			return err
		}
		return fetch(ctx, name, off, n, use)
	}
}

// storedBytes estimates the disk space of the shards after a flush. It is 0 until they are loaded.
func (db *DB) storedBytes() (bytes int64) {
	if !db.loaded.Load() {
		return 0
	}
	for _, s := range db.shards() {
		st := s.Stats()
		bytes += s.FlushBytes() + st.TableBytes
		for _, tierBytes := range st.BlockBytes {
			bytes += tierBytes
		}
	}
	return bytes
}

// withSpaceAdvice adds the remedies to an error that a full disk has caused during Open.
func (db *DB) withSpaceAdvice(err error) error {
	if !errors.Is(err, syscall.ENOSPC) && !errors.Is(err, syscall.EDQUOT) {
		return err
	}
	advice := "enlarge the volume or delete other files on it, such as old backups, until 16MiB are free, and start the server again"
	if db.opts.Replicate != nil {
		advice += ". If all other nodes are healthy, you can instead empty this node's data and tier directories, and it re-replicates its shards"
	}
	return fmt.Errorf("%w; the disk is too full to open %s: %s. Never delete individual files in wal/ or shards/", err, db.dir, advice)
}
