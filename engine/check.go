package engine

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"path"
	"slices"
	"strings"

	"github.com/strandline-db/strandline/engine/internal/datadir"
	"github.com/strandline-db/strandline/engine/internal/metastore"
	"github.com/strandline-db/strandline/shard"
	"github.com/strandline-db/strandline/wal"
	"github.com/strandline-db/strandline/wal/vfs"
)

// Check verifies every checksum and cross-reference in a data directory offline, and reports each
// problem with the path of its file. It opens a read-only view of the directory in the same way as
// Open, so it finds every problem that would make Open fail. If o.Replicate is set, the WAL is
// treated as a cluster node's and is not replayed; the function itself is not called. Check returns
// an error only if it could not run, for example because a server is using the directory.
func Check(dir string, o *Options, report func(path string, err error)) (err error) {
	opts := o.withDefaults()
	fsys := opts.FS
	if err := checkIsDataDir(fsys, dir); err != nil {
		return err
	}
	dirs := datadir.New(dir, opts.dirs())
	defer func() { err = errors.Join(err, dirs.Release()) }()
	if err := dirs.LockData(stopServerFirst); err != nil {
		return err
	}
	if _, err := datadir.ReadOwner(fsys, dir); err != nil {
		report(path.Join(dir, datadir.OwnerName), err)
	}
	if err := dirs.VerifyTiers(); err != nil {
		report(dir, err)
		return nil
	}
	opts.FS = vfs.NewOverlay(fsys)
	db := newDB(dir, opts)
	if err := db.loadFiles(); err != nil {
		report(path.Join(dir, datadir.FormatName), err)
		return nil
	}
	var told []string
	addProblem := func(path string, err error) {
		told = append(told, err.Error())
		report(path, err)
	}
	if _, err := metastore.Salvage(db.opts.FS, dir); err != nil {
		addProblem(datadir.MetaPath(fsys, dir), err)
	}
	for i := range db.set.Stored {
		shard.Check(context.Background(), db.shardOptions(i), addProblem)
	}
	logDir := path.Join(dir, "wal")
	if err := wal.Verify(fsys, logDir, func(segment string, off int64, err error) {
		if off > 0 {
			err = fmt.Errorf("at byte %d: %w", off, err)
		}
		addProblem(path.Join(logDir, path.Base(segment)), err)
	}); err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	if db.opts.Replicate != nil {
		return nil
	}
	opts.FS = fsys
	err = tryOpen(dir, opts)
	if err != nil && !slices.ContainsFunc(told, func(text string) bool { return strings.Contains(err.Error(), text) }) {
		report(dir, err)
	}
	return nil
}

// checkIsDataDir fails if dir has neither a FORMAT file nor shards.
func checkIsDataDir(fsys vfs.FS, dir string) error {
	if datadir.Exists(fsys, path.Join(dir, datadir.FormatName)) || datadir.Exists(fsys, path.Join(dir, "shards")) {
		return nil
	}
	return fmt.Errorf("%s is not a data directory: it has no file %s", dir, datadir.FormatName)
}
