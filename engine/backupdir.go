package engine

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"path"
	"strings"

	"github.com/strandline-db/strandline/engine/internal/datadir"
	"github.com/strandline-db/strandline/wal/vfs"
)

// backupsLock is the file in a backup directory that is locked while a backup is made. The nodes of
// a cluster may share the directory, and must not remove each other's unfinished backups.
const backupsLock = ".LOCK" // not a valid backup name

// lockDir creates the backup directory and locks it.
func (b *backup) lockDir() (io.Closer, error) {
	db, dir := b.db, b.o.Dir
	if err := db.claim.VerifyBackupDir(dir); err != nil {
		return nil, err
	}
	if err := vfs.MakeDir(db.opts.FS, dir); err != nil {
		return nil, err
	}
	lock, err := db.opts.FS.Lock(path.Join(dir, backupsLock))
	if errors.Is(err, vfs.ErrLocked) {
		return nil, fmt.Errorf("%w: another node is writing to the same directory", ErrBackupRuns)
	}
	if datadir.LocksUnsupported(err) {
		db.opts.Logger.Warn("failed to lock the backup directory; make sure that no other node makes a backup in it at the same time", "dir", dir, "err", err)
		return io.NopCloser(nil), nil
	}
	return lock, err
}

// backupOptions returns a copy of o, which may be nil, with its directory set.
func (db *DB) backupOptions(o *BackupOptions) (*BackupOptions, error) {
	var opts BackupOptions
	if o != nil {
		opts = *o
	}
	opts.Dir = cmp.Or(opts.Dir, db.opts.BackupDir)
	if opts.Dir == "" {
		return nil, errors.New("no backup directory is specified; set BackupOptions.Dir or Options.BackupDir")
	}
	return &opts, nil
}

// BackupStore returns the Backup.Store of a backup that is made with these options.
//
// Server only.
func (db *DB) BackupStore(o *BackupOptions) string {
	if o != nil && o.Store != "" {
		return o.Store
	}
	return db.claim.StoreID()
}

// unfinishedSuffix ends the name of a backup that is being written or removed. It contains the
// store's ID, so that ownership is established together with the directory.
func unfinishedSuffix(store string) string { return "." + store + vfs.TempSuffix }

// OwnsBackup reports whether b was made by this store or by the cluster that o.Store identifies.
//
// Server only.
func (db *DB) OwnsBackup(b *Backup, o *BackupOptions) bool {
	return b.Store == db.BackupStore(o) || b.Store == db.claim.StoreID()
}

// RemoveBackup deletes the backup called name in o.Dir. It fails with ErrWrongDirectory unless
// OwnsBackup reports true for it. If name is a symbolic link, only the link is removed. After a
// crash, the next backup removes the remaining files.
func (db *DB) RemoveBackup(name string, o *BackupOptions) (err error) {
	ctx := context.Background()
	if err := db.enter(ctx); err != nil {
		return err
	}
	defer db.leave(ctx, &err)
	if o, err = db.backupOptions(o); err != nil {
		return err
	}
	if err := checkBackupName(name); err != nil {
		return err
	}
	fsys, dir := db.opts.FS, path.Join(o.Dir, name)
	b, err := ReadBackup(fsys, dir)
	if err != nil {
		return err
	}
	if !db.OwnsBackup(b, o) || !datadir.IsBackup(fsys, dir) {
		return fmt.Errorf("%w: %s was not made by this store, or is used as a data directory", ErrWrongDirectory, dir)
	}
	unfinished := dir + unfinishedSuffix(db.BackupStore(o))
	if err := fsys.Rename(dir, unfinished); err != nil {
		return err
	}
	if err := fsys.SyncDir(o.Dir); err != nil {
		return err
	}
	return vfs.RemoveAll(fsys, unfinished)
}

// removeUnfinished removes this store's unfinished backups. It fails if the name final is taken.
func (b *backup) removeUnfinished(final string) error {
	db, o, fsys := b.db, b.o, b.db.opts.FS
	if _, err := fsys.Stat(final); err == nil {
		return fmt.Errorf("%w: %s", ErrBackupExists, path.Base(final))
	} else if !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	names, err := fsys.List(o.Dir)
	if err != nil {
		return err
	}
	for _, name := range names {
		if !strings.HasSuffix(name, unfinishedSuffix(db.BackupStore(o))) {
			continue
		}
		db.opts.Logger.Info("removing an unfinished backup", "name", name)
		if err := vfs.RemoveAll(fsys, path.Join(o.Dir, name)); err != nil {
			return err
		}
	}
	return nil
}

func checkBackupName(name string) error {
	if !backupNames.MatchString(name) || strings.HasSuffix(name, vfs.TempSuffix) {
		return fmt.Errorf("%w: %q", ErrBackupName, name)
	}
	return nil
}
