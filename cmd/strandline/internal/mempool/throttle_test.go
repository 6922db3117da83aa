package mempool

import (
	"context"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/strandline-db/strandline/shard/model/budget"
)

// leakyHeap simulates a runtime that has fallen behind: garbage remains until the pool collects it, which takes a second.
// It must be used in a synctest bubble.
type leakyHeap struct {
	pool    *Pool
	jobs    *budget.Jobs
	lasting int64
	garbage atomic.Int64
}

// newLeakyHeap runs a pool with a limit of 1,000 MiB, in which series use lasting bytes.
func newLeakyHeap(t *testing.T, lasting int64) *leakyHeap {
	h := &leakyHeap{
		pool:    New(Sizes{Limit: 1000 * mib}, budget.New(budget.Options{})),
		jobs:    budget.NewJobs(budget.JobOptions{}),
		lasting: lasting,
	}
	h.pool.readHeap = func() Heap { return Heap{Live: lasting, InUse: lasting + h.garbage.Load()} }
	h.pool.freeGarbage = func() {
		time.Sleep(time.Second)
		h.garbage.Store(0)
	}
	h.pool.Attach(&Consumers{
		Series:         func() SeriesUsage { return SeriesUsage{Series: lasting} },
		SetSeriesLimit: func(_, _ int64) {},
		Writes:         func() int64 { return 0 },
		Jobs:           h.jobs,
	})
	stopped := make(chan struct{})
	go func() {
		defer close(stopped)
		h.pool.Run(t.Context())
	}()
	t.Cleanup(func() { <-stopped })
	return h
}

// work produces garbage at 100 MiB/s with a constant reservation, and returns the peak of the heap.
func (h *leakyHeap) work(ctx context.Context, bytes int64) (peak int64, err error) {
	buffer := budget.Meter{Read: budget.Of(ctx)}
	for range bytes / mib {
		if err := buffer.GrowTo(10 * mib); err != nil {
			return 0, err
		}
		peak = max(peak, h.lasting+h.garbage.Add(mib))
		time.Sleep(10 * time.Millisecond)
	}
	return peak, context.Cause(ctx)
}

// query calls work in a read, which must succeed.
func (h *leakyHeap) query(t *testing.T, bytes int64) (peak int64) {
	ctx, read, err := h.pool.reads.Admit(t.Context(), budget.Request{})
	require.NoError(t, err)
	defer read.Close()
	peak, err = h.work(ctx, bytes)
	require.NoError(t, err)
	return peak
}

func (h *leakyHeap) pauses() int64 { return h.pool.throttle.paused.Load() / int64(time.Second) }

func TestGarbageOfAReadStaysNearTheLimit(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		peak := newLeakyHeap(t, 850*mib).query(t, 2000*mib)
		require.InDelta(t, 1000*mib, peak, 5*mib)
	})
}

func TestGarbageOfAFlushStaysNearTheLimit(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		h := newLeakyHeap(t, 850*mib)
		peak, err := budget.RunJob(t.Context(), h.jobs, budget.JobFlush, 0, func(ctx context.Context) (int64, error) {
			return h.work(ctx, 2000*mib)
		})
		require.NoError(t, err)
		require.InDelta(t, 1000*mib, peak, 15*mib)
	})
}

func TestLargeAllocationsStayWithinTheLimitBetweenMeasurements(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		h := newLeakyHeap(t, 700*mib)
		synctest.Wait()
		_, read, err := h.pool.reads.Admit(t.Context(), budget.Request{})
		require.NoError(t, err)
		defer read.Close()

		// The clock only advances during a pause, so the periodic measurement cannot start one.
		for range 100 {
			require.NoError(t, read.Reserve(10*mib))
			require.LessOrEqual(t, h.lasting+h.garbage.Add(10*mib), int64(1000*mib))
			read.Release(10 * mib)
		}
		require.EqualValues(t, 3, h.pauses())
	})
}

func TestNoPauseWithinTheLimit(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		h := newLeakyHeap(t, 850*mib)
		h.query(t, 150*mib)
		require.Zero(t, h.pauses())
	})
}

func TestFewPausesIfTheLimitIsOutOfReach(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		h := newLeakyHeap(t, 1300*mib)
		h.query(t, 150*mib)
		require.EqualValues(t, 1, h.pauses())
	})
}

func TestGarbageOfWritesDoesNotStarveReads(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		h := newLeakyHeap(t, 990*mib)
		go func() {
			for {
				select {
				case <-t.Context().Done():
					return
				case <-time.After(7 * time.Millisecond):
					h.garbage.Store(50 * mib)
				}
			}
		}()
		h.query(t, 100*mib)
		require.Positive(t, h.pauses())
		require.LessOrEqual(t, h.pauses(), int64(4), "pauses during a second of work")
	})
}

func TestThresholdFollowsTheHeapWithoutGarbage(t *testing.T) {
	var th throttle
	th.resumed(Heap{Allocated: 500}, Heap{InUse: 1055, Allocated: 515}, 0)
	require.False(t, th.observe(Heap{InUse: 1060}, 1000))
	require.True(t, th.observe(Heap{InUse: 1061}, 1000))
	require.False(t, th.observe(Heap{InUse: 900}, 1000))
	require.True(t, th.observe(Heap{InUse: 1001}, 1000))
}

func TestGuardCancelsARunawayReadDuringAPause(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		h := newLeakyHeap(t, 700*mib)
		ctx, read, err := h.pool.reads.Admit(t.Context(), budget.Request{})
		require.NoError(t, err)
		defer read.Close()
		require.NoError(t, read.Reserve(10*mib))
		h.garbage.Store(310 * mib)
		time.Sleep(300 * time.Millisecond)
		require.NoError(t, ctx.Err())

		h.garbage.Store(330 * mib)
		time.Sleep(300 * time.Millisecond)
		require.Error(t, ctx.Err())
		require.Zero(t, h.pauses(), "completed pauses")
		time.Sleep(time.Second)
		require.EqualValues(t, 1, h.pauses())
	})
}
