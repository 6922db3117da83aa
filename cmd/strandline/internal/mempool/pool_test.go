package mempool

import (
	"context"
	"runtime"
	"runtime/debug"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/strandline-db/strandline/shard/model"
	"github.com/strandline-db/strandline/shard/model/budget"
)

// fixture is the pool of a 512 MiB container with a simulated heap. It must be used in a synctest bubble.
type fixture struct {
	*Pool
	t                       *testing.T
	heap                    Heap
	series                  SeriesUsage
	writes, targets         int64
	jobs                    fakeJobs
	degraded                bool
	targetLimit             int64
	seriesLimit, cacheLimit int64
}

type fakeJobs struct {
	used, capacity int64
	busy           bool
}

func (j *fakeJobs) Used() int64             { return j.used }
func (j *fakeJobs) Busy() bool              { return j.busy }
func (j *fakeJobs) SetCapacity(bytes int64) { j.capacity = bytes }
func (j *fakeJobs) Pause() func()           { return func() {} }

func newFixture(t *testing.T) *fixture {
	f := &fixture{t: t, Pool: New(container(512*mib), budget.New(budget.Options{Bytes: mib}))}
	f.readHeap = func() Heap { return f.heap }
	f.Attach(&Consumers{
		Series:         func() SeriesUsage { return f.series },
		SetSeriesLimit: func(series, _ int64) { f.seriesLimit = series },
		Writes:         func() int64 { return f.writes },
		Jobs:           &f.jobs,
		Degraded:       func() bool { return f.degraded },
		State:          []Consumer{{Max: 180 * mib, Used: func() int64 { return f.targets }, SetLimit: func(n int64) { f.targetLimit = n }}},
		Caches:         []Consumer{{Max: 30 * mib, Used: func() int64 { return 0 }, SetLimit: func(n int64) { f.cacheLimit = n }}},
	})
	return f
}

// collect simulates a garbage collection a second later.
func (f *fixture) collect(live int64) {
	time.Sleep(time.Second)
	f.heap = Heap{Live: live, InUse: live, Cycles: f.heap.Cycles + 1}
	f.balance()
}

// read begins a read that ends 100 ms after it is canceled.
func (f *fixture) read(client string, bytes int64) context.Context {
	ctx, r, err := f.reads.Admit(context.Background(), budget.Request{Client: client})
	require.NoError(f.t, err)
	require.NoError(f.t, r.Reserve(bytes))
	context.AfterFunc(ctx, func() { time.AfterFunc(100*time.Millisecond, r.Close) })
	f.t.Cleanup(r.Close)
	return ctx
}

func TestSeriesTakeMemoryFromTheLargestRead(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFixture(t)
		large, small := f.read("a", 180*mib), f.read("b", 20*mib)
		f.balance()
		require.NoError(t, large.Err())
		f.series = seriesOf(600_000)
		f.balance()
		require.Greater(t, f.seriesLimit, f.series.Series)
		require.ErrorIs(t, context.Cause(large), model.ErrOverloaded)
		require.NoError(t, small.Err())
	})
}

func TestReclaimWaitsForCanceledReads(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFixture(t)
		f.read("a", 180*mib)
		f.collect(200 * mib)
		free, _ := f.SpareBytes(0)
		require.Greater(t, free, int64(300*mib), "the memory of reads counts as spare")
		f.writes = 200 * mib
		f.Reclaim(t.Context())
		require.Zero(t, f.reads.Used())
	})
}

func TestUnreportedMemory(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFixture(t)
		initial := f.seriesLimit
		for i := range 120 {
			f.collect(10*mib + int64(i%20)*10*mib)
			require.Equal(t, initial, f.seriesLimit, "the limit of series during peaks")
		}
		for range 35 {
			f.collect(96 * mib)
		}
		lowered := initial - 80*mib/8*7
		require.InDelta(t, lowered, f.seriesLimit, mib, "the limit of series with lasting memory")

		f.read("a", 100*mib) // It has not allocated that memory.
		f.collect(96 * mib)
		require.InDelta(t, lowered, f.seriesLimit, mib, "the limit of series during a read")
		f.collect(10 * mib)
		require.Equal(t, initial, f.seriesLimit, "the limit of series after the memory is freed")
	})
}

// The shards of a large server are flushed one after another, which can take minutes.
func TestFlushesDoNotLowerTheSeriesLimit(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFixture(t)
		initial := f.seriesLimit
		f.jobs.used = 40 * mib
		for range 120 {
			f.collect(90 * mib) // including garbage
		}
		require.Equal(t, initial, f.seriesLimit, "the limit of series during flushes")
	})
}

func TestUnreservedMemoryOfJobsDoesNotLowerTheSeriesLimit(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFixture(t)
		initial := f.seriesLimit
		f.jobs.busy = true
		for range 120 {
			f.collect(70 * mib)
		}
		require.Equal(t, initial, f.seriesLimit)
	})
}

func TestJobsTakeMemoryFromReadsButNotFromSeries(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFixture(t)
		initial := f.seriesLimit
		large := f.read("a", 180*mib)
		f.jobs.used = 200 * mib
		for range 120 {
			f.collect(220 * mib)
		}
		require.Equal(t, initial, f.seriesLimit, "the limit of series")
		require.ErrorIs(t, context.Cause(large), model.ErrOverloaded)

		f.series = seriesOf(750_000)
		f.balance()
		require.Equal(t, f.sizes.Load().jobFloor(), f.jobs.capacity, "the memory for jobs in a full pool")
	})
}

func TestFlushDoesNotCancelReads(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFixture(t)
		f.series = SeriesUsage{Series: 340 * mib}
		f.jobs.used = 200 * mib
		read := f.read("a", 10*mib)
		f.collect(420 * mib)
		require.NoError(t, read.Err(), "a read while a flush explains the size of the heap")
		f.collect(450 * mib)
		require.Error(t, read.Err(), "that read after the heap has grown further")
	})
}

