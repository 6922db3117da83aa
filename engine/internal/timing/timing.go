package timing

import (
	"context"
	"time"

	"github.com/strandline-db/strandline/wal/clock"
)

// Sleep waits for the duration d. It returns the cause of ctx if that ends first.
func Sleep(ctx context.Context, c clock.Clock, d time.Duration) error {
	after, release := c.After(d)
	defer release()
	select {
	case <-after:
		return nil
	case <-ctx.Done():
		return context.Cause(ctx)
	}
}

// Elapsed reports whether d has passed since a reading of the clock, or the clock was set back.
func Elapsed(c clock.Clock, since time.Time, d time.Duration) bool {
	passed := c.Now().Sub(since)
	return passed >= d || passed < 0
}

// Backoff returns the delay after another failure: twice the previous one, within the limits.
func Backoff(previous, minDelay, maxDelay time.Duration) time.Duration {
	return min(max(2*previous, minDelay), maxDelay)
}

// Mutex is a mutex that may be held during I/O. Waiting for a sync.Mutex would stop the clock in tests
// that use virtual time. Create it with a capacity of 1.
type Mutex chan struct{}

func (m Mutex) Lock()   { m <- struct{}{} }
func (m Mutex) Unlock() { <-m }

// LockContext is like Lock, but fails with the cause of ctx if that ends first.
func (m Mutex) LockContext(ctx context.Context) error {
	select {
	case m <- struct{}{}:
		return nil
	case <-ctx.Done():
		return context.Cause(ctx)
	}
}
