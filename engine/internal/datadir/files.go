package datadir

import (
	"errors"
	"fmt"
	"io"
	"io/fs"
	"path"
	"slices"

	"github.com/strandline-db/strandline/wal/vfs"
)

// Names of files and directories.
const (
	FormatName    = "FORMAT"
	OwnerName     = "STRANDLINE.OWNER"
	LockName      = "LOCK"
	IdentityName  = "CLUSTER"   // the identity of a cluster node, which package cluster writes
	BackupName    = "BACKUP"    // the manifest of a backup
	ImageName     = "META"      // the metadata and records of a backup
	RestoringName = "RESTORING" // marks a data directory whose restore has not finished
	DownloadsName = "downloads" // holds the objects of a restore from an object store until it has finished
)

// ShardName returns the name of a shard's directory.
func ShardName(i int) string { return fmt.Sprintf("%03d", i) }

// ShardPath returns a shard's directory, relative to the data directory.
func ShardPath(i int) string { return path.Join("shards", ShardName(i)) }

// MetaPath returns the file of the metadata store. bbolt requires the operating system's file system.
func MetaPath(fsys vfs.FS, dir string) string {
	if OnDisk(fsys) {
		return path.Join(dir, "meta.db")
	}
	return path.Join(dir, "meta.json")
}

// OnDisk reports whether fsys is the operating system's file system, or an overlay of it.
func OnDisk(fsys vfs.FS) bool {
	if o, ok := fsys.(*vfs.Overlay); ok {
		fsys = o.Base()
	}
	_, ok := fsys.(vfs.OS)
	return ok
}

// Exists reports whether a file or directory exists.
func Exists(fsys vfs.FS, name string) bool {
	_, err := fsys.Stat(name)
	return err == nil
}

// ListDir is List for a directory that need not exist.
func ListDir(fsys vfs.FS, dir string) ([]string, error) {
	names, err := fsys.List(dir)
	if errors.Is(err, fs.ErrNotExist) {
		return nil, nil
	}
	return names, err
}

// CheckRestored fails with ErrHalfRestored if a restore into dir has not finished.
func CheckRestored(fsys vfs.FS, dir string) error {
	_, err := fsys.Stat(path.Join(dir, RestoringName))
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	if err == nil {
		err = ErrHalfRestored
	}
	return fmt.Errorf("data directory %s: %w", dir, err)
}

// LockVacant creates and locks the target directory of a restore.
func LockVacant(fsys vfs.FS, dir string) (io.Closer, error) {
	if err := CheckVacant(fsys, dir); err != nil {
		return nil, err
	}
	if err := vfs.MakeDir(fsys, dir); err != nil {
		return nil, err
	}
	lock, err := fsys.Lock(path.Join(dir, LockName))
	if err != nil {
		return nil, fmt.Errorf("data directory %s: %w", dir, err)
	}
	if err := CheckVacant(fsys, dir); err != nil { // again, because it could change until it was locked
		return nil, errors.Join(err, lock.Close())
	}
	return lock, nil
}

// BeginRestore marks dir as incomplete, and removes the result of an interrupted restore.
func BeginRestore(fsys vfs.FS, dir string) error {
	if err := vfs.WriteFile(fsys, path.Join(dir, RestoringName), nil); err != nil {
		return err
	}
	return RemoveRestored(fsys, dir)
}

// restoredNames returns the entries that a restore creates in the data directory.
func restoredNames(fsys vfs.FS) []string {
	meta := path.Base(MetaPath(fsys, "."))
	return []string{FormatName, FormatName + vfs.TempSuffix, ImageName, meta, meta + vfs.TempSuffix, "shards", "wal", IdentityName, IdentityName + vfs.TempSuffix}
}

// CheckVacant fails if dir contains anything other than the files of an interrupted restore. The
// lost+found directory of a new file system is allowed.
func CheckVacant(fsys vfs.FS, dir string) error {
	names, err := ListDir(fsys, dir)
	if err != nil {
		return err
	}
	allowed := []string{LockName, "lost+found", RestoringName, RestoringName + vfs.TempSuffix}
	if slices.Contains(names, RestoringName) {
		allowed = slices.Concat(allowed, restoredNames(fsys), []string{DownloadsName})
	}
	for _, name := range names {
		if !slices.Contains(allowed, name) {
			return fmt.Errorf("%w: %s contains %s; restore into an empty directory", ErrNotEmpty, dir, name)
		}
	}
	return nil
}

// RemoveRestored removes the files that a restore has copied.
func RemoveRestored(fsys vfs.FS, dir string) (err error) {
	for _, name := range restoredNames(fsys) {
		err = errors.Join(err, vfs.RemoveAll(fsys, path.Join(dir, name)))
	}
	return errors.Join(err, fsys.SyncDir(dir))
}

// EndRestore marks dir as complete.
func EndRestore(fsys vfs.FS, dir string) error {
	return errors.Join(fsys.Remove(path.Join(dir, RestoringName)), fsys.SyncDir(dir))
}

// CorruptSuffix ends the name under which a corrupt file is kept.
const CorruptSuffix = ".damaged"
