package engine

import (
	"context"
	"errors"
	"fmt"
	"path"
	"slices"
	"strings"
	"time"

	"github.com/strandline-db/strandline/engine/internal/datadir"
	"github.com/strandline-db/strandline/engine/internal/metastore"
	"github.com/strandline-db/strandline/engine/internal/retention"
	"github.com/strandline-db/strandline/shard"
	"github.com/strandline-db/strandline/shard/model"
	"github.com/strandline-db/strandline/shard/model/recordtable"
	"github.com/strandline-db/strandline/wal/vfs"
)

// HasStore reports whether dir is a data directory. The files of an interrupted restore are not.
//
// Server only.
func HasStore(fsys vfs.FS, dir string) (bool, error) {
	names, err := datadir.ListDir(orOS(fsys), dir)
	return slices.Contains(names, datadir.FormatName) && !slices.Contains(names, datadir.RestoringName), err
}

// VerifyBackup reads an entire backup, verifies the size and checksum of each file and everything
// that Check verifies, and reports each problem with the path of its file. It returns an error only
// if there is no backup or the verification could not run.
func VerifyBackup(ctx context.Context, fsys vfs.FS, dir string, report func(path string, err error)) (*Backup, error) {
	fsys = orOS(fsys)
	b, err := ReadBackup(fsys, dir)
	if err != nil {
		return nil, err
	}
	return b, verifyBackupFiles(ctx, fsys, dir, b, report)
}

// verifyBackupFiles verifies the files of a backup that are not Trusted. A result of ReadBackup trusts none.
func verifyBackupFiles(ctx context.Context, fsys vfs.FS, dir string, b *Backup, report func(path string, err error)) error {
	faults := false
	trusted := map[string]bool{}
	for i := range b.Files {
		f := &b.Files[i]
		name := path.Join(dir, f.Path)
		if f.Trusted {
			trusted[name] = true
			continue
		}
		size, crc, err := shard.SumFile(ctx, fsys, name)
		if err == nil {
			err = compareFile(name, f, size, crc)
		}
		if ctx.Err() != nil {
			return context.Cause(ctx)
		}
		if err != nil {
			faults = true
			report(name, err)
		}
	}
	if faults {
		return nil
	}
	if _, err := readImage(fsys, dir); err != nil {
		report(path.Join(dir, datadir.ImageName), err)
	}
	for i := range b.Shards {
		at := path.Join(dir, datadir.ShardPath(i))
		shard.CheckExcept(ctx, shard.Options{ID: i, Dir: at, FS: fsys}, trusted, report)
		switch m, err := shard.ReadManifest(fsys, at); {
		case err != nil: // Check has reported it
		case m.Applied != b.Indexes[i]:
			report(at, fmt.Errorf("%w: it ends at entry %d, not %d", ErrBackup, m.Applied, b.Indexes[i]))
		case m.Partition.LastSplit() != b.layout().LastSplit(i):
			report(at, fmt.Errorf("%w: its series are not those of shard %d of %d", ErrBackup, i, b.Shards))
		}
	}
	return ctx.Err()
}

func compareFile(name string, f *shard.CopiedFile, size int64, crc uint32) error {
	switch {
	case size != f.Size:
		return &model.CorruptionError{Path: name, Offset: min(size, f.Size), Err: fmt.Errorf("%w: %d bytes instead of %d", ErrBackup, size, f.Size)}
	case crc != f.CRC:
		return &model.CorruptionError{Path: name, Err: fmt.Errorf("%w: checksum mismatch", ErrBackup)}
	}
	return nil
}

var (
	// ErrHalfRestored means that a restore into the data directory was interrupted.
	ErrHalfRestored = datadir.ErrHalfRestored
	// ErrNotEmpty means that the target directory of a restore is not empty.
	ErrNotEmpty = datadir.ErrNotEmpty
)

// Restore creates a standalone data directory in dir from the backup in from. dir must be empty or
// not exist, and will contain all tiers. Each file is verified as it is copied. A nil fsys selects
// the operating system's file system, as it does in ReadBackup and VerifyBackup.
//
// Restore fails with ErrBackup, a model.CorruptionError or ErrNotEmpty, and then leaves no files
// behind. After a crash, the directory cannot be opened until Restore is run again.
func Restore(ctx context.Context, fsys vfs.FS, from, dir string) (*Backup, error) {
	return RestoreForNode(ctx, fsys, from, dir, nil)
}

