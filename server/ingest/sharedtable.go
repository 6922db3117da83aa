package ingest

import (
	"maps"
	"sync"
	"sync/atomic"
	"time"

	"golang.org/x/time/rate"

	"github.com/strandline-db/strandline/server/internal/interleaving"
	"github.com/strandline-db/strandline/shard/model"
)

const (
	// Together, these limits keep a sharedTable below 16 MiB.
	maxSuspects     = 100_000
	maxSharedSeries = 100_000
	// inspectionsPerSecond limits the reads that a backfill or many restarts can cause.
	inspectionsPerSecond = 500
	inspectionBurst      = 5000
	// sharedSeriesLife is how long a series counts as shared after its last rejected sample. Behind a load balancer, a node
	// receives only some of the samples.
	sharedSeriesLife = 15 * time.Minute
)

// sharedSeries is a series that several senders write to.
type sharedSeries struct {
	interleaving.Sharing
	since   int64 // the timestamp of the newest sample when that was detected
	expires int64 // in Unix milliseconds; set by sharedTable.add
}

// sharedTable has the series that are or may be shared, by the hash of their canonical keys, and the targets of
// shared series, by the hash of targetKey. It is safe for concurrent use.
type sharedTable struct {
	inspections *rate.Limiter
	sharedCount atomic.Int64 // len(mu.shared)
	mu          struct {
		sync.Mutex
		suspects map[uint64]uint32 // the number of irregular writes
		shared   map[uint64]sharedSeries
		sweptAt  time.Time
	}
}

func newSharedTable() *sharedTable {
	t := &sharedTable{inspections: rate.NewLimiter(inspectionsPerSecond, inspectionBurst)}
	t.mu.suspects = map[uint64]uint32{}
	t.mu.shared = map[uint64]sharedSeries{}
	return t
}

func (t *sharedTable) isEmpty() bool { return t.sharedCount.Load() == 0 }

// countIrregular counts an irregular write of each series, and returns those that are due for an inspection.
func (t *sharedTable) countIrregular(keys [][]byte, now time.Time) (due map[string][]byte) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.sweepLocked(now)

	for _, key := range keys {
		hash := model.HashKey(key)
		count, known := t.mu.suspects[hash]
		if !known && len(t.mu.suspects) >= maxSuspects {
			continue
		}

		count++
		if isInspectionDue(count) {
			if !t.inspections.AllowN(now, 1) { // It stays due.
				continue
			}
			if due == nil {
				due = map[string][]byte{}
			}
			due[string(key)] = key
		}
		t.mu.suspects[hash] = count
	}
	return due
}

// isInspectionDue reports whether to inspect a series after a number of irregular writes. A restart causes one, and a
// gauge that is named like a counter causes them forever.
func isInspectionDue(count uint32) bool {
	return count >= 4 && count <= 16 && count%2 == 0 || count%32 == 0
}

// add records that a series is shared. If that is already known, it only postpones the expiry.
func (t *sharedTable) add(key []byte, s sharedSeries, now time.Time) {
	t.mu.Lock()
	defer t.mu.Unlock()

	hash := model.HashKey(key)
	if known, isKnown := t.mu.shared[hash]; isKnown && known.expires > now.UnixMilli() {
		s.since = known.since
	} else if !isKnown && len(t.mu.shared) >= maxSharedSeries {
		return
	}

	s.expires = now.Add(sharedSeriesLife).UnixMilli()
	t.mu.shared[hash] = s
	t.sharedCount.Store(int64(len(t.mu.shared)))
	delete(t.mu.suspects, hash)
}

// remove forgets that a series is shared.
func (t *sharedTable) remove(key []byte) {
	t.mu.Lock()
	defer t.mu.Unlock()
	delete(t.mu.shared, model.HashKey(key))
	t.sharedCount.Store(int64(len(t.mu.shared)))
}

// get returns the entry of a series if it is shared.
func (t *sharedTable) get(key []byte, now time.Time) (_ sharedSeries, isShared bool) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.sweepLocked(now)

	s, found := t.mu.shared[model.HashKey(key)]
	return s, found && s.expires > now.UnixMilli()
}

// sweepLocked removes the expired series, and the suspects if they leave no space for new ones.
func (t *sharedTable) sweepLocked(now time.Time) {
	if now.Sub(t.mu.sweptAt).Abs() < sharedSeriesLife {
		return
	}
	t.mu.sweptAt = now

	maps.DeleteFunc(t.mu.shared, func(_ uint64, s sharedSeries) bool { return s.expires <= now.UnixMilli() })
	t.sharedCount.Store(int64(len(t.mu.shared)))
	if len(t.mu.suspects) >= maxSuspects {
		t.mu.suspects = map[uint64]uint32{}
	}
}
