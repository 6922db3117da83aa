package cluster

import (
	"sync"

	"github.com/strandline-db/strandline/wal/vfs"
)

// unsyncedOS is the real file system without syncs, whose latency would make tests slow and cause elections.
// Tests that simulate a power failure use memDisks.
type unsyncedOS struct{ vfs.OS }

func (unsyncedOS) SyncDir(string) error { return nil }

func (u unsyncedOS) Create(name string) (vfs.File, error) { return unsynced(u.OS.Create(name)) }

func (u unsyncedOS) OpenReadWrite(name string) (vfs.File, error) {
	return unsynced(u.OS.OpenReadWrite(name))
}

type unsyncedFile struct{ vfs.File }

func (unsyncedFile) Sync() error { return nil }

func unsynced(f vfs.File, err error) (vfs.File, error) {
	if err != nil {
		return nil, err
	}
	return unsyncedFile{f}, nil
}

// memDisks gives each node a file system that can simulate a power failure.
type memDisks struct {
	mu struct {
		sync.Mutex
		by map[string]*vfs.MemFS
	}
}

func (d *memDisks) of(name string) vfs.FS {
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.mu.by == nil {
		d.mu.by = map[string]*vfs.MemFS{}
	}
	if d.mu.by[name] == nil {
		d.mu.by[name] = vfs.NewMem()
	}
	return d.mu.by[name]
}
