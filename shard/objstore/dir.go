package objstore

import (
	"cmp"
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/strandline-db/strandline/wal/vfs"
)

// uploadSuffix marks a file that Dir is still writing.
const uploadSuffix = ".strandline-upload"

// lostAndFound is a directory at the root of many file systems. It has no objects, and only root can read it.
const lostAndFound = "lost+found"

// Dir is a Store in a directory, such as a network mount, with one file per object.
//
// A volume that is not mounted must not be mistaken for an empty store. All methods therefore fail
// while the directory is missing, or is not the one that the first call found. Mounting a volume again
// can change its device number, so a directory that contains a recently used object is accepted too.
type Dir struct {
	fs   vfs.FS
	root string

	mu struct {
		sync.Mutex
		root   fs.FileInfo // nil until the directory is found
		recent [16]string  // keys of recently used objects, newest first
	}
}

var (
	_ Store         = (*Dir)(nil)
	_ UploadAborter = (*Dir)(nil)
)

// NewDir returns the store in the directory root.
func NewDir(fsys vfs.FS, root string) *Dir { return &Dir{fs: fsys, root: path.Clean(root)} }

// check returns an error if the request is canceled or the root directory is missing or replaced.
// Methods call it before and after their work, because the volume can be unmounted in between.
func (d *Dir) check(ctx context.Context) error {
	if ctx.Err() != nil {
		return context.Cause(ctx)
	}
	info, err := d.fs.Stat(d.root)
	if err != nil {
		return fmt.Errorf("object store directory: %w", err)
	}
	d.mu.Lock()
	known, recent := d.mu.root, d.mu.recent
	d.mu.Unlock()
	// SameFile is always false for a file system that is not the operating system's.
	if known != nil && os.SameFile(known, known) && !os.SameFile(known, info) && !slices.ContainsFunc(recent[:], d.exists) {
		return fmt.Errorf("object store directory %s was unmounted or replaced; mount it again, or restart to use the new directory", d.root)
	}
	d.mu.Lock()
	defer d.mu.Unlock()
	d.mu.root = info
	return nil
}

func (d *Dir) exists(key string) bool {
	info, err := d.fs.Stat(path.Join(d.root, key))
	return err == nil && !info.IsDir()
}

// confirm is like check, and records that the directory contains an object.
func (d *Dir) confirm(ctx context.Context, key string) error {
	if err := d.check(ctx); err != nil {
		return err
	}
	d.mu.Lock()
	defer d.mu.Unlock()
	if !slices.Contains(d.mu.recent[:], key) {
		copy(d.mu.recent[1:], d.mu.recent[:])
		d.mu.recent[0] = key
	}
	return nil
}

// locate returns the file name of an object.
func (d *Dir) locate(ctx context.Context, key string) (string, error) {
	return path.Join(d.root, key), errors.Join(CheckKey(key), d.check(ctx))
}

// Put implements Store.
func (d *Dir) Put(ctx context.Context, key string, r io.ReaderAt, size int64) error {
	name, err := d.locate(ctx, key)
	if err != nil {
		return err
	}
	if err := vfs.MakeDir(d.fs, path.Dir(name)); err != nil {
		return classify(key, err)
	}
	temp := name + "." + rand.Text() + uploadSuffix
	f, err := d.fs.Create(temp)
	if err != nil {
		return classify(key, err)
	}
	if _, err = io.CopyN(io.NewOffsetWriter(f, 0), contextReader{ctx, io.NewSectionReader(r, 0, size)}, size); err == nil {
		err = f.Sync()
	}
	if err = errors.Join(err, f.Close()); err == nil {
		err = d.fs.Rename(temp, name)
	}
	if err != nil {
		return errors.Join(fmt.Errorf("write %s: %w", key, err), d.fs.Remove(temp))
	}
	if err := d.fs.SyncDir(path.Dir(name)); err != nil {
		return err
	}
	return d.confirm(ctx, key)
}

