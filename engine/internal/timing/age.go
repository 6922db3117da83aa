package timing

import (
	"sync"
	"time"
)

// Retention deletes samples permanently based on a clock, and clocks can be wrong. A clock that jumps is
// not trusted until an operator has had time to notice. Until then, samples age by the elapsed time.
const (
	MaxJump        = 2 * time.Hour  // exceeds the time between a recording and the end of a quick restart
	jumpWait       = 24 * time.Hour // running time after which a clock that has jumped is trusted
	recordInterval = time.Hour
)

// Age is the state of an AgeClock that persists across restarts.
type Age struct {
	At     int64 `json:"at"`     // the trusted time, in Unix milliseconds
	Waited int64 `json:"waited"` // milliseconds for which the clock has differed from it
	// Probation is the remaining running time, in milliseconds, before a clock that At was rewound
	// to is trusted.
	Probation int64 `json:"probation,omitempty"`
}

// AgeClock provides the time by which samples age. It is safe for concurrent use.
type AgeClock struct {
	mu struct {
		sync.Mutex
		at        time.Time // the trusted time as of seen
		seen      time.Time // by this node's clock; only used to measure elapsed time
		waited    time.Duration
		waits     bool          // for a clock that has jumped to be trusted or corrected
		recorded  time.Time     // by this node's clock
		reported  time.Time     // by the clocks, at the last call of Observe
		probation time.Duration // see Age.Probation
	}
}

// NewAgeClock starts from the recorded state or, if that is nil, from the clock reading seen.
func NewAgeClock(recorded *Age, seen time.Time) *AgeClock {
	c := &AgeClock{}
	c.mu.at, c.mu.seen = seen.Round(0), seen
	if recorded != nil {
		c.mu.at, c.mu.waited = time.UnixMilli(recorded.At), time.Duration(recorded.Waited)*time.Millisecond
		c.mu.probation = time.Duration(recorded.Probation) * time.Millisecond
	}
	return c
}

// Observe returns the time to use, given this node's clock reading and the time that the cluster reports.
// After a jump, that is the earlier of the reported and the expected time, and waits is true. changed
// reports that waits has changed. record is the state to persist, or nil.
func (c *AgeClock) Observe(seen, reported time.Time) (at time.Time, waits, changed bool, record *Age) {
	c.mu.Lock()
	defer c.mu.Unlock()
	passed := max(0, seen.Sub(c.mu.seen))
	reported = reported.Round(0) // drops the monotonic reading
	c.mu.at, c.mu.seen = c.mu.at.Add(passed), seen
	c.mu.reported, c.mu.probation = reported, max(0, c.mu.probation-passed)
	if waits = reported.Sub(c.mu.at).Abs() > MaxJump; waits {
		c.mu.waited += passed
		waits = c.mu.waited < jumpWait
	}
	if !waits {
		c.mu.at, c.mu.waited = reported, 0
	}
	changed, c.mu.waits = waits != c.mu.waits, waits
	if changed || seen.Sub(c.mu.recorded) >= recordInterval {
		c.mu.recorded = seen
		record = c.recordLocked()
	}
	return Earlier(c.mu.at, reported), waits, changed, record
}

func (c *AgeClock) recordLocked() *Age {
	return &Age{At: c.mu.at.UnixMilli(), Waited: c.mu.waited.Milliseconds(), Probation: c.mu.probation.Milliseconds()}
}

// Rewind adopts a clock that has jumped back by more than slack, so that a return to the later time
// counts as a jump. It returns the state to record, or nil if there was no such jump.
func (c *AgeClock) Rewind(slack time.Duration) *Age {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.mu.at.Sub(c.mu.reported) <= slack {
		return nil
	}
	c.mu.at, c.mu.waited, c.mu.waits, c.mu.probation = c.mu.reported, 0, false, jumpWait
	return c.recordLocked()
}

// Rewound reports whether the clock is on probation after a rewind.
func (c *AgeClock) Rewound() bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.mu.probation > 0
}

// Latest returns the time that the clocks last reported, whether or not it is trusted.
func (c *AgeClock) Latest() time.Time {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.mu.reported
}

// Now returns the time to use when this node's clock reads seen.
func (c *AgeClock) Now(seen time.Time) time.Time {
	c.mu.Lock()
	defer c.mu.Unlock()
	return Earlier(c.mu.at.Add(seen.Sub(c.mu.seen)), seen.Round(0))
}

// Trusted reports whether the clock has run without a jump for long enough to delete samples because
// they are ahead of it.
func (c *AgeClock) Trusted() bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	return !c.mu.waits && c.mu.probation == 0
}

// Earlier returns the earlier of two times.
func Earlier(a, b time.Time) time.Time {
	if b.Before(a) {
		return b
	}
	return a
}
