package engine

import (
	"errors"
	"fmt"
	"io/fs"
	"path"
	"strings"

	"github.com/strandline-db/strandline/engine/internal/datadir"
	"github.com/strandline-db/strandline/shard"
	"github.com/strandline-db/strandline/shard/model"
	"github.com/strandline-db/strandline/wal"
	"github.com/strandline-db/strandline/wal/vfs"
)

// This file has the checks that Open, Check and Recover share. Open applies them to reject a directory, and Recover to
// select a repair. In addition, Check and Recover run Open itself on an overlay, so neither can miss a rejection.

// errInconsistent means that the files of a data directory are intact, but do not belong together.
var errInconsistent = errors.New("files are missing or outdated")

// checkLogStart fails if a shard's WAL has discarded entries that its manifest does not cover. base is the index
// after which the WAL starts.
func checkLogStart(m *shard.Manifest, base uint64) error {
	if base <= m.Applied {
		return nil
	}
	return fmt.Errorf("shard %d: the WAL starts after entry %d, but the manifest covers only up to entry %d, so the shard's %w",
		m.Shard, base, m.Applied, errInconsistent)
}

// checkLogEnd fails if a manifest covers entries that its WAL, which ends at last, has never had. A manifest that
// was installed from elsewhere replaces those entries.
func checkLogEnd(m *shard.Manifest, last uint64) error {
	if m.Applied <= last || m.Installed {
		return nil
	}
	return fmt.Errorf("shard %d: the manifest covers entry %d, but the WAL ends at entry %d, so the WAL's %w",
		m.Shard, m.Applied, last, errInconsistent)
}

// checkPartition fails if a shard has taken part in a split that FORMAT does not include. A split records the new
// layout in FORMAT first.
func checkPartition(m *shard.Manifest, l model.Layout, pairLabel string) error {
	p := m.Partition
	if p == nil || p.Base == l.Base && p.PairLabel == pairLabel && p.Shards <= l.Shards {
		return nil
	}
	return fmt.Errorf("shard %d: the manifest is for %d shards that were split from %d with the replica label %q, but %s has %d, %d and %q: %w",
		m.Shard, p.Shards, p.Base, p.PairLabel, datadir.FormatName, l.Shards, l.Base, pairLabel, errInconsistent)
}

// checkShardCount fails if a data directory has more shards than FORMAT lists, whose samples would be ignored.
func checkShardCount(fsys vfs.FS, dir string, count int) error {
	if m, err := shard.ReadManifest(fsys, path.Join(dir, datadir.ShardPath(count))); err != nil || m.Applied == 0 {
		return nil
	}
	return fmt.Errorf("%s lists %d shards, but %s has data too: %w", datadir.FormatName, count, datadir.ShardPath(count), errInconsistent)
}

// checkLayout compares FORMAT with the prepared shards of a standalone data directory.
func (db *DB) checkLayout() error {
	for _, s := range db.shards() {
		if err := checkPartition(new(s.Manifest()), db.set.Layout(), db.set.PairLabel); err != nil {
			return err
		}
	}
	return checkShardCount(db.opts.FS, db.dir, len(db.shards()))
}

// tryOpen returns the error with which Open would reject the files of a standalone data directory. It changes
// nothing, and ignores the marks of an interrupted restore or recovery. The caller must hold the directory's lock.
func tryOpen(dir string, o Options) (err error) {
	o.FS = vfs.NewOverlay(o.FS)
	o.Replicate = nil
	o.Objects = ObjectOptions{}
	o.Passive = true // it must not continue a plan of splits
	db := newDB(dir, o)
	defer func() { err = errors.Join(err, db.closeFiles()) }()
	if err := db.set.Load(); err != nil {
		return err
	}
	if err := db.openStored(); err != nil {
		return err
	}
	return db.committer.Close()
}

// isRecoverable reports whether an error of Open is due to corrupt, missing or mismatched files.
func isRecoverable(err error) bool {
	var inLog *wal.CorruptionError
	corrupt := errors.As(err, &inLog) || model.IsDamage(err) || errors.Is(err, shard.ErrBadPayload)
	mismatched := errors.Is(err, errInconsistent) || errors.Is(err, shard.ErrManifest)
	return (corrupt || mismatched) && !errors.Is(err, model.ErrVersion) && !errors.Is(err, fs.ErrPermission)
}

// withRecoveryAdvice adds the recovery command to an error from opening a standalone data directory.
func (o *Options) withRecoveryAdvice(err error, dir string) error {
	if o.Replicate != nil || !isRecoverable(err) || strings.Contains(err.Error(), "strandline recover") {
		return err
	}
	return fmt.Errorf("%w; run `strandline recover --data %s` to review and recover the readable data", err, dir)
}
