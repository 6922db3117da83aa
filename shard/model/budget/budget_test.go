package budget_test

import (
	"context"
	"fmt"
	"log/slog"
	"math/rand/v2"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/strandline-db/strandline/shard/model"
	"github.com/strandline-db/strandline/shard/model/budget"
)

const mib = 1 << 20

// hold begins a read with some memory, which is closed when it is evicted.
func hold(t *testing.T, b *budget.Budget, class budget.Class, client string, n int64) (context.Context, *budget.Read) {
	t.Helper()
	ctx, r := b.Hold(t.Context(), budget.Request{Class: class, Client: client})
	context.AfterFunc(ctx, r.Close)
	require.NoError(t, r.Reserve(n))
	return ctx, r
}

type admission struct {
	ctx  context.Context
	read *budget.Read
	err  error
}

// admit begins a read in the background. The result is empty while the read is queued.
func admit(t *testing.T, b *budget.Budget, class budget.Class, client string) *admission {
	a := &admission{}
	go func() { a.ctx, a.read, a.err = b.Admit(t.Context(), budget.Request{Class: class, Client: client}) }()
	synctest.Wait()
	return a
}

func TestMemoryLimits(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := budget.New(budget.Options{Bytes: 160 * mib})
		_, first := hold(t, b, budget.Client, "a", 100*mib)
		require.ErrorIs(t, first.Reserve(21*mib), model.ErrLimit)
		require.ErrorIs(t, first.Check(21*mib), model.ErrLimit)
		require.NoError(t, first.Check(20*mib))

		_, second := hold(t, b, budget.Client, "a", 0)
		require.ErrorIs(t, second.Reserve(30*mib), model.ErrOverloaded)
		require.Zero(t, second.Bytes())
		time.AfterFunc(time.Second, func() { first.Release(50 * mib) })
		require.NoError(t, second.Reserve(30*mib))
		require.Equal(t, budget.Failures{TooLarge: 2, NoMemory: 1}, b.Status().Failures)
	})
}

func TestEviction(t *testing.T) {
	for _, c := range []struct {
		name         string
		holder, next budget.Class
		client       string
		need         int64
		sending      time.Duration
		evicted      bool
	}{
		{name: "within its share", client: "b", need: 60 * mib, evicted: true},
		{name: "above its share", client: "b", need: 80 * mib},
		{name: "same client", client: "a", need: 60 * mib},
		{name: "stalled response", client: "a", need: 60 * mib, sending: time.Minute, evicted: true},
		{name: "recent response", client: "a", need: 60 * mib, sending: time.Second},
		{name: "rule needs memory", next: budget.Rule, need: 110 * mib, evicted: true},
		{name: "rule has memory", holder: budget.Rule, client: "b", need: 60 * mib},
	} {
		t.Run(c.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				b := budget.New(budget.Options{Bytes: 160 * mib})
				small, _ := hold(t, b, c.holder, "a", mib)
				large, holder := hold(t, b, c.holder, "a", 110*mib)
				if c.sending > 0 {
					holder.Yield()
					time.Sleep(c.sending)
				}
				_, r := hold(t, b, c.next, c.client, 0)
				if err := r.Reserve(c.need); c.evicted {
					require.NoError(t, err)
					require.ErrorIs(t, context.Cause(large), model.ErrOverloaded)
				} else {
					require.ErrorIs(t, err, model.ErrOverloaded)
					require.NoError(t, large.Err())
				}
				require.NoError(t, small.Err())
			})
		})
	}
}

func TestOldestOfWaitingReadsFinishes(t *testing.T) {
	for _, clients := range []int{1, 4} {
		synctest.Test(t, func(t *testing.T) {
			b := budget.New(budget.Options{Bytes: 160 * mib})
			errs := make([]error, 4)
			var reads []*budget.Read
			for i := range errs {
				_, r := hold(t, b, budget.Client, fmt.Sprint(i%clients), 28*mib)
				reads = append(reads, r)
			}
			var wg sync.WaitGroup
			for i, r := range reads {
				wg.Go(func() { errs[i] = r.Reserve(40 * mib); r.Close() })
			}
			wg.Wait()
			require.NoError(t, errs[0])
			require.ErrorIs(t, errs[3], model.ErrOverloaded)
		})
	}
}

