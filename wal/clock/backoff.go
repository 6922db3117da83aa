package clock

import (
	"context"
	"time"
)

// Backoff returns the delay after a number of consecutive failures: zero after none, first after
// one, and twice as long after each further one, but at most limit. It adds no jitter.
func Backoff(first, limit time.Duration, failures int) time.Duration {
	if failures <= 0 {
		return 0
	}
	if first > limit>>(failures-1) { // Shifting first could overflow.
		return limit
	}
	return first << (failures - 1)
}

// Sleep waits until d has passed on c or ctx is done. It reports whether ctx is still active.
func Sleep(ctx context.Context, c Clock, d time.Duration) bool {
	passed, release := c.After(d)
	defer release()
	select {
	case <-ctx.Done():
	case <-passed:
	}
	return ctx.Err() == nil
}

// UntilMultiple returns the time from now until the time of day is next a multiple of a period, which is positive and
// at most the period. Periodic work that waits for these moments shares one wakeup. Waking an idle process costs more
// CPU time than a short check does.
func UntilMultiple(now time.Time, period time.Duration) time.Duration {
	return period - now.Sub(now.Truncate(period))
}
