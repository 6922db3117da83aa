package shard

import (
	"hash/maphash"
	"slices"
	"sync"

	"github.com/strandline-db/strandline/shard/model"
)

// minDeleteCacheEntries is the capacity of a deleteCache in addition to one entry per active series.
const minDeleteCacheEntries = 16 << 10

// deleteCache remembers which pending deletes match a series, so that queries do not evaluate every
// matcher for every series. Series that agree in the labels of the matchers share an entry. It is safe
// for concurrent use.
type deleteCache struct {
	all      deletes
	names    []string // of the labels in the matchers
	seed     maphash.Seed
	capacity int
	mu       struct {
		sync.RWMutex
		matching map[uint64]*deletes // by the hash of the label values; nil if no delete matches
		size     int                 // number of entries; one with many deletes counts as several
	}
}

// deleteCacheLocked returns the cache for the head's deletes. It returns nil if there are none, or if one
// is that of a split, which depends on all labels.
func (q *querier) deleteCacheLocked() *deleteCache {
	all, c := q.head.mu.deletes, q.deleteCache.Load()
	switch {
	case c != nil && slices.Equal(c.all, all):
		return c
	case len(all) == 0 || all.bySplit():
		if c != nil {
			q.deleteCache.Store(nil)
		}
		return nil
	}
	c = &deleteCache{all: all, seed: maphash.MakeSeed(), capacity: minDeleteCacheEntries + q.head.mu.byNo.live}
	for _, d := range all {
		for _, m := range slices.Concat(d.Series...) {
			c.names = append(c.names, m.Name)
		}
	}
	slices.Sort(c.names)
	c.names = slices.Compact(c.names)
	q.deleteCache.Store(c)
	return c
}

// of returns c.all.of(key).
func (c *deleteCache) of(key []byte) deletes {
	var hash uint64
	for _, name := range c.names {
		hash = combineHashes(hash, maphash.Bytes(c.seed, model.KeyValue(key, name)))
	}
	c.mu.RLock()
	matching, found := c.mu.matching[hash]
	c.mu.RUnlock()
	if !found {
		ds := c.all.of(key)
		if ds != nil {
			matching = new(ds)
		}
		c.mu.Lock()
		if c.mu.matching == nil || c.mu.size >= c.capacity {
			c.mu.matching, c.mu.size = map[uint64]*deletes{}, 0
		}
		c.mu.matching[hash], c.mu.size = matching, c.mu.size+1+cap(ds)/4
		c.mu.Unlock()
	}
	if matching == nil {
		return nil
	}
	return *matching
}

// deletesOf returns the selection's deletes that match a series.
func (sel *Selection) deletesOf(key []byte) deletes {
	if sel.deleteCache == nil {
		return sel.deletes.of(key)
	}
	ds := sel.deleteCache.of(key)
	if len(sel.deletes) < len(sel.deleteCache.all) {
		return ds.within(sel.lo, sel.hi)
	}
	return ds
}

// mayHide reports whether deletes or retention rules may hide samples of a series.
func (sel *Selection) mayHide(key []byte) bool {
	return sel.retention != nil || sel.deletes != nil && sel.deletesOf(key) != nil
}
