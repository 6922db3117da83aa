package engine

import (
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// newFlushFixture has four shards with samples, the flush slots of eight cores, and no background work.
func newFlushFixture(t *testing.T, failpoint func(string)) *fixture {
	f := newFixture(t, Options{Shards: 4, Failpoint: failpoint})
	f.stop()
	f.wg.Wait()
	f.flushing = make(chan struct{}, 8)
	f.append(sameValue(100, start.UnixMilli(), 0))
	return f
}

func requireAllShardsFlush(t *testing.T, f *fixture) {
	t.Helper()
	flushed := make([]time.Time, 4)
	require.NoError(t, f.flushDue(t.Context(), flushed))
	require.Equal(t, slices.Repeat([]time.Time{f.clock.Now()}, 4), flushed)
	require.Equal(t, 4, f.Stats().Blocks[0])
	require.Zero(t, f.Stats().HeadSamples)
}

//tier:basic,race
func TestDueShardsAreFlushedInParallel(t *testing.T) {
	var started sync.WaitGroup
	started.Add(4)
	requireAllShardsFlush(t, newFlushFixture(t, func(name string) {
		if name == "flush-start" {
			started.Done()
			started.Wait()
		}
	}))
}

func TestConcurrentFlushesFitInMemory(t *testing.T) {
	for name, c := range map[string]struct {
		capacity int64
		short    bool
		want     int
	}{
		"ample":        {capacity: 1 << 30, want: 4},
		"limited":      {capacity: 200 << 20, want: 3},
		"none":         {capacity: 0, want: 1},
		"heap is full": {capacity: 1 << 30, short: true, want: 1},
	} {
		for caller, flush := range map[string]func(*testing.T, *fixture){
			"background": requireAllShardsFlush,
			"Flush":      func(t *testing.T, f *fixture) { assert.NoError(t, f.Flush(t.Context())) },
		} {
			t.Run(name+"/"+caller, func(t *testing.T) {
				synctest.Test(t, func(t *testing.T) {
					var started atomic.Int64
					proceed := make(chan struct{})
					f := newFlushFixture(t, func(name string) {
						if name == "flush-start" {
							started.Add(1)
							<-proceed
						}
					})
					f.DB.opts.Jobs.SetCapacity(c.capacity)
					f.DB.opts.MemoryShort = func() bool { return c.short }

					go func() {
						synctest.Wait()
						assert.EqualValues(t, c.want, started.Load())
						close(proceed)
					}()
					flush(t, f)
				})
			})
		}
	}
}
