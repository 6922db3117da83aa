package timing

import (
	"context"
	"time"

	"github.com/strandline-db/strandline/wal/clock"
)

// Elapsed reports whether d has passed since a reading of the clock, or the clock was set back.
func Elapsed(c clock.Clock, since time.Time, d time.Duration) bool {
	passed := c.Now().Sub(since)
	return passed >= d || passed < 0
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