func TestFairQueue(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := budget.New(budget.Options{Slots: 10, Queued: 3})
		var a []*admission
		for range 13 {
			a = append(a, admit(t, b, budget.Client, "a"))
		}
		require.NotNil(t, a[8].read)
		require.Nil(t, a[9].read, "the last slot is for other clients")
		require.ErrorIs(t, a[12].err, model.ErrOverloaded)
		require.NotNil(t, admit(t, b, budget.Client, "b").read)
		require.NotNil(t, admit(t, b, budget.Rule, "a").read)
		require.NotNil(t, admit(t, b, budget.Peer, "a").read)

		c := admit(t, b, budget.Client, "c")
		require.Equal(t, admission{}, *c)
		require.ErrorIs(t, a[11].err, model.ErrOverloaded, "the longest queue makes room")
		a[0].read.Yield()
		synctest.Wait()
		require.NotNil(t, c.read)
		require.Nil(t, a[9].read)
	})
}

func TestObjectReadsFreeTheirSlot(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := budget.New(budget.Options{Slots: 1})
		remote, local := admit(t, b, budget.Client, "a"), admit(t, b, budget.Client, "a")
		require.Nil(t, local.read)
		require.NoError(t, model.ObjectReadsOf(remote.ctx).Wait(remote.ctx))
		synctest.Wait()
		ctx, cancel := context.WithTimeout(local.ctx, time.Second)
		defer cancel()
		require.ErrorIs(t, model.ObjectReadsOf(ctx).Wait(ctx), context.DeadlineExceeded)
	})
}

func TestPartsShareOneRead(t *testing.T) {
	b := budget.New(budget.Options{Bytes: 160 * mib, Slots: 1, Queued: -1})
	ctx, outer, err := b.Admit(t.Context(), budget.Request{What: "/api/v1/query"})
	require.NoError(t, err)
	_, inner, err := b.Admit(ctx, budget.Request{What: "up"})
	require.NoError(t, err)
	require.NoError(t, outer.Reserve(60*mib))
	require.NoError(t, inner.Reserve(50*mib))
	require.ErrorIs(t, inner.Reserve(20*mib), model.ErrLimit)

	outer.Close()
	s := b.Status()
	require.Len(t, s.Reads, 1)
	require.Equal(t, "up", s.Reads[0].What)
	require.InDelta(t, 50*mib, s.Bytes, 2*mib)
	require.True(t, b.Cancel(inner.ID(), assert.AnError))
	require.Equal(t, assert.AnError, context.Cause(ctx))
	inner.Close()
	require.Empty(t, b.Status().Reads)
	require.Error(t, inner.Reserve(1))
}

func TestRandomReadsStayWithinTheBudget(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const capacity = 64 * mib
		b := budget.New(budget.Options{Bytes: capacity, Slots: 4})
		var wg sync.WaitGroup
		for seed := range uint64(30) {
			wg.Go(func() {
				rng := rand.New(rand.NewPCG(seed, 0))
				for range 50 {
					_, r, err := b.Admit(t.Context(), budget.Request{Class: budget.Class(rng.IntN(3)), Client: fmt.Sprint(rng.IntN(4))})
					for i := 0; err == nil && i < 8; i++ {
						err = r.Reserve(rng.Int64N(8 * mib))
						assert.LessOrEqual(t, b.Status().Bytes, int64(capacity))
						time.Sleep(time.Duration(rng.IntN(100)) * time.Millisecond)
						r.Release(rng.Int64N(2 * mib))
					}
					r.Close()
				}
			})
		}
		wg.Wait()
		require.Empty(t, b.Status().Reads)
		_, r := hold(t, b, budget.Client, "", capacity/4*3) // nothing has leaked
		require.Zero(t, r.Remaining())
	})
}

func TestStalledReadsAreEvictedOnlyIfThatHelps(t *testing.T) {
	for name, c := range map[string]struct {
		class   budget.Class
		size    int64
		idle    time.Duration
		evicted bool
	}{
		"large response":      {budget.Client, 30 * mib, time.Minute, true},
		"small response":      {budget.Client, mib, time.Minute, false},
		"busy other node":     {budget.Peer, 30 * mib, time.Minute, false},
		"abandoned selection": {budget.Peer, 30 * mib, 3 * time.Minute, true},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				var log strings.Builder
				b := budget.New(budget.Options{Bytes: 160 * mib, Logger: slog.New(slog.NewTextHandler(&log, nil))})
				ctx, stalled := hold(t, b, c.class, "slow", c.size)
				stalled.Yield()
				time.Sleep(c.idle)
				hold(t, b, budget.Rule, "rule", 80*mib-c.size)
				_, r := hold(t, b, budget.Client, "b", 0)
				require.Equal(t, c.evicted, r.Reserve(100*mib) == nil)
				require.Equal(t, c.evicted, ctx.Err() != nil)
				synctest.Wait()
				require.Equal(t, c.evicted, strings.Contains(log.String(), "client=slow"), log.String())
			})
		})
	}
}
