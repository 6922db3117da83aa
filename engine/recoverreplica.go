package engine

import (
	"context"
	"errors"
	"fmt"
	"path"

	"github.com/strandline-db/strandline/engine/internal/datadir"
	"github.com/strandline-db/strandline/wal/vfs"
)

// errReplicaRecovered ends the opening of a replica's folder when all is done.
var errReplicaRecovered = errors.New("recovered")

// RecoverReplica is like Recover, for a cluster node that has the last copy of the data. It repairs
// all files except the WAL, which is kept up to the first corruption. It then opens the directory
// and calls then, which must apply the rest of the log to the shards. Use a vfs.Overlay for a dry
// run.
//
// Cluster only.
func RecoverReplica(ctx context.Context, dir string, o Options, then func(*Replicas) error) (found []Finding, err error) {
	o.EnsureDefaults()
	base := o
	over, dryRun := o.FS.(*vfs.Overlay)
	if dryRun {
		base.FS = over.Base()
	}
	dirs, err := datadir.Acquire(dir, base.dirs(), true, stopServerFirst)
	if err != nil {
		return nil, err
	}
	defer func() { err = errors.Join(err, dirs.Release()) }()
	if err := datadir.CheckRestored(o.FS, dir); err != nil {
		return nil, err
	}
	if !dryRun {
		if err := dirs.Mark(); err != nil {
			return nil, err
		}
	}
	if err := vfs.WriteFile(o.FS, path.Join(dir, recoveringName), nil); err != nil {
		return nil, err
	}
	r := newRecovery(o, dir, o.FS)
	err = r.repairFiles(ctx)
	if err == nil && !dryRun { // it writes blocks
		err = r.discardCorruptBlocks(ctx)
	}
	if err := errors.Join(err, r.db.set.Close()); err != nil {
		return nil, err
	}
	if err := openReplica(dir, o, then); err != nil {
		return nil, err
	}
	return r.found, errors.Join(o.FS.Remove(path.Join(dir, recoveringName)), o.FS.SyncDir(dir))
}

// repairFiles replaces corrupt files with their readable parts. It verifies all blocks, because the node is
// about to bootstrap a new cluster, in which no other replica could repair them.
func (r *recovery) repairFiles(ctx context.Context) error {
	if _, err := r.loadFiles(); err != nil {
		return err
	}
	for _, s := range r.db.shards() {
		if err := s.Scrub(ctx, func(int) error { return ctx.Err() }); err != nil {
			return err
		}
	}
	if err := r.judgeBlocks(ctx); err != nil {
		return err
	}
	return r.replaceDamaged()
}

// openReplica opens a repaired data directory and calls then.
func openReplica(dir string, o Options, then func(*Replicas) error) (err error) {
	o.Replicate = func(r *Replicas) (Committer, error) {
		if err := then(r); err != nil {
			return nil, err
		}
		return nil, errReplicaRecovered
	}
	db := newDB(dir, o)
	db.indexCache = o.newBlockCache()
	defer func() { err = errors.Join(err, db.closeFiles()) }()
	if err := db.set.Load(); err != nil {
		return err
	}
	if err := db.openStored(); !errors.Is(err, errReplicaRecovered) {
		return fmt.Errorf("data directory %s: %w", dir, err)
	}
	return nil
}