func TestFlushDoesNotCancelRules(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFixture(t)
		ctx, rule, err := f.reads.Admit(t.Context(), budget.Request{Class: budget.Rule})
		require.NoError(t, err)
		defer rule.Close()
		f.series = seriesOf(620_000)
		f.jobs.used = 20 * mib
		f.collect(480 * mib)
		require.NoError(t, ctx.Err(), "a rule while only a flush makes the heap exceed the limit")

		f.jobs.used = 0
		for cycles := 1; cycles <= 2; cycles++ {
			f.collect(480 * mib)
			require.NoError(t, ctx.Err(), "that rule %d collections after the flush", cycles)
		}
		f.collect(480 * mib)
		require.Error(t, ctx.Err(), "that rule if the memory is still in use afterwards")
	})
}

func TestGarbageOfARuleDoesNotCancelIt(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFixture(t)
		ctx, rule, err := f.reads.Admit(t.Context(), budget.Request{Class: budget.Rule})
		require.NoError(t, err)
		defer rule.Close()
		require.NoError(t, rule.Reserve(20*mib))
		f.series = seriesOf(620_000)
		f.collect(400 * mib)
		f.heap.InUse = 490 * mib
		f.balance()
		require.NoError(t, ctx.Err(), "a rule while the collector is behind")
		f.heap.InUse = 495 * mib
		f.balance()
		require.Error(t, ctx.Err(), "that rule while the heap is close to the limit of the container")
	})
}

func TestFlushDoesNotDisableTheGuard(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFixture(t)
		small := f.read("a", 1)
		f.jobs.used = 200 * mib
		f.collect(495 * mib)
		require.Error(t, small.Err(), "a read while the heap is close to the limit of the container")
	})
}

func TestFullHeapCancelsTheLargestRead(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFixture(t)
		large, medium, small := f.read("a", 20*mib), f.read("b", 10*mib), f.read("c", mib)
		f.collect(400 * mib)
		require.NoError(t, large.Err())

		f.collect(420 * mib)
		require.ErrorIs(t, context.Cause(large), model.ErrOverloaded)
		require.Equal(t, f.sizes.Load().cacheFloor(), f.cacheLimit)
		f.collect(420 * mib)
		require.NoError(t, medium.Err(), "this collection may have begun before the cancellation")

		f.heap.InUse = 480 * mib
		f.balance()
		require.Error(t, medium.Err(), "the heap keeps growing")
		f.collect(100 * mib)
		f.collect(100 * mib)
		require.NoError(t, small.Err())
	})
}

func TestRuleIsCanceledOnlyAboveTheLimit(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFixture(t)
		ctx, rule, err := f.reads.Admit(t.Context(), budget.Request{Class: budget.Rule})
		require.NoError(t, err)
		defer rule.Close()
		f.collect(430 * mib)
		require.NoError(t, ctx.Err())
		f.collect(480 * mib)
		require.Error(t, ctx.Err())
	})
}

func TestReadsContinueIfSeriesFillTheHeap(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFixture(t)
		f.series = seriesOf(1_200_000) // for example, after the memory limit was lowered
		small := f.read("a", mib)
		f.collect(430 * mib)
		require.NoError(t, small.Err())
	})
}

func TestSpareBytesIgnoresGarbage(t *testing.T) {
	defer debug.SetGCPercent(debug.SetGCPercent(-1))
	p := New(container(4<<30), nil)
	previousRequest := make([]byte, 128*mib)
	runtime.GC()
	runtime.KeepAlive(previousRequest)
	stale, _ := p.SpareBytes(0)
	free, _ := p.SpareBytes(stale + 64*mib)
	require.GreaterOrEqual(t, free, stale+64*mib)
}

func TestMeasurementInterval(t *testing.T) {
	for name, c := range map[string]struct {
		limit, heap, writes, jobs int64
		want                      time.Duration
	}{
		"quiet":       {limit: 4096 * mib, heap: 100 * mib, want: quietInterval},
		"small limit": {limit: 1024 * mib, heap: 100 * mib, want: idleInterval},
		"large heap":  {limit: 4096 * mib, heap: 2100 * mib, want: idleInterval},
		"writes":      {limit: 4096 * mib, writes: 1, want: idleInterval},
		"jobs":        {limit: 4096 * mib, jobs: 1, want: idleInterval},
	} {
		synctest.Test(t, func(t *testing.T) {
			f := newFixture(t)
			f.sizes.Load().Limit = c.limit
			f.writes = c.writes
			f.jobs.used = c.jobs
			f.collect(c.heap)
			require.Equal(t, c.want, f.interval(), name)

			_, read := f.reads.Hold(t.Context(), budget.Request{})
			defer read.Close()
			require.NoError(t, read.Reserve(mib))
			require.Equal(t, busyInterval, f.interval(), name)
		})
	}
}

func TestResize(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFixture(t)
		initialSeries, initialReads := f.seriesLimit, f.reads.Capacity()

		f.Resize(container(2048*mib), f.mu.consumers)
		require.Greater(t, f.seriesLimit, 4*initialSeries)
		ctx, read := f.reads.Hold(t.Context(), budget.Request{})
		defer read.Close()
		require.NoError(t, read.Reserve(600*mib))

		f.Resize(container(512*mib), f.mu.consumers)
		require.Equal(t, initialSeries, f.seriesLimit)
		require.Equal(t, initialReads, f.reads.Capacity())
		require.ErrorIs(t, context.Cause(ctx), model.ErrOverloaded, "the read no longer fits")
	})
}
