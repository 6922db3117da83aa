package query

import (
	"context"
	"fmt"
	"strings"
	"time"

	"github.com/strandline-db/strandline/query/partial"
	"github.com/strandline-db/strandline/shard/model/scope"
)

// olderNodeMemory is how long an engine avoids numbered requests after a node has rejected one.
const olderNodeMemory = time.Minute

// sendsNumbered reports whether the other nodes are assumed to support partial.Request.Numbered. Such nodes also
// stream large selections.
func (e *Engine) sendsNumbered() bool {
	rejected := e.numberedRejected.Load()
	return rejected == nil || e.opts.Clock.Now().Sub(*rejected).Abs() > olderNodeMemory
}

// rejectsRequest reports whether err means that a node does not know the version of a request. Only its text crosses the network.
func rejectsRequest(err error) bool {
	return err != nil && strings.Contains(err.Error(), partial.ErrMalformed.Error()+": unsupported version")
}

// fragmentKey returns the key for the label work of a fragment. It includes everything that determines the labels that a
// series contributes to the response. The grouping is quoted, because a label name can contain a comma.
func fragmentKey(req *partial.Request, role preparedRole) preparedKey {
	return preparedKey{text: fmt.Sprintf("%q %q %q %s", req.Metric, req.ReplicaLabel, req.Grouping, req), scope: req.Scope, role: role}
}

// preparedFragment returns the entry with which this node evaluates a fragment, or nil unless the fragment is repeated. The
// caller must release it. Each querying node has its own entry, because it requests its own set of shards.
func (e *Engine) preparedFragment(req *partial.Request) *preparedEntry {
	if e.cache == nil || req.Session == 0 {
		return nil
	}
	key := fragmentKey(req, evaluatesFragment)
	key.session = req.Session
	entry := e.cache.acquirePrepared(key, e.opts.Clock.Now())
	if entry != nil {
		entry.MaxBytes /= 3
		entry.sent.MaxBytes = entry.MaxBytes
		entry.joinKeys.maxBytes = entry.MaxBytes
	}
	return entry
}

// receivedLabels returns the labels of the earlier responses to a request, and reports them in the request. The
// caller must call release once it has parsed the responses.
func (s *scattered) receivedLabels(req *partial.Request) (_ *partial.ReceivedLabels, release func()) {
	req.Session = 0
	req.Known = nil
	var entry *preparedEntry
	if s.e.cache != nil && !s.noCache && req.Numbered && !req.Measure {
		entry = s.e.cache.acquirePrepared(fragmentKey(req, mergesFragment), s.e.opts.Clock.Now())
	}
	if entry == nil {
		return &partial.ReceivedLabels{}, func() {}
	}
	req.Session = s.e.session
	req.Known = entry.received.Known()
	return &entry.received, func() {
		if entry.received.Bytes() > entry.MaxBytes {
			entry.received = partial.ReceivedLabels{}
		}
		s.e.cache.releasePrepared(entry)
	}
}

// historyLifetime is how long a fragmentHistory is used.
const historyLifetime = 10 * time.Minute

// fragmentHistory is what the querying node has learned about a repeated fragment. It affects only the cost of a query.
type fragmentHistory struct {
	since time.Time
	sizes joinSizes // zero if they have not been measured
	unfit bool      // see gatherUnlessUnfit
}

// history returns the history of a fragment over time ranges of one length. The caller may update it, and must then
// call release.
func (s *scattered) history(ctx context.Context, req *partial.Request) (_ *fragmentHistory, release func()) {
	if s.e.cache == nil || s.noCache {
		return &fragmentHistory{}, func() {}
	}
	key := preparedKey{text: fmt.Sprint(req.End.Sub(req.Start), req.Step, req), scope: scope.Of(ctx).String(), role: plansFragment}
	now := s.e.opts.Clock.Now()
	entry := s.e.cache.acquirePrepared(key, now)
	if entry == nil {
		return &fragmentHistory{}, func() {}
	}
	if now.Sub(entry.history.since).Abs() > historyLifetime {
		entry.history = fragmentHistory{since: now}
	}
	return &entry.history, func() { s.e.cache.releasePrepared(entry) }
}

// joinKeyCache has the results of fragmentJoins.key, by the fingerprint of the labels. The zero value keeps none.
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
