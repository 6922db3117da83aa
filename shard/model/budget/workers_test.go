package budget_test

import (
	"errors"
	"math/rand/v2"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/strandline-db/strandline/shard/model/budget"
)

const cores = 64

// crew runs tasks that grow the buffer of their worker, as the reads of series do. It must be used with synctest.
type crew struct {
	*budget.Workers
	read    *budget.Read
	buffers [cores]budget.Meter

	mu struct {
		sync.Mutex
		finishing, maxFinishing int // tasks that have all their memory
	}
}

func newCrew(read *budget.Read) *crew {
	c := &crew{read: read}
	c.Workers = budget.NewWorkers(read, budget.WorkerOptions{Max: cores, Discard: func(i int) { c.buffers[i].ReleaseTo(0) }})
	return c
}

// task grows the buffer of a worker in ten steps.
func (c *crew) task(w *budget.Worker, bytes int) error {
	buffer := &c.buffers[w.Index()]
	buffer.Read = c.read
	buffer.Worker = w
	for step := range 10 {
		time.Sleep(time.Millisecond)
		if err := buffer.GrowTo(bytes / 10 * (step + 1)); err != nil {
			return err
		}
	}

	c.countFinishing(1)
	time.Sleep(time.Second)
	c.countFinishing(-1)
	return nil
}

func (c *crew) countFinishing(n int) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.mu.finishing += n
	c.mu.maxFinishing = max(c.mu.maxFinishing, c.mu.finishing)
}

// runAll runs a task for each size, and returns the maximum number that had their memory concurrently.
func (c *crew) runAll(t *testing.T, sizes []int) int {
	t.Helper()
	c.mu.maxFinishing = 0
	calls := make([]atomic.Int32, len(sizes))
	started, err := c.Run(len(sizes), func(w *budget.Worker, i int) error {
		calls[i].Add(1)
		return c.task(w, sizes[i])
	})
	require.NoError(t, err)
	require.Equal(t, len(sizes), started)
	for i := range calls {
		require.EqualValues(t, 1, calls[i].Load(), "calls of task %d", i)
	}
	return c.mu.maxFinishing
}

func sizes(n, bytes int) []int { return slices.Repeat([]int{bytes}, n) }

func TestWorkersUseOnlySpareMemory(t *testing.T) {
	for name, c := range map[string]struct {
		capacity        int64
		atLeast, atMost int
	}{
		"ample":    {capacity: 100_000 * mib, atLeast: cores, atMost: cores},
		"limited":  {capacity: 400 * mib, atLeast: 4, atMost: 7},
		"one task": {capacity: 16 * mib, atLeast: 1, atMost: 1},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				b := budget.New(budget.Options{Bytes: c.capacity})
				_, read := hold(t, b, budget.Client, "a", 0)
				concurrent := newCrew(read).runAll(t, sizes(200, 10*mib))
				require.GreaterOrEqual(t, concurrent, c.atLeast)
				require.LessOrEqual(t, concurrent, c.atMost)
				require.Zero(t, b.Status().Failures)
			})
		})
	}
}

// The first tasks are small, so all workers start. Two of the later ones would not fit together.
func TestWorkersSurviveTasksThatAreLargerThanExpected(t *testing.T) {
	for seed := range uint64(10) {
		synctest.Test(t, func(t *testing.T) {
			r := rand.New(rand.NewPCG(seed, 1))
			b := budget.New(budget.Options{Bytes: 400 * mib})
			_, read := hold(t, b, budget.Client, "a", 0)
			c := newCrew(read)
			require.Equal(t, cores, c.runAll(t, sizes(100, 100)))

			large := make([]int, 100)
			for i := range large {
				large[i] = r.IntN([]int{mib, 20 * mib, 200 * mib}[r.IntN(3)])
			}
			c.runAll(t, large)
			require.Zero(t, b.Status().Failures)
		})
	}
}

func TestHelpersYieldToAWaitingRead(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := budget.New(budget.Options{Bytes: 400 * mib})
		_, read := hold(t, b, budget.Rule, "a", 0)
		var wg sync.WaitGroup
		wg.Go(func() { newCrew(read).runAll(t, sizes(100, 10*mib)) })
		time.Sleep(5 * time.Second)
		require.Greater(t, b.Used(), int64(40*mib))

		hold(t, b, budget.Rule, "b", 290*mib)
		_, waiting := hold(t, b, budget.Client, "d", 0)
		require.NoError(t, waiting.Reserve(90*mib))
		wg.Wait()
		require.Zero(t, b.Status().Failures)
	})
}

func TestClosingAReadReturnsItsGrants(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := budget.New(budget.Options{Bytes: 400 * mib})
		ctx, _ := hold(t, b, budget.Client, "a", 0)
		for range 10 {
			_, part := budget.Part(ctx)
			require.GreaterOrEqual(t, newCrew(part).runAll(t, sizes(20, 10*mib)), 4)
			part.Close()
		}
	})
}

func TestHelpersDoNotCountForThePeakOfARule(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := budget.New(budget.Options{Bytes: 4000 * mib})
		_, read := hold(t, b, budget.Rule, "a", 0)
		require.Greater(t, newCrew(read).runAll(t, sizes(100, 10*mib)), 20)
		read.Close()
		require.Less(t, b.TakeRulePeak(), int64(16*mib))
	})
}

func TestErrorEndsSuspendedWorkers(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		_, read := hold(t, budget.New(budget.Options{Bytes: 100 * mib}), budget.Client, "a", 0)
		c, failure := newCrew(read), errors.New("failure")
		started, err := c.Run(100, func(w *budget.Worker, _ int) error {
			if w.Index() > 0 {
				return c.task(w, 50*mib)
			}
			time.Sleep(time.Minute)
			return failure
		})
		require.Same(t, failure, err)
		require.Equal(t, 2, started)
	})
}

func TestStoppedWorkersHaveRunTheFirstTasks(t *testing.T) {
	workers := budget.NewWorkers(nil, budget.WorkerOptions{Max: 8})
	for stopAt := range 200 {
		var calls [10_000]atomic.Int32
		started, err := workers.Run(len(calls), func(_ *budget.Worker, i int) error {
			calls[i].Add(1)
			if i >= stopAt {
				workers.Stop()
			}
			return nil
		})
		require.NoError(t, err)
		require.Greater(t, started, stopAt)
		require.LessOrEqual(t, started, stopAt+8)
		for i := range started + 8 {
			require.Equal(t, i < started, calls[i].Load() == 1, "task %d of %d", i, started)
		}
	}
}
