package block

import (
	"container/list"
	"sync/atomic"
)

// class determines how a cache entry competes for memory. In general, the oldest entry that has not been used
// again is evicted, whatever its class.
type class uint8

const (
	// indexClass is for series pages, postings, rollups and derived values.
	indexClass class = iota
	// tableClass is for the parts of a TOC. It has a reserve, because each miss reads a whole TOC.
	tableClass
	// chunkClass is for chunk pages and timestamp pages. It has a reserve, because a page would otherwise be read once per chunk.
	// It uses at most half of the cache, so that a scan of many blocks does not flush the indexes.
	chunkClass
	// sequentialClass is for the index and timestamp pages of reads with a OnePass context. It uses at most sequentialCacheBytes, so
	// that a job that passes all series does not flush the pages of queries.
	sequentialClass
	classes
)

const (
	// A reserve is 1/reserveShare of the initial size of the cache, and at least minReserve bytes.
	reserveShare = 8
	minReserve   = 512 << 10
	// sequentialCacheBytes is enough for a few pages of every block of a shard.
	sequentialCacheBytes = 4 << 20
	// entryBytes is the approximate memory of an entry without its value.
	entryBytes = 160
)

func (c class) hasReserve() bool { return c == tableClass || c == chunkClass }

type cacheEntry struct {
	key     cacheKey
	value   any
	bytes   int64
	element *list.Element // nil if the entry is not in the cache
	queued  uint64        // the cache's clock when the entry joined its queue
	used    atomic.Bool   // since then. It gets a second chance, which is cheaper than moving it on each hit.
	class   class
}

func newEntry(class class, key cacheKey, value any, size int) *cacheEntry {
	return &cacheEntry{class: class, key: key, value: value, bytes: int64(size) + entryBytes}
}

func (e *cacheEntry) touch() {
	if !e.used.Load() {
		e.used.Store(true)
	}
}

// releaser is a value that its file can still reach after the cache has evicted or rejected it.
type releaser interface {
	// release frees the value's memory. It may be called with the cache locked.
	release(*Cache)
}

func (e *cacheEntry) release(c *Cache) {
	if v, ok := e.value.(releaser); ok {
		v.release(c)
	}
}

// queue has the entries of a class in the order of eviction.
type queue struct {
	list.List // of *cacheEntry
	bytes     int64
}

func (q *queue) oldest() *cacheEntry { return q.Front().Value.(*cacheEntry) }

// put adds an entry, and reports whether it did. It rejects an index entry that would evict more than a quarter of the
// cache, and an entry that a concurrent read has already added.
func (c *Cache) put(e *cacheEntry) bool {
	if c == nil {
		e.release(c)
		return false
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	if !e.class.hasReserve() && e.bytes > c.mu.limit/4 || c.findLocked(e.key) != nil {
		e.release(c)
		return false
	}
	c.chargeLocked(e.class, e.bytes)
	c.evictLocked()
	c.linkLocked(e)
	return true
}

// putSpare adds entries that have not been requested, in order, up to half of a reserve. Unless they are used, they are
// the first of their class to be evicted. The spare entries of many blocks therefore only replace each other.
func (c *Cache) putSpare(entries []*cacheEntry) {
	c.mu.Lock()
	defer c.mu.Unlock()
	var added []*cacheEntry
	left := c.reserve / 2
	for _, e := range entries {
		left -= e.bytes
		if left >= 0 && c.findLocked(e.key) == nil {
			c.chargeLocked(e.class, e.bytes)
			added = append(added, e)
		}
	}
	c.evictLocked()
	for _, e := range added {
		c.linkLocked(e)
		c.demoteLocked(e)
	}
}

// demote makes an entry the next to be evicted, unless it is used before then or is no longer in the cache.
func (c *Cache) demote(e *cacheEntry) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if e.element != nil {
		c.demoteLocked(e)
	}
}

func (c *Cache) demoteLocked(e *cacheEntry) {
	c.mu.queues[e.class].MoveToFront(e.element)
	e.queued = 0
	e.used.Store(false)
}

// remove evicts an entry if it is still in the cache.
func (c *Cache) remove(e *cacheEntry) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if e.element != nil {
		c.removeLocked(e)
	}
}

// removeKey evicts the entry of a key, if there is one.
func (c *Cache) removeKey(key cacheKey) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if e := c.findLocked(key); e != nil {
		c.removeLocked(e)
	}
}

// removeOwner evicts all entries of an owner.
func (c *Cache) removeOwner(owner uint64) {
	c.mu.Lock()
	defer c.mu.Unlock()
	for _, e := range c.mu.entries[owner] {
		c.removeLocked(e)
	}
}

func (c *Cache) findLocked(key cacheKey) *cacheEntry { return c.mu.entries[key.owner][key.off] }

func (c *Cache) chargeLocked(class class, bytes int64) {
	c.mu.Bytes += bytes
	c.mu.queues[class].bytes += bytes
}

// linkLocked adds an entry that has been charged.
func (c *Cache) linkLocked(e *cacheEntry) {
	owned := c.mu.entries[e.key.owner]
	if owned == nil {
		owned = map[int64]*cacheEntry{}
		c.mu.entries[e.key.owner] = owned
	}
	owned[e.key.off] = e
	e.element = c.mu.queues[e.class].PushBack(e)
	c.mu.clock++
	e.queued = c.mu.clock
}

func (c *Cache) removeLocked(e *cacheEntry) {
	owned := c.mu.entries[e.key.owner]
	delete(owned, e.key.off)
	if len(owned) == 0 {
		delete(c.mu.entries, e.key.owner)
	}
	c.mu.queues[e.class].Remove(e.element)
	e.element = nil
	c.chargeLocked(e.class, -e.bytes)
	e.release(c)
}

func (c *Cache) evictLocked() {
	start := c.mu.clock
	for e := c.victimLocked(); e != nil; e = c.victimLocked() {
		// Chunk pages are touched without the lock, so an entry gets only one chance per call.
		if !e.used.Load() || e.queued > start {
			c.removeLocked(e)
			continue
		}
		e.used.Store(false)
		c.mu.queues[e.class].MoveToBack(e.element)
		c.mu.clock++
		e.queued = c.mu.clock
	}
}

// victimLocked returns the next candidate for eviction, or nil if the cache is within its limits.
func (c *Cache) victimLocked() (victim *cacheEntry) {
	if q := &c.mu.queues[chunkClass]; q.Len() > 0 && q.bytes > max(c.mu.limit/2, c.reserve) {
		return q.oldest()
	}
	if q := &c.mu.queues[sequentialClass]; q.Len() > 0 && q.bytes > sequentialCacheBytes {
		return q.oldest()
	}
	if c.mu.Bytes <= c.mu.limit {
		return nil
	}
	for class := range classes {
		q := &c.mu.queues[class]
		if q.Len() == 0 || class.hasReserve() && q.bytes <= c.reserve {
			continue
		}
		if victim == nil || q.oldest().queued < victim.queued {
			victim = q.oldest()
		}
	}
	return victim
}
