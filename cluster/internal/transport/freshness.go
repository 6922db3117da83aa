package transport

import (
	"sync"
	"time"

	"github.com/strandline-db/strandline/cluster/internal/wire"
)

// Clock measures the age of a node's data. Unlike time.Since, it advances while the machine is suspended, so data
// is stale after a resume. Timeouts for peers and disks use time.Since instead, because neither can respond during
// a suspension.
type Clock struct {
	start  time.Time
	from   time.Duration // the result of passed at start
	passed func() time.Duration
}

// NewClock returns a Clock that advances with passed, which is normally clock.SinceBoot.
func NewClock(passed func() time.Duration) *Clock {
	return &Clock{start: time.Now().Round(0), from: passed(), passed: passed}
}

// Now returns a time that is comparable only with others from this clock.
func (a *Clock) Now() time.Time { return a.start.Add(a.passed() - a.from) }

// freshness tracks how old a follower's state may be.
type freshness struct {
	mu struct {
		sync.Mutex
		at      time.Time // all entries that were committed at this time have been applied
		nextAt  time.Time // the next value of at, or zero
		nextIdx uint64    // the index that must be applied for nextAt
	}
}

// observe records that an index covers all entries that were committed at a time. It ignores outdated times.
func (f *freshness) observe(at time.Time, committed, consumed uint64) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.advanceLocked(consumed)
	if f.mu.nextAt.IsZero() && at.After(f.mu.at) {
		f.mu.nextAt, f.mu.nextIdx = at, committed
	}
	f.advanceLocked(consumed)
}

func (f *freshness) advanceLocked(consumed uint64) {
	if !f.mu.nextAt.IsZero() && consumed >= f.mu.nextIdx {
		f.mu.at, f.mu.nextAt = f.mu.nextAt, time.Time{}
	}
}

func (f *freshness) age(now time.Time, consumed uint64) time.Duration {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.advanceLocked(consumed)
	if f.mu.at.IsZero() {
		return wire.NeverFresh
	}
	return now.Sub(f.mu.at)
}

// Staleness returns the maximum age of a follower's state, or wire.NeverFresh.
func (t *Transport) Staleness(now time.Time) time.Duration {
	return t.fresh.age(now, t.replica.Applied())
}

// NoteCommitted records that index covers all entries that were committed at a time.
func (t *Transport) NoteCommitted(at time.Time, index uint64) {
	t.fresh.observe(at, index, t.replica.Applied())
}
