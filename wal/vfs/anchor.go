package vfs

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path"
)

// Anchor detects that an open file has been removed or replaced. Writes to such a file and its fsyncs still succeed, but
// the next process does not find their data. A nil *Anchor detects nothing.
type Anchor struct {
	name string
	file fs.FileInfo
	dir  *os.Root // the file's directory, even after it has been renamed
}

// NewAnchor returns an Anchor for a file, which must stay open so that its inode number is not reused. The result is
// nil for a file in memory, which no other process can remove.
func NewAnchor(fsys FS, name string) (*Anchor, error) {
	file, err := fsys.Stat(name)
	if err != nil || file.Sys() == nil {
		return nil, err
	}

	dir, err := os.OpenRoot(path.Dir(name))
	if err != nil {
		return nil, err
	}
	return &Anchor{name: name, file: file, dir: dir}, nil
}

// Check returns ErrRemoved if the file, its directory or that directory's parent has been removed or replaced. Other hard
// links to the file make no difference. It normally costs one stat call.
func (a *Anchor) Check() error {
	if a == nil || isSameFile(a.name, a.file) {
		return nil
	}

	found, err := os.Stat(a.name)
	if errors.Is(err, fs.ErrNotExist) && a.parentIsAbsent() {
		// A rename of the parent or of a directory above it has lost nothing, as long as no other directory takes its place.
		found, err = a.dir.Stat(path.Base(a.name))
	}

	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	if err != nil || !os.SameFile(found, a.file) {
		return fmt.Errorf("%s: %w", a.name, ErrRemoved)
	}
	return nil
}

// parentIsAbsent reports whether nothing exists at the path of the parent of the file's directory.
func (a *Anchor) parentIsAbsent() bool {
	_, err := os.Stat(path.Dir(path.Dir(a.name)))
	return errors.Is(err, fs.ErrNotExist)
}

// Close releases the directory.
func (a *Anchor) Close() error {
	if a == nil {
		return nil
	}
	return a.dir.Close()
}
