package storage

import (
	"container/list"
	"errors"
	"io/fs"
	"sync"

	"github.com/strandline-db/strandline/shard/model"
	"github.com/strandline-db/strandline/wal/vfs"
)

// Pool limits the file descriptors of any number of readers. At the limit, it closes the least
// recently used file, which is reopened by its next read. A descriptor is held for one system call
// at a time, so waiting for one cannot deadlock. It is safe for concurrent use.
type Pool struct {
	limit int
	mu    struct {
		sync.Mutex
		changed sync.Cond // a descriptor was opened, released or closed
		open    int
		idle    list.List // open files without users, most recently used first
	}
}

// NewPool returns a pool that keeps at most limit files open.
func NewPool(limit int) *Pool {
	p := &Pool{limit: max(1, limit)}
	p.mu.changed.L = &p.mu
	return p
}

// pooledFile is an immutable file whose descriptor belongs to a Pool.
type pooledFile struct {
	pool *Pool
	fsys vfs.FS
	path string

	// Guarded by pool.mu.
	f       vfs.File      // nil while there is no descriptor
	idle    *list.Element // non-nil while f is open and has no users
	users   int
	opening bool
	closed  bool
}

// open opens a file. A nil pool has no limit.
func (p *Pool) open(fsys vfs.FS, path string) (file, error) {
	if p == nil {
		return fsys.Open(path)
	}
	f := &pooledFile{pool: p, fsys: fsys, path: path}
	if _, err := f.acquire(); err != nil {
		return nil, err
	}
	f.release()
	return f, nil
}

// acquire returns the descriptor, which stays open until release.
func (f *pooledFile) acquire() (vfs.File, error) {
	p := f.pool
	p.mu.Lock()
	defer p.mu.Unlock()
	for !f.closed && f.f == nil && (f.opening || p.mu.open >= p.limit && p.mu.idle.Len() == 0) {
		p.mu.changed.Wait()
	}
	if f.closed {
		return nil, &fs.PathError{Op: "read", Path: f.path, Err: fs.ErrClosed}
	}
	if f.f == nil {
		if err := f.openLocked(); err != nil {
			return nil, err
		}
	}
	f.leaveIdleLocked()
	f.users++
	return f.f, nil
}

// openLocked opens the file, replacing an idle one if the pool is full. It unlocks the pool for the I/O.
func (f *pooledFile) openLocked() error {
	p := f.pool
	var evicted vfs.File
	if p.mu.open < p.limit {
		p.mu.open++
	} else {
		oldest := p.mu.idle.Back().Value.(*pooledFile)
		oldest.leaveIdleLocked()
		evicted, oldest.f = oldest.f, nil
	}
	f.opening = true
	p.mu.Unlock()
	if evicted != nil {
		_ = evicted.Close() // read-only, so no data can be lost
	}
	opened, err := f.fsys.Open(f.path)
	p.mu.Lock()
	f.opening = false
	p.mu.changed.Broadcast()
	if err != nil {
		p.mu.open--
		return err
	}
	f.f = opened
	return nil
}

func (f *pooledFile) leaveIdleLocked() {
	if f.idle != nil {
		f.pool.mu.idle.Remove(f.idle)
		f.idle = nil
	}
}

func (f *pooledFile) release() {
	p := f.pool
	p.mu.Lock()
	defer p.mu.Unlock()
	if f.users--; f.users == 0 {
		f.idle = p.mu.idle.PushFront(f)
		p.mu.changed.Broadcast()
	}
}

// use calls fn with the descriptor. A block that has disappeared since it was opened is corrupt,
// like one that is missing at startup.
func (f *pooledFile) use(fn func(vfs.File) error) error {
	file, err := f.acquire()
	if errors.Is(err, fs.ErrNotExist) {
		return &model.CorruptionError{Path: f.path, Err: err}
	}
	if err != nil {
		return err
	}
	defer f.release()
	return fn(file)
}

// ReadAt implements file.
func (f *pooledFile) ReadAt(b []byte, off int64) (n int, err error) {
	err = f.use(func(file vfs.File) (err error) {
		n, err = file.ReadAt(b, off)
		return err
	})
	return n, err
}

// Size implements file.
func (f *pooledFile) Size() (size int64, err error) {
	err = f.use(func(file vfs.File) (err error) {
		size, err = file.Size()
		return err
	})
	return size, err
}

// Close implements file. It waits for reads in progress.
func (f *pooledFile) Close() error {
	p := f.pool
	p.mu.Lock()
	f.closed = true
	for f.users > 0 || f.opening {
		p.mu.changed.Wait()
	}
	file := f.f
	f.f = nil
	f.leaveIdleLocked()
	p.mu.Unlock()
	if file == nil {
		return nil
	}
	err := file.Close()
	p.mu.Lock()
	defer p.mu.Unlock()
	p.mu.open--
	p.mu.changed.Broadcast()
	return err
}
