package engine

import (
	"context"
	"runtime"
	"sync"
	"sync/atomic"
	"time"
)

// parallelAfter is the duration of the remaining work above which it pays to wake other threads.
const parallelAfter = 200 * time.Microsecond

// each calls fn with the index of each shard in the part, and returns the first error. Unless parallel
// is set, it starts goroutines only if the calls so far suggest that the others will exceed parallelAfter.
func (p *part) each(ctx context.Context, parallel bool, fn func(context.Context, int) error) error {
	start := time.Now()
	for i := range p.shards {
		if parallel || isWorthParallel(time.Since(start), i, len(p.shards)-i) {
			return inParallel(ctx, runtime.GOMAXPROCS(0), i, len(p.shards), fn)
		}
		if ctx.Err() != nil {
			return context.Cause(ctx)
		}
		if err := fn(ctx, i); err != nil {
			return err
		}
	}
	return nil
}

// isWorthParallel reports whether the remaining calls should run in parallel, given the duration of those that are done.
func isWorthParallel(elapsed time.Duration, done, remaining int) bool {
	// The first call is often slow because of CPU cache misses, so it is not extrapolated in full.
	return done > 0 && remaining > 1 && elapsed*time.Duration(remaining) > parallelAfter*time.Duration(done+1)
}

// inParallel calls fn for the indexes in [from, to), and returns the first error, which cancels the other calls. The
// calling goroutine is one of the workers, and does not wait for a goroutine that starts too late to get an index.
func inParallel(ctx context.Context, workers, from, to int, fn func(context.Context, int) error) error {
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	var (
		next    atomic.Int64
		pending sync.WaitGroup
		failed  atomic.Pointer[error]
	)
	next.Store(int64(from))
	pending.Add(to - from)
	call := func(i int) {
		defer pending.Done()
		err := context.Cause(ctx)
		if err == nil {
			err = fn(ctx, i)
		}
		if err != nil {
			failed.CompareAndSwap(nil, new(err))
			cancel(err)
		}
	}
	work := func() {
		for i := int(next.Add(1)) - 1; i < to; i = int(next.Add(1)) - 1 {
			call(i)
		}
	}
	for range min(workers, to-from) - 1 {
		go work()
	}
	work()
	pending.Wait()
	if err := failed.Load(); err != nil {
		return *err
	}
	return nil
}
