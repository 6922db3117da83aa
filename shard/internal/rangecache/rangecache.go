// Package rangecache caches byte ranges of immutable objects, each in one file of a directory.
//
// A file contains only the bytes of its range, and its name identifies them, so the cache needs no
// index and survives restarts. Files are not synced: the reader verifies every read, and a range that
// fails is removed. Ranges that cannot be written to disk are kept in a small amount of memory instead.
// No disk error is returned to the caller, and files with other names are never touched.
package rangecache

import (
	"cmp"
	"container/list"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"log/slog"
	"path"
	"slices"
	"sort"
	"sync"
	"sync/atomic"

	"github.com/strandline-db/strandline/wal/vfs"
)

const (
	nameFormat = "%016x-%x-%x-%x.range" // object, offset, length, sequence number
	diskBlock  = 4 << 10
)

// Options configure a Cache.
type Options struct {
	FS  vfs.FS
	Dir string // "" means that only memory is used
	// DiskBytes and MemoryBytes are the maximum sizes of the ranges in files and in memory.
	DiskBytes, MemoryBytes int64
	// Reserve is the number of bytes that the cache leaves free on its disk.
	Reserve int64
	Logger  *slog.Logger
}

// Cache evicts the least recently used ranges. It is safe for concurrent use.
type Cache struct {
	opts     Options
	loaded   chan struct{} // closed once the files of earlier runs are known
	diskFull atomic.Bool   // the last write failed
	errors   atomic.Int64
	mu       struct {
		sync.Mutex
		objects      map[uint64][]*entry // sorted and disjoint
		disk, memory level
		sequence     uint64
	}
}

// level is the entries on disk or in memory.
type level struct {
	used  list.List // most recently used first
	bytes int64     // including writes in progress
}

type entry struct {
	object    uint64
	off, size int64
	sequence  uint64
	data      []byte        // nil if the range is in a file
	element   *list.Element // nil once the entry is removed
}

func (e *entry) name() string { return fmt.Sprintf(nameFormat, e.object, e.off, e.size, e.sequence) }

// cost is the space that the entry uses.
func (e *entry) cost() int64 { return (e.size + diskBlock - 1) / diskBlock * diskBlock }

// parseName returns the entry that a file name describes, or nil if the cache did not create the name.
func parseName(name string) *entry {
	e := &entry{}
	_, err := fmt.Sscanf(name, nameFormat, &e.object, &e.off, &e.size, &e.sequence)
	if err != nil || e.name() != name || e.off < 0 || e.off > 1<<60 || e.size <= 0 || e.size > 1<<40 {
		return nil
	}
	return e
}

// Open returns a cache. It lists the directory in the background, so that it does not delay startup.
func Open(o Options) *Cache {
	c := &Cache{opts: o, loaded: make(chan struct{})}
	c.mu.objects = map[uint64][]*entry{}
	go c.load()
	return c
}

// Close waits for the listing that Open started.
func (c *Cache) Close() { <-c.loaded }

func (c *Cache) load() {
	defer close(c.loaded)
	if c.opts.Dir == "" {
		return
	}
	names, err := c.opts.FS.List(c.opts.Dir)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		c.report("failed to list the object cache", err)
	}
	var found, dropped []*entry
	for _, name := range names {
		if e := parseName(name); e != nil {
			found = append(found, e)
		}
	}
	slices.SortFunc(found, func(a, b *entry) int { return cmp.Compare(a.sequence, b.sequence) })
	c.mu.Lock()
	for _, e := range found {
		if c.mu.sequence = e.sequence; !c.insertLocked(e) {
			dropped = append(dropped, e)
		}
	}
	dropped = append(dropped, c.evictLocked(&c.mu.disk, c.opts.DiskBytes)...)
	c.mu.Unlock()
	c.removeFiles(dropped)
}

func (c *Cache) report(msg string, err error) {
	c.errors.Add(1)
	c.opts.Logger.Warn(msg, "dir", c.opts.Dir, "err", err)
}

func (c *Cache) levelLocked(e *entry) *level {
	if e.data != nil {
		return &c.mu.memory
	}
	return &c.mu.disk
}

