package storage

import (
	"context"
	"errors"
	"io"

	"github.com/strandline-db/strandline/shard/model"
	"github.com/strandline-db/strandline/wal/vfs"
)

// Local is a Storage on a file system. Names are paths. A read or write fails with the cause of its
// context if that is already done, but a system call is never interrupted.
type Local struct {
	FS   vfs.FS
	Pool *Pool // limits the number of open files; nil means no limit
}

// Create implements Storage. Until it is finished, the file has the suffix vfs.TempSuffix.
func (l Local) Create(ctx context.Context, name string) (Writable, error) {
	f, err := l.FS.Create(name + vfs.TempSuffix)
	if err != nil {
		return nil, err
	}
	return &localWriter{ctx: ctx, fsys: l.FS, name: name, f: f}, nil
}

// CreateScratch implements Storage. The file has the suffix ".scratch.tmp", and is unlinked immediately.
func (l Local) CreateScratch(name string) (Scratch, error) {
	name += ".scratch" + vfs.TempSuffix
	f, err := l.FS.Create(name)
	if err != nil {
		return nil, err
	}
	if err := l.FS.Remove(name); err != nil {
		return nil, errors.Join(err, f.Close())
	}
	return f, nil
}

// Sync implements Storage.
func (l Local) Sync(_ context.Context, dir string) error { return l.FS.SyncDir(dir) }

// Remove implements Storage.
func (l Local) Remove(_ context.Context, name string) error { return l.FS.Remove(name) }

// Open implements Storage.
func (l Local) Open(_ context.Context, name string) (Readable, error) {
	f, err := l.Pool.open(l.FS, name)
	if err != nil {
		return nil, err
	}
	size, err := f.Size()
	if err != nil {
		return nil, errors.Join(err, f.Close())
	}
	return &localReader{f, size}, nil
}

// Cause returns why a context is done, unless that could be mistaken for corruption of the current
// file. A query is canceled when any of its shards finds a corrupt block.
func Cause(ctx context.Context) error {
	if err := context.Cause(ctx); !model.IsDamage(err) {
		return err
	}
	return ctx.Err()
}

// file is the part of vfs.File that a localReader uses.
type file interface {
	io.ReaderAt
	io.Closer
	Size() (int64, error)
}

type localReader struct {
	f    file
	size int64
}

func (r *localReader) ReadAt(ctx context.Context, b []byte, off int64) (int, error) {
	if ctx.Err() != nil {
		return 0, Cause(ctx)
	}
	return r.f.ReadAt(b, off)
}

func (r *localReader) Size() int64  { return r.size }
func (r *localReader) Close() error { return r.f.Close() }

type localWriter struct {
	ctx  context.Context
	fsys vfs.FS
	name string
	f    vfs.File // nil once it is closed
	off  int64
	done bool // finished or aborted
}

func (w *localWriter) Write(b []byte) (int, error) {
	if w.ctx.Err() != nil {
		return 0, Cause(w.ctx)
	}
	n, err := w.f.WriteAt(b, w.off)
	w.off += int64(n)
	return n, err
}

func (w *localWriter) Finish() error {
	if err := w.f.Sync(); err != nil {
		return err
	}
	if err := w.close(); err != nil {
		return err
	}
	err := w.fsys.Rename(w.name+vfs.TempSuffix, w.name)
	w.done = err == nil
	return err
}

func (w *localWriter) Abort() error {
	if w.done {
		return nil
	}
	w.done = true
	return errors.Join(w.close(), w.fsys.Remove(w.name+vfs.TempSuffix))
}

func (w *localWriter) close() (err error) {
	if w.f != nil {
		err, w.f = w.f.Close(), nil
	}
	return err
}
