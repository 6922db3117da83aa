package vfs

import (
	"errors"
	"io"
	"io/fs"
	"path"
	"slices"
	"sync"
)

// Overlay is a file system that shows another one and never changes it: what is written here
// lies in memory, and ends with the Overlay. A file that is opened for writing is copied whole.
// Folders can't be renamed. It is safe for concurrent use.
type Overlay struct {
	base FS
	mem  *MemFS
	mu   struct {
		sync.Mutex
		names map[string]string // of base's files by the name that they have here; "": there is none
	}
}

var _ FS = (*Overlay)(nil)

// NewOverlay returns an Overlay that shows base.
func NewOverlay(base FS) *Overlay {
	o := &Overlay{base: base, mem: NewMem()}
	o.mu.names = map[string]string{}
	return o
}

// Base returns the file system below.
func (o *Overlay) Base() FS { return o.base }

// here tells whether a file lies in memory; if not, below is its name in base.
func (o *Overlay) here(name string) (here bool, below string) {
	if fi, err := o.mem.Stat(name); err == nil && !fi.IsDir() {
		return true, ""
	}
	o.mu.Lock()
	defer o.mu.Unlock()
	if below, ok := o.mu.names[name]; ok {
		return false, below
	}
	return false, name
}

func (o *Overlay) set(name, below string) {
	o.mu.Lock()
	defer o.mu.Unlock()
	o.mu.names[name] = below
}

// Create implements FS.
func (o *Overlay) Create(name string) (File, error) {
	if err := o.mem.MkdirAll(path.Dir(name)); err != nil {
		return nil, err
	}
	return o.mem.Create(name)
}

// Open implements FS.
func (o *Overlay) Open(name string) (File, error) {
	here, below := o.here(name)
	switch {
	case here:
		return o.mem.Open(name)
	case below == "":
		return nil, notExist("open", name)
	}
	return o.base.Open(below)
}

// OpenReadWrite implements FS.
func (o *Overlay) OpenReadWrite(name string) (File, error) {
	if here, _ := o.here(name); here {
		return o.mem.OpenReadWrite(name)
	}
	b, err := ReadFile(o, name)
	if err != nil {
		return nil, err
	}
	f, err := o.Create(name)
	if err != nil {
		return nil, err
	}
	_, err = f.WriteAt(b, 0)
	return f, err
}

// Remove implements FS.
func (o *Overlay) Remove(name string) error {
	if _, err := o.Stat(name); err != nil {
		return err
	}
	if here, _ := o.here(name); here {
		if err := o.mem.Remove(name); err != nil {
			return err
		}
	}
	o.set(name, "")
	return nil
}

// Rename implements FS, for files.
func (o *Overlay) Rename(oldname, newname string) error {
	here, below := o.here(oldname)
	if here {
		if err := o.mem.MkdirAll(path.Dir(newname)); err != nil {
			return err
		}
		if err := o.mem.Rename(oldname, newname); err != nil {
			return err
		}
		o.set(oldname, "")
		return nil
	}
	if _, err := o.Stat(oldname); err != nil {
		return err
	}
	if there, _ := o.here(newname); there {
		if err := o.mem.Remove(newname); err != nil {
			return err
		}
	}
	o.set(newname, below)
	o.set(oldname, "")
	return nil
}

// Link implements FS, for the files of base. Opening either name for writing separates the two.
func (o *Overlay) Link(oldname, newname string) error {
	here, below := o.here(oldname)
	if _, err := o.Stat(oldname); err != nil {
		return err
	}
	if _, err := o.Stat(newname); err == nil {
		return &fs.PathError{Op: "link", Path: newname, Err: fs.ErrExist}
	}
	if here {
		return errors.ErrUnsupported
	}
	o.set(newname, below)
	return nil
}

// MkdirAll implements FS.
func (o *Overlay) MkdirAll(dir string) error { return o.mem.MkdirAll(dir) }

// List implements FS.
func (o *Overlay) List(dir string) ([]string, error) {
	names, err := o.base.List(dir)
	written, merr := o.mem.List(dir)
	if err != nil && merr != nil {
		return nil, err
	}
	o.mu.Lock()
	for name := range o.mu.names {
		if path.Dir(name) == path.Clean(dir) {
			names = append(names, path.Base(name))
		}
	}
	o.mu.Unlock()
	names = append(names, written...)
	slices.Sort(names)
	return slices.DeleteFunc(slices.Compact(names), func(name string) bool {
		_, err := o.Stat(path.Join(dir, name))
		return errors.Is(err, fs.ErrNotExist)
	}), nil
}

// Stat implements FS.
func (o *Overlay) Stat(name string) (fs.FileInfo, error) {
	here, below := o.here(name)
	switch {
	case here:
		return o.mem.Stat(name)
	case below == "":
		return nil, notExist("stat", name)
	}
	fi, err := o.base.Stat(below)
	if errors.Is(err, fs.ErrNotExist) {
		return o.mem.Stat(name) // a folder made here
	}
	return fi, err
}

// SyncDir implements FS.
func (o *Overlay) SyncDir(string) error { return nil }

// Lock implements FS. It keeps out none but openers of the Overlay.
func (o *Overlay) Lock(name string) (io.Closer, error) {
	if err := o.mem.MkdirAll(path.Dir(name)); err != nil {
		return nil, err
	}
	return o.mem.Lock(name)
}

// Free implements FS.
func (o *Overlay) Free(dir string) (uint64, error) { return o.mem.Free(dir) }