// Get implements Store.
func (d *Dir) Get(ctx context.Context, key string, off, length int64) (io.ReadCloser, error) {
	info, err := d.Stat(ctx, key)
	if err != nil {
		return nil, err
	}
	if length == ToEnd {
		length = info.Size - off
	}
	if off < 0 || length < 0 || length > info.Size-off {
		return nil, fmt.Errorf("read %s: %d bytes at offset %d are outside the object's %d bytes", key, length, off, info.Size)
	}
	f, err := d.fs.Open(path.Join(d.root, key))
	if err != nil {
		return nil, cmp.Or(d.check(ctx), classify(key, err))
	}
	return Exactly(struct {
		io.Reader
		io.Closer
	}{contextReader{ctx, io.NewSectionReader(f, off, length)}, f}, length), nil
}

// Stat implements Store.
func (d *Dir) Stat(ctx context.Context, key string) (Info, error) {
	name, err := d.locate(ctx, key)
	if err != nil {
		return Info{}, err
	}
	info, err := d.fs.Stat(name)
	if err == nil && info.IsDir() {
		err = fs.ErrNotExist
	}
	if err != nil {
		return Info{}, cmp.Or(d.check(ctx), classify(key, err))
	}
	return Info{Key: key, Size: info.Size(), Modified: info.ModTime()}, d.confirm(ctx, key)
}

// List implements Store.
func (d *Dir) List(ctx context.Context, prefix string, fn func(Info) error) error {
	return d.walk(ctx, "", prefix, func(info Info) error {
		if strings.HasSuffix(info.Key, uploadSuffix) {
			return nil
		}
		return fn(info)
	})
}

// AbortUploads implements UploadAborter.
func (d *Dir) AbortUploads(ctx context.Context, prefix string, before time.Time) error {
	return d.walk(ctx, "", prefix, func(info Info) error {
		if strings.HasSuffix(info.Key, uploadSuffix) && info.Modified.Before(before) {
			return d.Delete(ctx, info.Key)
		}
		return nil
	})
}

// walk calls fn for each file below dir whose key starts with prefix.
func (d *Dir) walk(ctx context.Context, dir, prefix string, fn func(Info) error) error {
	if err := d.check(ctx); err != nil {
		return err
	}
	names, err := d.fs.List(path.Join(d.root, dir))
	if err != nil {
		return err
	}
	var last string
	for _, name := range names {
		key := path.Join(dir, name)
		matches := strings.HasPrefix(key, prefix)
		if name == lostAndFound || !matches && !strings.HasPrefix(prefix, key+"/") {
			continue
		}
		switch info, err := d.fs.Stat(path.Join(d.root, key)); {
		case errors.Is(err, fs.ErrNotExist): // deleted concurrently
		case err != nil:
			return err
		case info.IsDir():
			if err := d.walk(ctx, key, prefix, fn); err != nil {
				return err
			}
		case matches:
			if err := fn(Info{Key: key, Size: info.Size(), Modified: info.ModTime()}); err != nil {
				return err
			}
			last = key
		}
	}
	if last == "" {
		return d.check(ctx)
	}
	return d.confirm(ctx, last)
}

// Delete implements Store.
func (d *Dir) Delete(ctx context.Context, key string) error {
	name, err := d.locate(ctx, key)
	if err != nil {
		return err
	}
	if err := d.fs.Remove(name); err != nil && !errors.Is(err, fs.ErrNotExist) {
		return classify(key, err)
	}
	return d.check(ctx)
}

// classify converts a file system error to the corresponding error of a Store.
func classify(key string, err error) error {
	switch {
	case errors.Is(err, fs.ErrNotExist):
		return fmt.Errorf("%s: %w", key, ErrNotFound)
	case errors.Is(err, fs.ErrPermission):
		return fmt.Errorf("%w: %w", ErrDenied, err)
	}
	return err
}

// contextReader fails once its context is canceled.
type contextReader struct {
	ctx context.Context
	r   io.Reader
}

func (r contextReader) Read(b []byte) (int, error) {
	if r.ctx.Err() != nil {
		return 0, context.Cause(r.ctx)
	}
	return r.r.Read(b)
}
