package cache

import (
	"container/list"
	"strings"
	"sync"
	"sync/atomic"
	"time"
	"unsafe"

	"github.com/strandline-db/strandline/wal/clock"
)

// Options configure a Cache.
type Options struct {
	Bytes      int64
	MaxSamples int // the limits of a query
	MaxSeries  int
	Clock      clock.Clock
}

// Cache holds the steps of range queries, of which it evicts the least recently used, and prepared queries.
type Cache struct {
	opts         Options
	hits, misses atomic.Int64 // steps
	whole        atomic.Int64 // queries of which all steps were cached
	mu           struct {
		sync.Mutex
		items    map[rangeKey]*list.Element // of *item
		lru      list.List                  // the most recently used first
		bytes    int64                      // of items
		limit    int64                      // at most opts.Bytes
		inFlight map[rangeKey]chan struct{} // closed when the query that evaluates steps has finished
		prepared preparedQueries            // its size also counts toward limit
	}
}

// rangeKey is what the result at a step depends on in addition to the samples.
type rangeKey struct {
	text         string // as written, because annotations refer to positions in it
	scope        string
	grid         grid
	lookback     int64 // milliseconds
	subqueryStep time.Duration
	ignoreStarts bool
	deltas       string // see declaredDeltas
	slot         int    // distinguishes disjoint time ranges, such as today's and yesterday's
}

// maxSlots is the maximum number of disjoint time ranges that are kept for one query.
const maxSlots = 4

// item is an entry in the LRU list.
type item struct {
	key     rangeKey
	entry   *entry
	encoded encoding // the latest of Hit.KeepEncoded
}

// itemBytes is the memory of an item without its strings and series.
const itemBytes = int64(unsafe.Sizeof(entry{}) + unsafe.Sizeof(item{}) + unsafe.Sizeof(list.Element{}) + 2*unsafe.Sizeof(rangeKey{}))

func (i *item) size() int64 {
	return itemBytes + i.entry.bytes + int64(len(i.key.text)+len(i.key.scope)+len(i.encoded.data))
}

// New returns a cache, or nil if its size is 0.
func New(opts Options) *Cache {
	if opts.Bytes <= 0 {
		return nil
	}
	c := &Cache{opts: opts}
	c.mu.limit = opts.Bytes
	c.mu.items = map[rangeKey]*list.Element{}
	c.mu.inFlight = map[rangeKey]chan struct{}{}
	return c
}

// Stats is query.CacheStats.
type Stats struct{ Hits, Misses, Whole, Bytes int64 }

// Stats returns the statistics.
func (c *Cache) Stats() Stats {
	if c == nil {
		return Stats{}
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	return Stats{Hits: c.hits.Load(), Misses: c.misses.Load(), Whole: c.whole.Load(), Bytes: c.mu.bytes + c.mu.prepared.bytes}
}

// Limit sets the size to at most Options.Bytes, and evicts the entries that exceed it.
func (c *Cache) Limit(bytes int64) {
	if c == nil {
		return
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	c.mu.limit = min(max(0, bytes), c.opts.Bytes)
	c.mu.prepared.shrink(c.mu.limit)
	c.growLocked(0)
}

// get returns the entry for a key, or nil.
func (c *Cache) get(key rangeKey) *entry {
	c.mu.Lock()
	defer c.mu.Unlock()
	element := c.mu.items[key]
	if element == nil {
		return nil
	}
	c.mu.lru.MoveToFront(element)
	return element.Value.(*item).entry
}

// slotFor returns the first slot of a query that is empty or adjoins the requested steps, or else the last one.
func (c *Cache) slotFor(key rangeKey, requested steps) int {
	c.mu.Lock()
	defer c.mu.Unlock()
	for key.slot = 0; key.slot < maxSlots-1; key.slot++ {
		element := c.mu.items[key]
		if element == nil {
			break
		}
		if e := element.Value.(*item).entry; requested.first <= e.last+key.grid.step && requested.last >= e.first-key.grid.step {
			break
		}
	}
	return key.slot
}

// put replaces the entry for a key.
func (c *Cache) put(key rangeKey, e *entry) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.dropLocked(c.mu.items[key])
	key.text = strings.Clone(key.text) // it may be part of a larger string
	i := &item{key: key, entry: e}
	if i.size() > c.mu.limit {
		return
	}
	c.mu.items[key] = c.mu.lru.PushFront(i)
	c.growLocked(i.size())
}

// growLocked adds to the size of the cache, and evicts the least recently used entries until it fits.
func (c *Cache) growLocked(bytes int64) {
	c.mu.bytes += bytes
	for c.mu.bytes > 0 && c.mu.bytes+c.mu.prepared.bytes > c.mu.limit {
		c.dropLocked(c.mu.lru.Back())
	}
}

// remove removes the entry for a key, if there is one.
func (c *Cache) remove(key rangeKey) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.dropLocked(c.mu.items[key])
}

func (c *Cache) dropLocked(element *list.Element) {
	if element == nil {
		return
	}
	i := c.mu.lru.Remove(element).(*item)
	delete(c.mu.items, i.key)
	c.mu.bytes -= i.size()
}

// claim registers the caller as the query that evaluates steps for a key, until it calls release. If there already is one, claim
// instead returns a channel that is closed when that query has finished.
func (c *Cache) claim(key rangeKey) (release func(), inFlight <-chan struct{}) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if other := c.mu.inFlight[key]; other != nil {
		return nil, other
	}
	done := make(chan struct{})
	c.mu.inFlight[key] = done
	return func() {
		c.mu.Lock()
		defer c.mu.Unlock()
		delete(c.mu.inFlight, key)
		close(done)
	}, nil
}
