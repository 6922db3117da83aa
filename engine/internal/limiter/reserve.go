package limiter

import (
	"maps"
	"strings"
	"sync"
	"time"

	"github.com/strandline-db/strandline/shard/model"
)

// Rules and the server's own metrics must be stored when a limit rejects other new series, because that is when they
// are needed. A margin above each limit would not guarantee this: concurrent writes overshoot the limits, and an
// operator can lower them. So each node counts the series that it has admitted beyond the limits.

const (
	// Each pool has 1/reservePoolDivisor of SeriesBytes, and at least minReservePoolBytes, as measured by SeriesCost.
	reservePoolDivisor  = 64
	minReservePoolBytes = 4 << 20
	// reserveExpiryEvery is the minimum interval between searches for inactive series.
	reserveExpiryEvery = time.Minute
)

// Reserves admits a bounded number of series beyond the limits. The exported fields must be set before its first use.
// It is safe for concurrent use.
type Reserves struct {
	SeriesBytes func() int64  // see engine.Options
	UsedBytes   func() int64  // Usage.Bytes
	Expiry      time.Duration // without a write, after which a series has been evicted

	mu struct {
		sync.Mutex
		series  map[uint64]reservedSeries // by the hash of the key
		owners  map[model.Reserve]int64   // bytes
		groups  map[model.Reserve]int64   // bytes, by groupOf
		pools   map[model.Reserve]int64   // bytes, by poolOf
		expired time.Time                 // of the last search for inactive series
	}
}

// reservedSeries is an active series that a reserve has admitted.
type reservedSeries struct {
	reserve model.Reserve
	bytes   int64
	written time.Time
}

func poolOf(r model.Reserve) model.Reserve {
	r.Owner = ""
	return r
}

// groupOf returns the reserve of all tenants of a team.
func groupOf(r model.Reserve) model.Reserve {
	r.Owner, _, _ = strings.Cut(r.Owner, "\x00")
	return r
}

// Touch records a write of the series, so that those in a reserve keep counting against it.
func (r *Reserves) Touch(series []model.BatchSeries, now time.Time) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if len(r.mu.series) == 0 {
		return
	}
	for i := range series {
		hash := model.HashKey(series[i].Key)
		if s, ok := r.mu.series[hash]; ok {
			s.written = now
			r.mu.series[hash] = s
		}
	}
	if now.Sub(r.mu.expired).Abs() >= reserveExpiryEvery {
		r.expireLocked(now)
	}
}

func (r *Reserves) expireLocked(now time.Time) {
	r.mu.expired = now
	maps.DeleteFunc(r.mu.series, func(_ uint64, s reservedSeries) bool {
		inactive := now.Sub(s.written).Abs() >= r.Expiry // the clock may have been set back
		if inactive {
			r.chargeLocked(s.reserve, -s.bytes)
		}
		return inactive
	})
}

func (r *Reserves) chargeLocked(reserve model.Reserve, bytes int64) {
	r.mu.pools[poolOf(reserve)] += bytes
	r.mu.owners[reserve] += bytes
	if r.mu.owners[reserve] == 0 {
		delete(r.mu.owners, reserve)
	}
	r.mu.groups[groupOf(reserve)] += bytes
	if r.mu.groups[groupOf(reserve)] == 0 {
		delete(r.mu.groups, groupOf(reserve))
	}
}

// Admit charges a reserve for as many of the series as fit, and reports for each whether it may be created. An owner can
// use half of what the other owners leave in its pool, so that there is always capacity for another one. The same
// applies to the tenants of a team.
func (r *Reserves) Admit(reserve model.Reserve, keys [][]byte, now time.Time) (admitted []bool) {
	admitted = make([]bool, len(keys))
	if r.SeriesBytes() > 0 && r.UsedBytes() >= r.ceiling(reserve) {
		return admitted
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.mu.series == nil {
		r.mu.series = map[uint64]reservedSeries{}
		r.mu.owners = map[model.Reserve]int64{}
		r.mu.groups = map[model.Reserve]int64{}
		r.mu.pools = map[model.Reserve]int64{}
	}
	group := r.mu.groups[groupOf(reserve)]
	others := r.mu.pools[poolOf(reserve)] - group
	share := (r.poolBytes()-others)/2 - (group - r.mu.owners[reserve])
	if reserve != groupOf(reserve) {
		share /= 2
	}
	for i, key := range keys {
		hash, cost := model.HashKey(key), SeriesCost(key)
		_, admitted[i] = r.mu.series[hash] // after a failed commit
		if !admitted[i] && r.mu.owners[reserve]+cost <= share {
			r.mu.series[hash] = reservedSeries{reserve, cost, now}
			r.chargeLocked(reserve, cost)
			admitted[i] = true
		}
	}
	return admitted
}

func (r *Reserves) poolBytes() int64 {
	return max(r.SeriesBytes()/reservePoolDivisor, minReservePoolBytes)
}

// ceiling returns the memory of all series at which a reserve admits no more. It bounds the series that this process
// has not counted, because they were admitted before a restart or by another node. Teams reach it before the operator.
func (r *Reserves) ceiling(reserve model.Reserve) int64 {
	margin := max(r.SeriesBytes()/4, 2*r.poolBytes())
	if reserve.Untrusted {
		return r.SeriesBytes() + margin
	}
	return r.SeriesBytes() + 2*margin
}
