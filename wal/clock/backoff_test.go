package clock

import (
	"context"
	"math"
	"testing"
	"testing/synctest"
	"time"
)

func TestBackoff(t *testing.T) {
	for _, c := range []struct {
		first, limit time.Duration
		failures     int
		want         time.Duration
	}{
		{3, 25, -1, 0}, {3, 25, 0, 0}, {3, 25, 1, 3}, {3, 25, 2, 6}, {3, 25, 4, 24}, {3, 25, 5, 25},
		{3, 23, 4, 23}, {30, 25, 1, 25}, {3, 25, math.MaxInt, 25},
		{1, math.MaxInt64, 63, 1 << 62}, {1, math.MaxInt64, 64, math.MaxInt64},
	} {
		if got := Backoff(c.first, c.limit, c.failures); got != c.want {
			t.Errorf("Backoff(%d, %d, %d) = %d, want %d", c.first, c.limit, c.failures, got, c.want)
		}
	}
}

func TestUntilMultiple(t *testing.T) {
	const period = 125 * time.Millisecond
	for milliseconds, want := range map[int64]time.Duration{0: period, 1000: period, 1100: 25 * time.Millisecond, -5: 5 * time.Millisecond} {
		if got := UntilMultiple(time.UnixMilli(milliseconds), period); got != want {
			t.Errorf("at %d ms: got %v, want %v", milliseconds, got, want)
		}
	}
}

func TestSleep(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		start := time.Now()
		if !Sleep(t.Context(), Real{}, time.Hour) || time.Since(start) != time.Hour {
			t.Errorf("Sleep failed or returned after %s, want 1h", time.Since(start))
		}

		m, result := NewManual(start), make(chan bool, 1)
		ctx, cancel := context.WithCancel(t.Context())
		defer cancel()
		for _, c := range []struct {
			wake func()
			want bool
		}{{func() { m.Advance(1) }, true}, {cancel, false}} {
			go func() { result <- Sleep(ctx, m, time.Second) }()
			synctest.Wait()
			m.Advance(time.Second - 1)
			if synctest.Wait(); len(result) > 0 {
				t.Fatal("Sleep returned early")
			}
			c.wake()
			if got := <-result; got != c.want || len(m.mu.waiters) > 0 {
				t.Errorf("Sleep = %t with %d timers left, want %t and none", got, len(m.mu.waiters), c.want)
			}
		}
	})
}
