package budget_test

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/strandline-db/strandline/shard/model"
	"github.com/strandline-db/strandline/shard/model/budget"
)

// grow runs a read that reserves size in ten steps, and repeats it if necessary. It returns the number of attempts.
func grow(t *testing.T, b *budget.Budget, client string, size int64, pause time.Duration) (attempts int) {
	for previous := (*budget.Read)(nil); ; {
		attempts++
		ctx, outer := b.Hold(t.Context(), budget.Request{Client: client})
		outer.AllowRestart(previous)
		_, r, err := b.Admit(ctx, budget.Request{})
		for i := 0; i < 10 && err == nil; i++ {
			if err = r.Reserve(size / 10); err == nil {
				select {
				case <-time.After(pause):
				case <-ctx.Done():
					err = context.Cause(ctx)
				}
			}
		}
		r.Close()
		outer.Close()
		if previous = outer; err == nil || !outer.NeedsRestart() || attempts == 100 {
			assert.NoError(t, err)
			return attempts
		}
	}
}

func TestHeavyReadsTakeTurns(t *testing.T) {
	for _, clients := range []int{1, 10, 50} {
		for _, pause := range []time.Duration{100 * time.Millisecond, time.Second} { // a read outlasts Options.Wait
			synctest.Test(t, func(t *testing.T) {
				b, began := budget.New(budget.Options{Bytes: 160 * mib}), time.Now()
				var wg sync.WaitGroup
				attempts := make([]int, 50)
				for i := range attempts {
					wg.Go(func() { attempts[i] = grow(t, b, fmt.Sprint(i%clients), 100*mib, pause) })
					synctest.Wait()
				}
				wg.Wait()
				require.Equal(t, 1, attempts[0], "the oldest read keeps its memory")
				require.Less(t, time.Since(began), 50*10*pause*11/10, "the clock is simulated")
				require.Empty(t, b.Status().Reads)
			})
		}
	}
}

func TestEvictedMemoryGoesToTheOlderRead(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := budget.New(budget.Options{Bytes: 160 * mib})
		start := func(client string, size int64) *budget.Read {
			_, r := b.Hold(t.Context(), budget.Request{Client: client})
			r.AllowRestart(nil)
			t.Cleanup(r.Close)
			require.NoError(t, r.Reserve(size))
			return r
		}
		oldest := start("a", 40*mib)
		victims := []*budget.Read{start("b", 45*mib), start("c", 45*mib)}
		newest := start("d", 0)
		small := start("e", 0)

		granted := make(chan error)
		go func() { granted <- oldest.Reserve(70 * mib) }()
		var wg sync.WaitGroup
		for _, victim := range victims {
			wg.Go(func() { assert.Error(t, victim.Reserve(60*mib)) })
		}
		wg.Wait()

		victims[0].Close()
		synctest.Wait()
		assert.False(t, newest.TryReserve(30*mib), "the oldest read needs the memory of both victims")
		assert.True(t, small.TryReserve(mib))

		victims[1].Close()
		require.NoError(t, <-granted)
		require.True(t, newest.TryReserve(10*mib))
	})
}

func TestSmallReadDoesNotWaitForHeavyReads(t *testing.T) {
	for _, clients := range []int{1, 10} {
		synctest.Test(t, func(t *testing.T) {
			b := budget.New(budget.Options{Bytes: 160 * mib})
			var wg sync.WaitGroup
			for i := range 50 {
				wg.Go(func() { grow(t, b, fmt.Sprint(i%clients), 100*mib, 100*time.Millisecond) })
				synctest.Wait()
			}
			for range 500 {
				began := time.Now() // simulated
				assert.Equal(t, 1, grow(t, b, "other", 2*mib, 0))
				assert.LessOrEqual(t, time.Since(began), 50*time.Millisecond)
				time.Sleep(7 * time.Millisecond)
			}
			wg.Wait()
		})
	}
}

func TestExhausted(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := budget.New(budget.Options{Bytes: 160 * mib})
		ctx, _ := hold(t, b, budget.Client, "a", 110*mib)
		_, r := hold(t, b, budget.Client, "a", 0)
		tooLarge, noMemory := r.Check(200*mib), r.Reserve(60*mib)
		hold(t, b, budget.Rule, "", 110*mib)
		for err, kind := range map[error]error{tooLarge: model.ErrLimit, noMemory: model.ErrOverloaded, context.Cause(ctx): model.ErrOverloaded} {
			require.ErrorIs(t, err, kind)
			require.True(t, budget.Exhausted(fmt.Errorf("expanding series: %w", err)), err)
			require.True(t, budget.Exhausted(fmt.Errorf("%w: %s (reported by another node)", kind, err.Error())), err)
		}
	})
	for _, err := range []error{nil, errors.New("memory"), fmt.Errorf("node memory-1: %w", model.ErrOverloaded),
		fmt.Errorf("node_memory_bytes: %w", model.TooManySeries(1))} {
		require.False(t, budget.Exhausted(err), err)
	}
}

// TestSmallReadPassesReadsOfItsClient saturates one client, with its memory or with its slots.
func TestSmallReadPassesReadsOfItsClient(t *testing.T) {
	for name, c := range map[string]struct {
		reads   int
		size    int64
		maxWait time.Duration
	}{
		"memory":         {6, 100 * mib, 50 * time.Millisecond},
		"all its memory": {6, 120 * mib, 50 * time.Millisecond},
		"many reads":     {50, 100 * mib, 500 * time.Millisecond},
		"slots":          {50, mib, 500 * time.Millisecond},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				b := budget.New(budget.Options{Bytes: 160 * mib})
				var wg sync.WaitGroup
				for range c.reads {
					wg.Go(func() { grow(t, b, "grafana", c.size, time.Second) })
					synctest.Wait()
				}
				for range 200 {
					began := time.Now() // simulated
					assert.Equal(t, 1, grow(t, b, "grafana", mib/2, 0), "attempts of the small read")
					assert.LessOrEqual(t, time.Since(began), c.maxWait, "wait of the small read")
					time.Sleep(97 * time.Millisecond)
				}
				wg.Wait()
				require.Empty(t, b.Status().Reads)
			})
		})
	}
}

func TestReadsRunConcurrentlyAfterFailedTrials(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b, began := budget.New(budget.Options{Bytes: 160 * mib}), time.Now()
		_, large, err := b.Admit(t.Context(), budget.Request{Client: "a"})
		require.NoError(t, err)
		require.NoError(t, large.Reserve(100*mib))
		time.AfterFunc(time.Second, large.Close)
		var wg sync.WaitGroup
		for range 10 {
			wg.Go(func() { assert.Equal(t, 2, grow(t, b, "a", 5*mib, 100*time.Millisecond), "attempts") })
		}
		wg.Wait()
		require.Equal(t, 2*time.Second, time.Since(began), "simulated time until all reads have finished")
		require.Zero(t, b.Status().Failures)
	})
}