// searchLocked returns the entries of an object, and the index of the first that ends after off.
func (c *Cache) searchLocked(object uint64, off int64) ([]*entry, int) {
	all := c.mu.objects[object]
	return all, sort.Search(len(all), func(i int) bool { return all[i].off+all[i].size > off })
}

func (c *Cache) findLocked(object uint64, off, size int64) *entry {
	if all, i := c.searchLocked(object, off); i < len(all) && all[i].off <= off && off+size <= all[i].off+all[i].size {
		return all[i]
	}
	return nil
}

// insertLocked adds an entry unless it overlaps another.
func (c *Cache) insertLocked(e *entry) bool {
	all, i := c.searchLocked(e.object, e.off)
	if i < len(all) && all[i].off < e.off+e.size {
		return false
	}
	c.mu.objects[e.object] = slices.Insert(all, i, e)
	l := c.levelLocked(e)
	e.element, l.bytes = l.used.PushFront(e), l.bytes+e.cost()
	return true
}

// removeLocked removes an entry, but not its file. It reports whether the entry was present.
func (c *Cache) removeLocked(e *entry) bool {
	if e.element == nil {
		return false
	}
	if all, i := c.searchLocked(e.object, e.off); len(all) == 1 {
		delete(c.mu.objects, e.object)
	} else {
		c.mu.objects[e.object] = slices.Delete(all, i, i+1)
	}
	l := c.levelLocked(e)
	l.used.Remove(e.element)
	e.element, l.bytes = nil, l.bytes-e.cost()
	return true
}

// evictLocked reduces a level to limit bytes, and returns the entries for removeFiles.
func (c *Cache) evictLocked(l *level, limit int64) (evicted []*entry) {
	for l.bytes > limit && l.used.Len() > 0 {
		e := l.used.Back().Value.(*entry)
		c.removeLocked(e)
		evicted = append(evicted, e)
	}
	return evicted
}

func (c *Cache) path(e *entry) string { return path.Join(c.opts.Dir, e.name()) }

func (c *Cache) removeFiles(entries []*entry) {
	for _, e := range entries {
		if e.data != nil {
			continue
		}
		if err := c.opts.FS.Remove(c.path(e)); err != nil && !errors.Is(err, fs.ErrNotExist) {
			c.report("failed to remove a file from the object cache", err)
		}
	}
}

// Has reports whether one cached range contains size bytes from off. It performs no I/O.
func (c *Cache) Has(object uint64, off, size int64) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.findLocked(object, off, size) != nil
}

// Get returns a copy of size bytes from off, or nil if they are not cached. If they cannot be read,
// or valid rejects them, it removes their range and returns nil.
func (c *Cache) Get(object uint64, off, size int64, valid func([]byte) bool) []byte {
	<-c.loaded
	c.mu.Lock()
	e := c.findLocked(object, off, size)
	if e != nil {
		c.levelLocked(e).used.MoveToFront(e.element)
	}
	c.mu.Unlock()
	if e == nil {
		return nil
	}
	b := make([]byte, size)
	err := c.read(e, b, off-e.off)
	if err == nil && valid(b) {
		return b
	}
	c.mu.Lock()
	present := c.removeLocked(e) // otherwise it was evicted during the read
	c.mu.Unlock()
	if present {
		c.report("discarded an unreadable file of the object cache; its data will be downloaded again",
			cmp.Or(err, fmt.Errorf("%s: checksum mismatch", e.name())))
		c.removeFiles([]*entry{e})
	}
	return nil
}

func (c *Cache) read(e *entry, b []byte, off int64) error {
	if e.data != nil {
		copy(b, e.data[off:])
		return nil
	}
	f, err := c.opts.FS.Open(c.path(e))
	if err != nil {
		return err
	}
	_, err = io.ReadFull(io.NewSectionReader(f, off, int64(len(b))), b)
	return errors.Join(err, f.Close())
}

