package engine

import (
	"context"
	"errors"
	"path"
	"regexp"
	"slices"
	"strings"

	"github.com/strandline-db/strandline/engine/internal/datadir"
	"github.com/strandline-db/strandline/engine/internal/metastore"
	"github.com/strandline-db/strandline/shard"
	"github.com/strandline-db/strandline/shard/header"
	"github.com/strandline-db/strandline/shard/model"
	"github.com/strandline-db/strandline/shard/model/budget"
	"github.com/strandline-db/strandline/shard/model/recordtable"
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

// BackupOptions configure one backup. A nil *BackupOptions or a zero field selects the default.
type BackupOptions struct {
	// Dir is the directory that contains the backups, each in its own subdirectory. Default:
	// Options.BackupDir. One of the two is required.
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
	Elsewhere func(ctx context.Context, shard int, copy func(data []byte, fetch shard.Fetch) error) error
	// SkipHead omits data that is only in memory and in the WAL.
	SkipHead bool
	// Skip reports whether to omit the record with the given key. The records that a restored store cannot use,
	// such as the cluster map, are always omitted.
	Skip func(key string) bool
	// Verify makes the backup fail unless it passes the checks of VerifyBackup. A block that an earlier
	// backup has verified is checked again only every 128 days.
	Verify bool
}

// Backup writes a backup to the subdirectory name of o.Dir while the engine keeps running. The
// backup contains every write that was acknowledged before the call. Each shard is copied as of one
// log index, and all records as of one revision. Blocks in the object-store tier are downloaded. A shard
// that is split after it was copied may be copied again.
//
// It fails with ErrBackupRuns, ErrBackupName, ErrBackupExists, model.ErrUnavailable, or an error
// from o.Sync or o.Holds, and then leaves no partial backup. After a crash, a directory with the
// suffix .tmp remains until the next backup removes it.
func (db *DB) Backup(ctx context.Context, name string, o *BackupOptions) (_ *Backup, err error) {
	ctx, end, err := db.begin(ctx)
	if err != nil {
		return nil, err
	}
	defer end(&err)
	if o, err = db.backupOptions(o); err != nil {
		return nil, err
	}
	if err := checkBackupName(name); err != nil {
		return nil, err
	}
	if !db.backingUp.TryLock() {
		return nil, ErrBackupRuns
	}
	defer db.backingUp.Unlock()
	final := path.Join(o.Dir, name)
	b := &backup{db: db, o: o, dir: final + unfinishedSuffix(db.BackupStore(o)), info: Backup{Name: name, Store: db.BackupStore(o), Made: db.opts.Clock.Now().UTC(),
		HashVersion: datadir.HashVersion(db.set.PairLabel)}}
	lock, err := b.lockDir()
	if err != nil {
		return nil, err
	}
	defer func() { err = errors.Join(err, lock.Close()) }()
	if err := b.removeUnfinished(final); err != nil {
		return nil, err
	}
	defer func() {
		if err != nil {
			db.opts.Logger.Error("backup failed", "name", name, "err", err)
			err = errors.Join(err, vfs.RemoveAll(db.opts.FS, b.dir))
		}
	}()
	if err := db.opts.Jobs.Run(ctx, budget.JobBackup, budget.NoShard, b.make); err != nil {
		return nil, err
	}
	if err := errors.Join(db.opts.FS.Rename(b.dir, final), db.opts.FS.SyncDir(o.Dir)); err != nil {
		return nil, err
	}
	db.opts.Logger.Info("backup completed", "name", name, "files", len(b.info.Files), "bytes", b.info.Bytes(), "copied_bytes", b.copied,
		"unread_bytes", b.info.UnreadBytes)
	return &b.info, nil
}

// backup is one in the making.
type backup struct {
	db   *DB
	o    *BackupOptions
	dir  string
	info Backup
	// throttled is the file system for reading blocks; see Options.BackupRate.
	throttled vfs.FS
	previous  string // directory of the newest existing backup, or ""
	// earlier holds the blocks of that backup and those copied so far, by SHA-256, with their full paths.
	earlier map[string]shard.CopiedFile
	copied  int64 // bytes not linked
	// synced holds the shards that had a local replica before the last call of o.Sync.
	synced map[int]bool
}

func (b *backup) make(ctx context.Context) error {
	b.db.opts.Logger.Info("backup started", "name", b.info.Name)
	if err := b.retry(ctx, func() error { return b.sync(ctx) }); err != nil {
		return err
	}
	fsys := b.db.opts.FS
	shards := path.Join(b.dir, "shards")
	if err := fsys.MkdirAll(shards); err != nil {
		return err
	}
	b.throttled = throttleReads(ctx, fsys, b.db.opts.BackupRate)
	b.loadPrevious()
	if err := b.addMeta(); err != nil {
		return err
	}
	if err := b.addShards(ctx); err != nil {
		return err
	}
	if err := b.addFormat(); err != nil {
		return err
	}
	if err := fsys.SyncDir(shards); err != nil {
		return err
	}
	b.recordVerification()
	manifest, err := encodeBackup(&b.info)
	if err != nil {
		return err
	}
	err = vfs.WriteFile(fsys, path.Join(b.dir, datadir.BackupName), manifest) // syncs the directory
	if err != nil || !b.o.Verify {
		return err
	}
	return b.verify(ctx)
}

// recordVerification notes which blocks will have been read if the backup succeeds.
func (b *backup) recordVerification() {
	for i := range b.info.Files {
		f := &b.info.Files[i]
		if f.SHA256 == "" {
			continue
		}
		f.Verified = f.Verified || b.o.Verify
		if f.Trusted || !f.Verified {
			b.info.UnreadBytes += f.Size
		}
	}
}

// addFormat must follow the shards, so that the feature level covers all they contain.
func (b *backup) addFormat() error {
	level := max(b.db.set.Level(), LevelFloor) // See copyWithWAL, which writes blocks without raising the level.
	return b.addFile(datadir.FormatName, datadir.Format{Layout: b.info.layout(), PairLabel: b.db.set.PairLabel, Level: level}.Encode())
}

// addMeta writes metadata and records as those of a single node.
func (b *backup) addMeta() error {
	image := b.db.meta.Image()
	image.Applied = 0 // of a log that it is not restored with
	image.Records = slices.DeleteFunc(image.Records, func(r model.Record) bool { return !b.includes(r.Key) })
	b.info.Revision = image.Rev
	raw, err := metastore.EncodeImage(&image)
	if err != nil {
		return err
	}
	return b.addFile(datadir.ImageName, raw)
}

// includes reports whether the record with a key is part of the backup.
func (b *backup) includes(key string) bool {
	if b.o.Skip != nil && b.o.Skip(key) {
		return false
	}
	// A standalone store has no cluster map, so any record in that table is an embedder's.
	isEmbedders := b.db.opts.Replicate == nil && recordtable.IsRestored(key)
	return recordtable.IsBackedUp(key) || isEmbedders
}

func (b *backup) addFile(name string, content []byte) error {
	b.info.Files = append(b.info.Files, shard.CopiedFile{Path: name, Size: int64(len(content)), CRC: header.Checksum(content)})
	return vfs.WriteFile(b.db.opts.FS, path.Join(b.dir, name), content)
}

// copier returns the copier for shard i.
func (b *backup) copier(i int) shard.Copier {
	return shard.Copier{FS: b.throttled, Reserve: b.reserve(), SkipTiered: true,
		Earlier: func(name, sha256 string) shard.CopiedFile { return b.findEarlier(i, name, sha256) }}
}

// verify checks the finished backup, except for its trusted blocks.
func (b *backup) verify(ctx context.Context) error {
	if _, err := ReadBackup(b.throttled, b.dir); err != nil {
		return err
	}
	var problems []error
	err := verifyBackupFiles(ctx, b.throttled, b.dir, &b.info, func(name string, err error) {
		problems = append(problems, err, b.scrubOriginal(ctx, name))
	})
	return errors.Join(append(problems, err)...)
}

// scrubOriginal scrubs the live block, if there is one, of a file that has failed verification. If both are
// corrupt, it is quarantined, so that no later backup links it.
func (b *backup) scrubOriginal(ctx context.Context, name string) error {
	for i, s := range b.db.shards() {
		if strings.HasPrefix(name, path.Join(b.dir, datadir.ShardPath(i))+"/") {
			return s.ScrubBlock(ctx, path.Base(name), nil)
		}
	}
	return nil
}

// reserve is how much of the disk stays free.
func (b *backup) reserve() int64 { return max(0, b.db.opts.MinFreeBytes) }
