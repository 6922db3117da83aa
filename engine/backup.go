package engine

import (
	"context"
	"errors"
	"fmt"
	"hash/crc32"
	"path"
	"regexp"
	"slices"
	"strings"

	"github.com/strandline-db/strandline/shard"
	"github.com/strandline-db/strandline/shard/model"
	"github.com/strandline-db/strandline/wal/vfs"
)

var (
	// ErrBackup means that a directory is not a valid backup.
	ErrBackup = errors.New("invalid backup")
	// ErrBackupRuns means that this engine is already making a backup, or that another backup is
	// being written to the same directory.
	ErrBackupRuns = errors.New("a backup is in progress; retry when it has finished")
	// ErrBackupExists means that a backup with this name already exists.
	ErrBackupExists = errors.New("a backup with this name already exists")
	// ErrBackupName means that a backup name is invalid.
	ErrBackupName = errors.New("a backup name must consist of 1 to 100 letters, digits, dots, dashes and underscores, start with a letter or digit, and not end in .tmp")
)

var backupNames = regexp.MustCompile(`^[A-Za-z0-9][A-Za-z0-9._-]{0,99}$`)

// BackupOptions configure one backup.
type BackupOptions struct {
	// Dir is the directory that contains the backups, each in its own subdirectory.
	Dir string
	// Store is the ID of the cluster on whose behalf the backup is made. It must be valid in a file
	// name. Default: the ID of the data directory.
	Store string
	// Sync blocks until this engine has applied every write that was acknowledged before the call.
	// If nil, the engine is assumed to be up to date.
	Sync func(context.Context) error
	// Holds returns an error if the local replica of a shard cannot be used for the backup. If nil,
	// all local replicas are used.
	Holds func(shard int) error
	// Elsewhere copies a shard that Holds rejected from another node. It calls copy with another
	// replica's Offer.Data and a function that reads its blocks, and tries the next replica until a
	// call succeeds. The offer must contain every write that was acknowledged before the call. If
	// nil, the backup fails when Holds rejects a shard.
	Elsewhere func(ctx context.Context, shard int, copy func(data []byte, fetch Fetch) error) error
	// SkipHead omits data that is only in memory and in the WAL.
	SkipHead bool
	// Skip reports whether to omit the record with the given key. If nil, all records are included.
	Skip func(key string) bool
}

// Backup writes a backup to the subdirectory name of o.Dir while the engine keeps running. The
// backup contains every write that was acknowledged before the call. Each shard is copied as of one
// log index, and all records as of one revision. Blocks in the object-store tier are downloaded.
//
// It fails with ErrBackupRuns, ErrBackupName, ErrBackupExists, model.ErrUnavailable, or an error
// from o.Sync or o.Holds, and then leaves no partial backup. After a crash, a directory with the
// suffix .tmp remains until the next backup removes it.
func (db *DB) Backup(ctx context.Context, name string, o *BackupOptions) (_ *Backup, err error) {
	if err := checkBackupName(name); err != nil {
		return nil, err
	}
	if !db.backingUp.TryLock() {
		return nil, ErrBackupRuns
	}
	defer db.backingUp.Unlock()
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	defer context.AfterFunc(db.life, func() { cancel(model.ErrClosed) })()
	if db.life.Err() != nil {
		return nil, model.ErrClosed
	}
	lock, err := db.lockBackups(o.Dir)
	if err != nil {
		return nil, err
	}
	defer func() { err = errors.Join(err, lock.Close()) }()
	final := path.Join(o.Dir, name)
	if err := db.removeUnfinished(o, final); err != nil {
		return nil, err
	}
	b := &backup{db: db, o: o, dir: final + db.unfinishedSuffix(o), info: Backup{Name: name, Store: db.BackupStore(o), Made: db.opts.Clock.Now().UTC(),
		Shards: len(db.shards()), HashVersion: hashVersion(db.pairLabel)}}
	defer func() {
		if err != nil {
			db.opts.Logger.Error("backup failed", "name", name, "err", err)
			err = errors.Join(err, vfs.RemoveAll(db.opts.FS, b.dir))
		}
	}()
	if err := b.make(ctx); err != nil {
		return nil, err
	}
	if err := errors.Join(db.opts.FS.Rename(b.dir, final), db.opts.FS.SyncDir(o.Dir)); err != nil {
		return nil, err
	}
	db.opts.Logger.Info("backup completed", "name", name, "files", len(b.info.Files), "bytes", b.info.Bytes(), "copied_bytes", b.copied)
	return &b.info, nil
}

// backup is one in the making.
type backup struct {
	db     *DB
	o      *BackupOptions
	dir    string
	info   Backup
	former string // folder of the newest backup that is there; "": none
	copied int64  // bytes not linked
}

func (b *backup) make(ctx context.Context) error {
	b.db.opts.Logger.Info("backup started", "name", b.info.Name)
	if b.o.Sync != nil {
		if err := b.o.Sync(ctx); err != nil {
			return err
		}
	}
	fsys := b.db.opts.FS
	shards := path.Join(b.dir, "shards")
	if err := fsys.MkdirAll(shards); err != nil {
		return err
	}
	b.findFormer()
	if err := b.addMeta(); err != nil {
		return err
	}
	for i := range b.db.shards() {
		if err := b.addShard(ctx, i); err != nil {
			return fmt.Errorf("failed to back up shard %d: %w", i, err)
		}
	}
	if err := b.addFormat(); err != nil {
		return err
	}
	if err := fsys.SyncDir(shards); err != nil {
		return err
	}
	manifest, err := encodeBackup(&b.info)
	if err != nil {
		return err
	}
	return vfs.WriteFile(fsys, path.Join(b.dir, backupName), manifest) // syncs the folder
}

