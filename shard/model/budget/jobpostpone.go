package budget

import (
	"cmp"
	"context"
	"maps"
	"slices"
	"time"

	"github.com/strandline-db/strandline/wal/clock"
)

// The numbers of consecutive runs during which the process must die before a job is postponed.
const (
	usualCrashLimit = 2
	// highCrashLimit is for jobs that only copy or checksum bytes to protect data. Some are nearly always
	// running, so they are present at most crashes, but rarely cause one.
	highCrashLimit = 5
	neverPostponed = -1
)

// The delay of a job doubles with each further crash. It counts from the start of the process.
const (
	minPostponement = 10 * time.Minute
	maxPostponement = 24 * time.Hour
)

// postponement is the delay of a job.
type postponement struct {
	since, until time.Time
	crashes      int
}

// postponements returns the delays that follow from the numbers of crashes.
func postponements(crashes map[jobKey]int, now time.Time) map[jobKey]postponement {
	all := map[jobKey]postponement{}
	for key, n := range crashes {
		limit := cmp.Or(key.kind.traits().crashLimit, usualCrashLimit)
		if limit != neverPostponed && n >= limit {
			delay := clock.Backoff(minPostponement, maxPostponement, n-limit+1)
			all[key] = postponement{since: now, until: now.Add(delay), crashes: n}
		}
	}
	return all
}

// mayPostpone reports whether the crashes of a job are counted.
func mayPostpone(ctx context.Context, kind JobKind) bool {
	return kind.traits().crashLimit != neverPostponed && ctx.Value(requestedKey{}) == nil
}

// Postponed reports whether a job must not start yet. While a kind is postponed for two shards,
// it is for all, because each of the others would probably crash the process twice as well.
func (js *Jobs) Postponed(kind JobKind, shard int) bool {
	now := js.opts.Clock.Now()
	js.mu.Lock()
	defer js.mu.Unlock()
	shards := 0
	for other, p := range js.mu.postponed {
		if other.kind != kind || !now.Before(p.until) {
			continue
		}
		shards++
		if other.shard == shard || shards == 2 {
			return true
		}
	}
	return false
}

// postponedLocked returns the status of the jobs that are still postponed.
func (js *Jobs) postponedLocked() (all []JobStatus) {
	now := js.opts.Clock.Now()
	for _, key := range slices.SortedFunc(maps.Keys(js.mu.postponed), jobKey.compare) {
		if p := js.mu.postponed[key]; now.Before(p.until) {
			all = append(all, JobStatus{Kind: key.kind, Shard: key.shard, State: JobPostponed, Since: p.since, Until: p.until, Crashes: p.crashes})
		}
	}
	return all
}

func (k jobKey) compare(other jobKey) int {
	return cmp.Or(cmp.Compare(k.kind, other.kind), cmp.Compare(k.shard, other.shard))
}