// RestoreForNode is like Restore. If node is not nil, it copies only the shards of that cluster node.
//
// Cluster only.
func RestoreForNode(ctx context.Context, fsys vfs.FS, from, dir string, node RestoreNode) (_ *Backup, err error) {
	fsys = orOS(fsys)
	b, err := ReadBackup(fsys, from)
	if err != nil {
		return nil, err
	}
	lock, err := datadir.LockVacant(fsys, dir)
	if err != nil {
		return nil, err
	}
	defer func() { err = errors.Join(err, lock.Close()) }()
	if err := datadir.BeginRestore(fsys, dir); err != nil {
		return nil, err
	}
	if err = vfs.RemoveAll(fsys, path.Join(dir, datadir.DownloadsName)); err == nil {
		err = fill(ctx, fsys, b, from, dir, node)
	}
	if err != nil {
		return nil, errors.Join(err, datadir.RemoveRestored(fsys, dir), datadir.EndRestore(fsys, dir))
	}
	return b, datadir.EndRestore(fsys, dir)
}

// fill copies the backup into dir.
func fill(ctx context.Context, fsys vfs.FS, b *Backup, from, dir string, node RestoreNode) error {
	selected, omitted := selectShards(node, b.Shards), map[string]bool{}
	for i := range b.Shards {
		omitted[datadir.ShardName(i)] = !slices.Contains(selected, i)
	}
	dirs := map[string]bool{path.Clean(dir): true}
	for i := range b.Files {
		f := &b.Files[i]
		if parts := strings.Split(f.Path, "/"); len(parts) > 1 && omitted[parts[1]] {
			continue
		}
		to := path.Join(dir, f.Path)
		for d := path.Dir(to); !dirs[d]; d = path.Dir(d) {
			dirs[d] = true
		}
		if err := fsys.MkdirAll(path.Dir(to)); err != nil {
			return err
		}
		got, err := shard.CopyFile(ctx, fsys, path.Join(from, f.Path), to)
		if err != nil {
			return err
		}
		if err := compareFile(path.Join(from, f.Path), f, got.Size, got.CRC); err != nil {
			return err
		}
	}
	image, err := readImage(fsys, dir)
	if err != nil {
		return err
	}
	prepareImage(image)
	if err := errors.Join(restoreMeta(fsys, dir, image, b.Made.UnixMilli()), fsys.Remove(path.Join(dir, datadir.ImageName))); err != nil {
		return err
	}
	for d := range dirs {
		if err := fsys.SyncDir(d); err != nil {
			return err
		}
	}
	if node == nil {
		return nil
	}
	part := &RestoredPart{Source: fmt.Sprintf("backup %s of %s", b.Name, b.Made.Format(time.RFC3339Nano)), Revision: image.Rev, Shards: map[int]RestoredShard{}}
	for _, i := range selected {
		part.Shards[i] = RestoredShard{Index: b.Indexes[i]}
	}
	if part.Digest, err = digestOf(b); err != nil {
		return err
	}
	return node.Finish(part)
}

// prepareImage adapts the records of a backup to the restored store, and returns image.
func prepareImage(image *MetaImage) *MetaImage {
	image.Records = slices.DeleteFunc(image.Records, func(r model.Record) bool { return !recordtable.IsRestored(r.Key) })
	image.Records, image.Rev = retention.PrepareRestore(image.Records, image.Rev)
	return image
}

// restoredKey is the record that marks a store as restored. See FORMAT.md.
const restoredKey = "objects/restored"

var restoredTable = recordtable.JSON[int64](restoredKey)

// restoreMeta creates the metadata store from a prepared image, and the empty WAL directory that Check expects.
// point is the time of the restored data in Unix milliseconds, or 0 if it is unknown.
func restoreMeta(fsys vfs.FS, dir string, image *MetaImage, point int64) error {
	restored, err := restoredTable.Put(restoredKey, point)
	if err != nil {
		return err
	}
	image.Records = append(image.Records, model.Record{Key: restored.Key, Value: restored.Value, Rev: image.Rev})

	m, err := metastore.Open(fsys, dir)
	if err != nil {
		return err
	}
	return errors.Join(m.Install(image), m.Close(), fsys.MkdirAll(path.Join(dir, "wal")))
}
