package fragment

import (
	"fmt"

	"github.com/strandline-db/strandline/query/internal/cache"
	"github.com/strandline-db/strandline/query/internal/exec"
	"github.com/strandline-db/strandline/query/internal/partial"
)

// Key returns the key for the label work of a fragment. It includes everything that determines the labels that a
// series contributes to the response. The grouping is quoted, because a label name can contain a comma.
func Key(req *partial.Request, role cache.Role) cache.Key {
	return cache.Key{Text: fmt.Sprintf("%q %q %q %s", req.Metric, req.ReplicaLabel, req.Grouping, req), Scope: req.Scope, Role: role}
}

// labelWork is what a node keeps for a repeated fragment. The zero value keeps nothing after one evaluation.
type labelWork struct {
	prepared exec.Prepared
	sent     partial.SentLabels
	joinKeys joinKeyCache
}

// Bytes implements cache.Work.
func (w *labelWork) Bytes() int64 { return w.prepared.Bytes() + w.sent.Bytes() + w.joinKeys.bytes() }

// acquireWork returns the lease for a fragment, which has no work unless the fragment is repeated. Each querying node has its own
// entry, because it requests its own set of shards.
func acquireWork(c *cache.Cache, req *partial.Request) cache.Lease[labelWork] {
	if req.Session == 0 {
		return cache.Lease[labelWork]{}
	}
	key := Key(req, cache.EvaluatesFragment)
	key.Session = req.Session
	lease := cache.Acquire[labelWork](c, key)
	if w := lease.Work; w != nil {
		w.prepared.MaxBytes = lease.MaxBytes / 3
		w.sent.MaxBytes = lease.MaxBytes / 3
		w.joinKeys.maxBytes = lease.MaxBytes / 3
	}
	return lease
}

// joinKeyCache has the results of joinState.key, by the fingerprint of the labels. The zero value keeps none.
type joinKeyCache struct {
	maxBytes int64
	keys     map[uint64]uint64
	uses     int // in the current evaluation
}

func (c *joinKeyCache) bytes() int64 {
	const entryBytes = 36
	return entryBytes * int64(len(c.keys))
}

func (c *joinKeyCache) get(fingerprint uint64) (key uint64, found bool) {
	c.uses++
	key, found = c.keys[fingerprint]
	return key, found
}

func (c *joinKeyCache) put(fingerprint, key uint64) {
	if c.bytes() >= c.maxBytes {
		return
	}
	if c.keys == nil {
		c.keys = map[uint64]uint64{}
	}
	c.keys[fingerprint] = key
}

// prune is called after an evaluation. It empties the cache if less than about 80% of it was used.
func (c *joinKeyCache) prune() {
	if len(c.keys) > c.uses+c.uses/4 {
		c.keys = nil
	}
	c.uses = 0
}