// addFormat writes the folder's format, behind the shards: its level is then that of all they hold.
func (b *backup) addFormat() error {
	form, err := b.db.format(int(b.db.level.Load()))
	if err != nil {
		return err
	}
	return b.addFile(formatName, form)
}

// addMeta writes metadata and records as those of a single node.
func (b *backup) addMeta() error {
	image := b.db.meta.image()
	image.Applied = 0 // of a log that it is not restored with
	image.Records = slices.DeleteFunc(image.Records, func(r model.Record) bool {
		return strings.HasPrefix(r.Key, objectRecords) || b.o.Skip != nil && b.o.Skip(r.Key)
	})
	b.info.Revision = image.Rev
	raw, err := encodeValue(&image)
	if err != nil {
		return err
	}
	return b.addFile(imageName, raw)
}

func (b *backup) addFile(name string, content []byte) error {
	b.info.Files = append(b.info.Files, shard.CopiedFile{Path: name, Size: int64(len(content)), CRC: crc32.Checksum(content, castagnoli)})
	return vfs.WriteFile(b.db.opts.FS, path.Join(b.dir, name), content)
}

func (b *backup) addShard(ctx context.Context, i int) error {
	files, index, err := b.copyHere(ctx, i)
	var away *awayError
	if errors.As(err, &away) && b.o.Elsewhere != nil {
		files, index, err = b.copyElsewhere(ctx, i)
	}
	if err == nil {
		err = shard.Localize(ctx, b.db.opts.FS, b.db.bucket, path.Join(b.dir, shardPath(i)), files, b.formerFile, b.reserve())
	}
	if err != nil {
		return err
	}
	for _, f := range files {
		f.Path = strings.TrimPrefix(f.Path, path.Clean(b.dir)+"/")
		if !f.Linked {
			b.copied += f.Size
		}
		b.info.Files = append(b.info.Files, f)
	}
	b.info.Indexes = append(b.info.Indexes, index)
	b.db.opts.Logger.Info("shard backup completed", "name", b.info.Name, "shard", i, "of", len(b.db.shards()),
		"index", index, "files", len(files), "elsewhere", away != nil)
	return nil
}

// awayError is what Holds says.
type awayError struct{ error }

func (e *awayError) Unwrap() error { return e.error }

func (b *backup) holds(i int) error {
	if b.o.Holds == nil {
		return nil
	}
	if err := b.o.Holds(i); err != nil {
		return &awayError{err}
	}
	return nil
}

// copyHere copies the replica here.
func (b *backup) copyHere(ctx context.Context, i int) (_ []shard.CopiedFile, index uint64, err error) {
	if err := b.holds(i); err != nil {
		return nil, 0, err
	}
	s, least, noSpace := b.db.shards()[i], uint64(0), false
	if !b.o.SkipHead {
		least = s.Applied()
		err := ErrNoSpace
		if b.db.roomToFlush(s) {
			err = b.db.flushShard(ctx, i)
		}
		if noSpace = errors.Is(err, ErrNoSpace); err != nil && !noSpace {
			return nil, 0, err
		}
	}
	offer, err := s.Offer(ctx)
	if err != nil {
		return nil, 0, err
	}
	defer func() { err = errors.Join(err, offer.Release()) }()
	if err := b.holds(i); err != nil { // it may have gone meanwhile
		return nil, 0, err
	}
	if offer.Manifest.Applied < least && noSpace {
		return b.copyWithWAL(ctx, i, offer, least)
	}
	if offer.Manifest.Applied < least {
		return nil, 0, fmt.Errorf("%w: entry %d is durable, but entry %d is required; retry later", model.ErrUnavailable, offer.Manifest.Applied, least)
	}
	files, err := offer.CopyTo(ctx, path.Join(b.dir, shardPath(i)), b.formerFile, b.reserve())
	return files, offer.Manifest.Applied, err
}

// findFormer looks for the newest backup that is there: on another disk than the data's, what has
// not changed since is linked to it.
func (b *backup) findFormer() {
	names, err := b.db.opts.FS.List(b.o.Dir)
	if err != nil {
		return // there is none to be found
	}
	var newest *Backup
	for _, name := range names {
		if x, err := ReadBackup(b.db.opts.FS, path.Join(b.o.Dir, name)); err == nil && (x.Store == "" || b.db.OwnsBackup(x, b.o)) && (newest == nil || x.Made.After(newest.Made)) {
			newest, b.former = x, path.Join(b.o.Dir, name)
		}
	}
}

// formerFile returns the former backup's file for one of this; "" without a former one.
func (b *backup) formerFile(name string) string {
	if b.former == "" {
		return ""
	}
	return path.Join(b.former, strings.TrimPrefix(name, path.Clean(b.dir)+"/"))
}

// copyElsewhere copies another replica.
func (b *backup) copyElsewhere(ctx context.Context, i int) (files []shard.CopiedFile, index uint64, err error) {
	dir := path.Join(b.dir, shardPath(i))
	err = b.o.Elsewhere(ctx, i, func(data []byte, fetch Fetch) (err error) {
		if err := vfs.RemoveAll(b.db.opts.FS, dir); err != nil { // of a copy that failed
			return err
		}
		files, index, err = shard.CopyOffer(ctx, b.db.opts.FS, i, dir, data, fetch, b.reserve())
		return err
	})
	return files, index, err
}

// reserve is how much of the disk stays free.
func (b *backup) reserve() int64 { return max(0, b.db.opts.MinFreeBytes) }

func shardName(i int) string { return fmt.Sprintf("%03d", i) }

func shardPath(i int) string { return path.Join("shards", shardName(i)) }
