package transport

import (
	"sync"
	"time"

	"github.com/strandline-db/strandline/cluster/internal/wire"
)

// Clock is the time by which a node tells how old its data is. It goes on while the machine is
// suspended, which time.Since does not: what was fresh before is old when it wakes. What judges
// whether somebody is silent, or a disk hangs, goes by time.Since: nobody was to be heard then.
type Clock struct {
	start  time.Time
	from   time.Duration // passed, at start
	passed func() time.Duration
}

func NewClock(passed func() time.Duration) *Clock {
	return &Clock{start: time.Now().Round(0), from: passed(), passed: passed}
}

func (a *Clock) Now() time.Time { return a.start.Add(a.passed() - a.from) }

// freshness tracks how old a follower's state may be.
type freshness struct {
	mu struct {
		sync.Mutex
		at      time.Time // everything that was committed then is here
		nextAt  time.Time // what was committed then
		nextIdx uint64    // lies within this index
	}
}

// observe notes that all which was committed at a time lies within an index. What is known of a
// later time stays known.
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
