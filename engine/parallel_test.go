package engine

import (
	"context"
	"errors"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/strandline-db/strandline/shard/model/budget"
)

func fourWorkers() *budget.Workers { return budget.NewWorkers(nil, budget.WorkerOptions{Max: 4}) }

func TestSmallReadsStayOnOneGoroutine(t *testing.T) {
	require.False(t, isWorthParallel(time.Second, 0, 8), "nothing has been measured yet")
	require.False(t, isWorthParallel(40*time.Microsecond, 1, 7), "only the first shard was slow")
	require.False(t, isWorthParallel(120*time.Microsecond, 4, 4), "the remaining shards are quick")
	require.False(t, isWorthParallel(time.Second, 7, 1), "one shard cannot be divided")
	require.True(t, isWorthParallel(100*time.Microsecond, 1, 7))
}

func TestInParallel(t *testing.T) {
	var calls [8]atomic.Int64
	require.NoError(t, inParallel(t.Context(), fourWorkers(), 2, len(calls), func(_ context.Context, i int) error {
		calls[i].Add(1)
		return nil
	}))
	for i := range calls {
		require.EqualValues(t, min(i/2, 1), calls[i].Load(), "calls for index %d", i)
	}

	failure := errors.New("failure")
	var running atomic.Int64
	err := inParallel(t.Context(), fourWorkers(), 0, 8, func(ctx context.Context, i int) error {
		running.Add(1)
		defer running.Add(-1)
		if i == 0 {
			return failure
		}
		<-ctx.Done()
		return ctx.Err()
	})
	require.Same(t, failure, err, "the first error cancels the other calls and is returned")
	require.Zero(t, running.Load(), "all calls have returned")

	ctx, cancel := context.WithCancelCause(t.Context())
	cancel(failure)
	require.Same(t, failure, inParallel(ctx, fourWorkers(), 0, 8, func(context.Context, int) error { return nil }), "skipped calls are not a success")
}
