package block

import "sync/atomic"

// A Cache also holds values that its users derive from blocks. Their keys are hashes that the users choose.

const (
	filterWords = 1 << 14
	// typicalDerivedBytes converts the size of the cache to a number of derived values.
	typicalDerivedBytes = 1 << 10
)

// Derived returns the value that PutDerived has stored for a key, or nil.
func (c *Cache) Derived(key uint64) any { return c.peek(cacheKey{derivedOwner, int64(key)}) }

// PutDerived stores an immutable value with a size in bytes, and replaces the previous value of the key.
func (c *Cache) PutDerived(key uint64, value any, size int) {
	c.store(newEntry(indexClass, cacheKey{derivedOwner, int64(key)}, value, size))
}

// store adds an entry, or updates the one with its key.
func (c *Cache) store(e *cacheEntry) {
	if c != nil && !c.replace(e) {
		c.put(e)
	}
}

// replace updates the entry with the key of e, and reports whether there is one.
func (c *Cache) replace(e *cacheEntry) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	old := c.findLocked(e.key)
	if old == nil {
		return false
	}
	if e.bytes > c.mu.limit/4 { // see put
		c.removeLocked(old)
		return true
	}

	c.chargeLocked(old.class, e.bytes-old.bytes)
	old.value = e.value
	old.bytes = e.bytes
	c.evictLocked()
	return true
}

// keyFilter is a Bloom filter with two bits per key, both in one word.
type keyFilter struct {
	words [filterWords]atomic.Uint64
	keys  atomic.Int64
}

// Repeated records a key, and reports whether it was probably recorded before. It forgets all keys once there
// are more than the cache has room for. If values are derived only for repeated keys, neither a query that
// runs once nor one that is too large for the cache evicts anything.
func (c *Cache) Repeated(key uint64) bool {
	if c == nil {
		return false
	}
	c.mu.Lock()
	limit := c.mu.limit
	c.mu.Unlock()
	filter, _ := c.peek(cacheKey{owner: filterOwner}).(*keyFilter)
	if filter == nil {
		const size = 8*filterWords + entryBytes
		if limit/4 < size { // see put
			return false
		}
		filter = &keyFilter{}
		c.put(&cacheEntry{key: cacheKey{owner: filterOwner}, value: filter, bytes: size})
	}
	bits := uint64(1)<<(key>>58) | 1<<(key>>52&63)
	if filter.words[key%filterWords].Or(bits)&bits == bits {
		return true
	}
	if filter.keys.Add(1) > min(limit/typicalDerivedBytes, 8*filterWords) {
		filter.keys.Store(0)
		for i := range filter.words {
			filter.words[i].Store(0)
		}
	}
	return false
}
