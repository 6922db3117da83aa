package timing

import (
	"context"
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/strandline-db/strandline/wal/clock"
)

const year = 365 * 24 * time.Hour

var start = time.UnixMilli(1_700_000_000_000)

// A clock that has jumped is trusted after a day. Until then, the earlier of the two times applies.
func TestAgeClock(t *testing.T) {
	for name, set := range map[string]time.Duration{"ahead": year, "back": -year} {
		t.Run(name, func(t *testing.T) {
			c := NewAgeClock(nil, start)
			judge := func(passed, set time.Duration, want time.Time, wantWaits bool) {
				t.Helper()
				seen := start.Add(passed)
				at, waits, _, _ := c.Observe(seen, seen.Add(set))
				if !at.Equal(want) || waits != wantWaits {
					t.Fatalf("after %s: %s, waits %v; want %s, %v", passed, at, waits, want, wantWaits)
				}
			}
			judge(time.Minute, 0, start.Add(time.Minute), false)
			judge(2*time.Minute, time.Hour, start.Add(time.Hour+2*time.Minute), false) // a small jump is trusted
			judge(3*time.Minute, 0, start.Add(3*time.Minute), false)
			for h := range 23 {
				passed := time.Duration(h+1) * time.Hour
				judge(passed, set, start.Add(passed+min(0, set)), true)
			}
			judge(24*time.Hour, 0, start.Add(24*time.Hour), false) // the correction restarts the wait
			for h := range 23 {
				passed := time.Duration(h+25) * time.Hour
				judge(passed, set, start.Add(passed+min(0, set)), true)
			}
			judge(48*time.Hour, set, start.Add(48*time.Hour+set), false)
		})
	}
}

func TestElapsedAndLockContext(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		cause, m, begin := errors.New("stopped"), make(Mutex, 1), time.Now()
		ctx, cancel := context.WithTimeoutCause(t.Context(), time.Minute, cause)
		defer cancel()
		require.NoError(t, m.LockContext(ctx))
		time.Sleep(time.Second)
		require.True(t, Elapsed(clock.Real{}, begin, time.Second))
		require.False(t, Elapsed(clock.Real{}, begin, 2*time.Second))
		require.True(t, Elapsed(clock.Real{}, begin.Add(time.Hour), time.Minute), "the clock was set back")
		require.ErrorIs(t, m.LockContext(ctx), cause)
	})
}
