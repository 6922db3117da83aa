package query

import (
	"hash/maphash"
	"strings"
	"time"

	"github.com/strandline-db/strandline/query/exec"
	"github.com/strandline-db/strandline/query/partial"
)

const (
	// allPreparedShare and preparedShare are the inverse of the share of the cache that all prepared queries may
	// use, and that one may use.
	allPreparedShare = 2
	preparedShare    = 4
	// preparedEntryBytes is the memory of an entry without its key and its label work.
	preparedEntryBytes = 384
	// preparedIdleTime is the time after which a prepared query that is not evaluated is dropped.
	preparedIdleTime = 15 * time.Minute
	// recentQueries is the minimum number of other queries after which a repetition is still recognized.
	recentQueries = 16 << 10
)

// preparedQueries is the part of the cache that has the label work of repeated queries. A new query does not
// displace others. Rules are evaluated in a cycle, so each would be evicted just before its next evaluation.
type preparedQueries struct {
	entries map[preparedKey]*preparedEntry
	bytes   int64
	recent  recentKeys // of the queries without an entry
	swept   time.Time
}

type preparedKey struct {
	text    string
	scope   string // see scope.Scope.String
	role    preparedRole
	session uint64 // see partial.Request.Session; only for evaluatesFragment
}

// preparedRole is what a node does with the expression of an entry.
type preparedRole uint8

const (
	evaluatesQuery preparedRole = iota
	evaluatesFragment
	mergesFragment
	plansFragment
)

type preparedEntry struct {
	exec.Prepared
	key   preparedKey
	bytes int64 // that it counts for
	used  time.Time
	inUse bool

	sent     partial.SentLabels     // for evaluatesFragment
	joinKeys joinKeyCache           // for evaluatesFragment
	received partial.ReceivedLabels // for mergesFragment
	history  fragmentHistory        // for plansFragment
}

// workBytes returns the memory of the label work.
func (e *preparedEntry) workBytes() int64 {
	return e.Bytes() + e.sent.Bytes() + e.joinKeys.bytes() + e.received.Bytes()
}

// acquirePrepared returns the entry of a query for one evaluation, after which the caller must call
// releasePrepared. It returns nil for a query that has not been seen recently, so that one which runs only once
// leaves nothing behind. It also does so if there is no room, or if the entry is in use.
func (c *cache) acquirePrepared(key preparedKey, now time.Time) *preparedEntry {
	c.mu.Lock()
	defer c.mu.Unlock()
	p := &c.mu.prepared
	p.dropIdle(now)
	room := c.mu.limit/allPreparedShare - p.bytes
	entry := p.entries[key]
	if entry == nil {
		size := preparedEntryBytes + int64(len(key.text)+len(key.scope))
		repeated := key.role == evaluatesFragment || p.recent.add(key) // the querying node has checked that
		if !repeated || room < 2*size {
			return nil
		}
		key.text = strings.Clone(key.text) // it may be part of a larger string
		entry = &preparedEntry{key: key, bytes: size}
		p.add(entry)
		room -= size
		c.growLocked(0)
	}
	if entry.inUse {
		return nil
	}
	entry.inUse = true
	entry.used = now
	entry.MaxBytes = min(c.mu.limit/preparedShare, entry.workBytes()+room)
	return entry
}

// isPrepared reports whether a query has an entry.
func (c *cache) isPrepared(key preparedKey) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.mu.prepared.entries[key] != nil
}

// releasePrepared updates the size of an entry. It drops the entry if concurrent evaluations have taken its room.
func (c *cache) releasePrepared(entry *preparedEntry) {
	c.mu.Lock()
	defer c.mu.Unlock()
	p := &c.mu.prepared
	if p.entries[entry.key] != entry { // it was evicted meanwhile
		return
	}
	p.drop(entry)
	entry.inUse = false
	entry.bytes = preparedEntryBytes + int64(len(entry.key.text)+len(entry.key.scope)) + entry.workBytes()
	if p.bytes+entry.bytes <= c.mu.limit/allPreparedShare {
		p.add(entry)
		c.growLocked(0)
	}
}

func (p *preparedQueries) add(entry *preparedEntry) {
	if p.entries == nil {
		p.entries = map[preparedKey]*preparedEntry{}
	}
	p.entries[entry.key] = entry
	p.bytes += entry.bytes
}

func (p *preparedQueries) drop(entry *preparedEntry) {
	delete(p.entries, entry.key)
	p.bytes -= entry.bytes
}

// dropIdle drops the entries that are no longer used. It looks for them about once a minute.
func (p *preparedQueries) dropIdle(now time.Time) {
	if now.Sub(p.swept).Abs() < time.Minute {
		return
	}
	p.swept = now
	for _, entry := range p.entries {
		if now.Sub(entry.used).Abs() > preparedIdleTime {
			p.drop(entry)
		}
	}
}

// shrink drops arbitrary entries until the others fit in their share of a cache.
func (p *preparedQueries) shrink(cacheBytes int64) {
	for _, entry := range p.entries {
		if p.bytes <= cacheBytes/allPreparedShare {
			return
		}
		p.drop(entry)
	}
}

// recentKeys remembers the hashes of at least recentQueries keys. The zero value is empty.
type recentKeys struct {
	seed              maphash.Seed
	current, previous map[uint64]bool
}

// add reports whether the key has been added before.
func (r *recentKeys) add(key preparedKey) (known bool) {
	if r.current == nil {
		r.seed = maphash.MakeSeed()
	}
	if r.current == nil || len(r.current) == recentQueries {
		r.previous = r.current
		r.current = map[uint64]bool{}
	}
	hash := maphash.Comparable(r.seed, key)
	known = r.current[hash] || r.previous[hash]
	r.current[hash] = true
	return known
}