// Put stores a copy of a range, unless it overlaps one that is cached.
func (c *Cache) Put(object uint64, off int64, data []byte) {
	<-c.loaded
	e := &entry{object: object, off: off, size: int64(len(data))}
	if c.putFile(e, data) {
		return
	}
	e.data = slices.Clone(data)
	c.mu.Lock()
	defer c.mu.Unlock()
	c.insertLocked(e)
	c.evictLocked(&c.mu.memory, c.opts.MemoryBytes)
}

// putFile returns false if the range cannot be stored on disk.
func (c *Cache) putFile(e *entry, data []byte) bool {
	if c.opts.Dir == "" || e.cost() > c.opts.DiskBytes {
		return false
	}
	c.mu.Lock()
	c.mu.sequence++
	e.sequence, c.mu.disk.bytes = c.mu.sequence, c.mu.disk.bytes+e.cost()
	evicted := c.evictLocked(&c.mu.disk, c.opts.DiskBytes)
	fits := c.mu.disk.bytes <= c.opts.DiskBytes
	c.mu.Unlock()
	c.removeFiles(evicted)

	written := fits && c.write(e, data)
	c.mu.Lock()
	c.mu.disk.bytes -= e.cost()
	inserted := written && c.insertLocked(e)
	c.mu.Unlock()
	if written && !inserted {
		c.removeFiles([]*entry{e})
	}
	return written
}

// write creates the file of an entry. It logs only the first of consecutive failures.
func (c *Cache) write(e *entry, data []byte) bool {
	err := c.opts.FS.MkdirAll(c.opts.Dir)
	if err == nil {
		err = c.makeSpace(e.cost())
	}
	var f vfs.File
	if err == nil {
		f, err = c.opts.FS.Create(c.path(e))
	}
	if err == nil {
		_, err = f.WriteAt(data, 0)
		if err = errors.Join(err, f.Close()); err != nil {
			c.removeFiles([]*entry{e})
		}
	}
	if failedBefore := c.diskFull.Swap(err != nil); err != nil && failedBefore {
		c.errors.Add(1)
	} else if err != nil {
		c.report("failed to write to the object cache; downloaded data is cached only in memory", err)
	}
	return err == nil
}

var errNoSpace = errors.New("the disk is nearly full")

// makeSpace evicts files until size bytes are free in addition to the reserve.
func (c *Cache) makeSpace(size int64) error {
	free, err := c.opts.FS.Free(c.opts.Dir)
	if err != nil || free >= uint64(c.opts.Reserve+size) {
		return err
	}
	c.mu.Lock()
	limit := c.mu.disk.bytes - (c.opts.Reserve + size - int64(free))
	evicted := c.evictLocked(&c.mu.disk, limit)
	enough := c.mu.disk.bytes <= limit
	c.mu.Unlock()
	if c.removeFiles(evicted); !enough {
		return errNoSpace
	}
	return nil
}

// Shrink evicts files until the reserve is free, or none is left.
func (c *Cache) Shrink() {
	if c.Stats().DiskBytes > 0 {
		_ = c.makeSpace(0) // there is nothing more that the cache can do
	}
}

// Evict removes all ranges of an object.
func (c *Cache) Evict(object uint64) {
	<-c.loaded
	c.mu.Lock()
	all := slices.Clone(c.mu.objects[object])
	for _, e := range slices.Backward(all) {
		c.removeLocked(e)
	}
	c.mu.Unlock()
	c.removeFiles(all)
}

// Capacity returns the number of bytes that the cache can currently be expected to hold.
func (c *Cache) Capacity() int64 {
	if c.opts.Dir == "" || c.opts.DiskBytes == 0 || c.diskFull.Load() {
		return c.opts.MemoryBytes
	}
	return c.opts.DiskBytes
}

// Stats describe a Cache.
type Stats struct {
	DiskBytes, MemoryBytes int64
	Errors                 int64 // failed disk operations and corrupt files
}

// Stats returns the current statistics.
func (c *Cache) Stats() Stats {
	c.mu.Lock()
	defer c.mu.Unlock()
	return Stats{DiskBytes: c.mu.disk.bytes, MemoryBytes: c.mu.memory.bytes, Errors: c.errors.Load()}
}
