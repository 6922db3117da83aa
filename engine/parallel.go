package engine

import (
	"context"
	"runtime"
	"sync/atomic"
	"time"

	"github.com/prometheus/prometheus/model/labels"

	"github.com/strandline-db/strandline/shard/model"
	"github.com/strandline-db/strandline/shard/model/budget"
)

// parallelAfter is the duration of the remaining work above which it pays to wake other threads.
const parallelAfter = 200 * time.Microsecond

// shardSearchBytes is the typical memory of a search in one shard, apart from its result: a few index pages and postings.
const shardSearchBytes = 1 << 20

// forRequests returns a part whose workers have memory for the matchers of the requests. Each concurrent use of a
// regular expression can need about as much memory as its compiled program.
func (p *part) forRequests(reqs ...*model.SelectRequest) *part {
	var largest int64
	for _, req := range reqs {
		for _, m := range req.Matchers {
			if m.Type == labels.MatchRegexp || m.Type == labels.MatchNotRegexp {
				largest = max(largest, budget.RegexpBytes(m.Value))
			}
		}
	}
	if largest == 0 {
		return p
	}

	sized := *p
	sized.regexpBytes = largest
	return &sized
}

// each calls fn with the index of each shard in the part, and returns the first error. Unless parallel
// is set, it starts goroutines only if the calls so far suggest that the others will exceed parallelAfter.
func (p *part) each(ctx context.Context, parallel bool, fn func(context.Context, int) error) error {
	start := time.Now()
	for i := range p.shards {
		if parallel || isWorthParallel(time.Since(start), i, len(p.shards)-i) {
			workers := budget.NewWorkers(budget.Of(ctx), budget.WorkerOptions{Max: runtime.GOMAXPROCS(0), Bytes: shardSearchBytes + p.regexpBytes})
			return inParallel(ctx, workers, i, len(p.shards), fn)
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

// inParallel calls fn for the indexes in [from, to), and closes the workers. It returns the first error, which cancels
// the other calls.
func inParallel(ctx context.Context, workers *budget.Workers, from, to int, fn func(context.Context, int) error) error {
	defer workers.Close()
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)

	var first atomic.Pointer[error]
	_, err := workers.Run(to-from, func(_ *budget.Worker, i int) error {
		err := context.Cause(ctx)
		if err == nil {
			err = fn(ctx, from+i)
		}
		if err == nil {
			return nil
		}
		first.CompareAndSwap(nil, new(err)) // The canceled calls may return before this one.
		cancel(err)
		return *first.Load()
	})
	return err
}
