//go:build invariants

package failpoint

import (
	"os"
	"strconv"
	"strings"
	"sync/atomic"
	"syscall"
	"time"

	"github.com/strandline-db/strandline/wal/clock"
)

// FromEnv returns the function to call at each failpoint, or nil if STRANDLINE_FAILPOINT is not set.
func FromEnv() func(name string) {
	name, count, _ := strings.Cut(os.Getenv("STRANDLINE_FAILPOINT"), ":")
	n, err := strconv.ParseInt(count, 10, 64)
	if err != nil {
		return nil
	}
	var hits atomic.Int64
	return func(at string) {
		if at == name && hits.Add(1) == n {
			_ = syscall.Kill(os.Getpid(), syscall.SIGKILL) // cannot fail
			select {}
		}
	}
}

// Clock returns the engine's clock, or nil for the default. Garbage collection runs once a day, so its
// failpoints select a clock that skips ahead.
func Clock() clock.Clock {
	if strings.HasPrefix(os.Getenv("STRANDLINE_FAILPOINT"), "gc-") {
		return &skippingClock{}
	}
	if strings.HasPrefix(os.Getenv("STRANDLINE_FAILPOINT"), "short-intervals:") {
		return shortIntervalClock{}
	}
	return nil
}

// shortIntervalClock reports the real time, but shortens the intervals of the engine's periodic jobs.
type shortIntervalClock struct{ clock.Real }

func (c shortIntervalClock) After(d time.Duration) (<-chan time.Time, func()) {
	switch d {
	case time.Minute:
		d = 100 * time.Millisecond
	case 30 * time.Minute:
		d = 2 * time.Second
	}
	return c.Real.After(d)
}

// skippingClock ends each wait of a minute almost immediately, and advances by an hour.
type skippingClock struct{ skipped atomic.Int64 }

func (c *skippingClock) Now() time.Time { return time.Now().Add(time.Duration(c.skipped.Load())) }

func (c *skippingClock) After(d time.Duration) (<-chan time.Time, func()) {
	if d == time.Minute {
		c.skipped.Add(int64(time.Hour))
		d = 2 * time.Millisecond
	}
	return clock.Real{}.After(d)
}
