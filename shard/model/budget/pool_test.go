// With the race detector, sync.Pool drops values at random, so a Pool does not retain them reliably.

//go:build !race

package budget_test

import (
	"runtime"
	"sync"
	"testing"
	"weak"

	"github.com/stretchr/testify/require"

	"github.com/strandline-db/strandline/shard/model/budget"
)

type buffer [64]byte

func TestPoolDoesNotGrowWithCores(t *testing.T) {
	defer runtime.GOMAXPROCS(runtime.GOMAXPROCS(64))
	var mu sync.Mutex // so that only one buffer is in use
	created := 0
	pool := budget.Pool[buffer]{New: func() *buffer {
		created++
		return new(buffer)
	}}

	var wg sync.WaitGroup
	for range 64 {
		wg.Go(func() {
			for range 100 {
				mu.Lock()
				pool.Put(pool.Get())
				mu.Unlock()
				runtime.Gosched()
			}
		})
	}
	wg.Wait()
	require.Equal(t, 1, created)
}

func TestPoolFreesOnlyUnusedValues(t *testing.T) {
	var pool budget.Pool[buffer]
	unused, used := new(buffer), new(buffer)
	pool.Put(unused)
	pool.Put(used)
	watched := weak.Make(unused)

	for range 3 {
		runtime.GC()
		require.Same(t, used, pool.Get())
		pool.Put(used)
	}
	require.Nil(t, watched.Value())
	require.Same(t, used, pool.Get())
	require.Nil(t, pool.Get())
}
