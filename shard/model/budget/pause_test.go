package budget_test

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/strandline-db/strandline/shard/model"
	"github.com/strandline-db/strandline/shard/model/budget"
)

// attempt calls fn in the background. The result is empty while fn is blocked.
func attempt(fn func() error) <-chan error {
	result := make(chan error, 1)
	go func() { result <- fn() }()
	synctest.Wait()
	return result
}

func TestPauseStopsLargeReads(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := budget.New(budget.Options{Bytes: 200 * mib})
		_, growing := hold(t, b, budget.Client, "a", 0)
		_, streaming := hold(t, b, budget.Rule, "b", 0)
		buffer := budget.Meter{Read: streaming}
		require.NoError(t, buffer.GrowTo(10*mib))

		resume := b.Pause()
		grown := attempt(func() error { return growing.Reserve(20 * mib) })
		reused := attempt(func() error { return buffer.GrowTo(mib) })
		require.Empty(t, grown)
		require.Empty(t, reused)
		require.GreaterOrEqual(t, b.Used(), int64(30*mib), "a paused reservation is charged")

		resume()
		require.NoError(t, <-grown)
		require.NoError(t, <-reused)
	})
}

func TestPausedReadIsCanceledOnlyIfUrgent(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := budget.New(budget.Options{Bytes: 200 * mib})
		_, r := hold(t, b, budget.Client, "a", 10*mib)
		resume := b.Pause()
		defer resume()
		result := attempt(func() error { return r.Reserve(1) })
		require.Empty(t, result)
		time.Sleep(time.Second)
		require.False(t, b.CancelLargest(false))
		require.True(t, b.CancelLargest(true))
		require.ErrorIs(t, <-result, model.ErrOverloaded)
	})
}

func TestAFewSmallReadsPerClientBeginDuringAPause(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := budget.New(budget.Options{Bytes: 200 * mib})
		smallRead := func(class budget.Class, client string) <-chan error {
			return attempt(func() error {
				_, r, err := b.Admit(t.Context(), budget.Request{Class: class, Client: client})
				if err != nil {
					return err
				}
				defer r.Close()
				return r.Reserve(mib)
			})
		}
		resume := b.Pause()
		defer resume()
		for range 4 {
			require.NoError(t, <-smallRead(budget.Client, "a"))
		}
		require.Empty(t, smallRead(budget.Client, "a"), "the fifth read of a client")
		require.Equal(t, budget.Queued, b.Status().Reads[0].State)
		require.NoError(t, <-smallRead(budget.Client, "b"))
		require.NoError(t, <-smallRead(budget.Rule, "a"))
	})
}

func TestWaitForMemoryDoesNotExpireDuringAPause(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := budget.New(budget.Options{Bytes: 100 * mib})
		holderCtx, holder := hold(t, b, budget.Client, "a", 70*mib)
		_, waiter := hold(t, b, budget.Client, "b", 0)
		result := attempt(func() error { return waiter.Reserve(30 * mib) })

		resume := b.Pause()
		time.Sleep(time.Minute)
		require.Empty(t, result)
		require.NoError(t, holderCtx.Err(), "a read that has had no time to finish")
		resume()
		holder.Close()
		require.NoError(t, <-result)
	})
}

func TestPauseStopsJobsUnlessTheyBlockWrites(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		jobs := budget.NewJobs(budget.JobOptions{})
		reserve := func(ctx context.Context) error { return budget.Of(ctx).Reserve(10 * mib) }
		resume := jobs.Pause()
		flushed := attempt(func() error { return jobs.Run(t.Context(), budget.JobFlush, 0, reserve) })
		require.Empty(t, flushed)
		require.NoError(t, jobs.Run(t.Context(), budget.JobSplit, 1, reserve))
		resume()
		require.NoError(t, <-flushed)
	})
}

func TestReservationOfACanceledJobSucceedsDuringAPause(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		jobs := budget.NewJobs(budget.JobOptions{})
		resume := jobs.Pause()
		defer resume()
		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		err := jobs.Run(ctx, budget.JobCompaction, 0, func(ctx context.Context) error { return budget.Of(ctx).Reserve(10 * mib) })
		require.NoError(t, err)
	})
}
