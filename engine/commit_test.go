package engine

import (
	"context"
	"math/rand/v2"
	"runtime"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/prometheus/prometheus/model/labels"
	"github.com/stretchr/testify/require"
	"golang.org/x/sync/errgroup"

	"github.com/strandline-db/strandline/shard/model"
	"github.com/strandline-db/strandline/wal/vfs"
)

// The other shards apply a large batch while the first is blocked, but readers see none of it before it is complete.
//
//tier:basic,race
func TestLargeBatchIsAppliedInParallel(t *testing.T) {
	if runtime.GOMAXPROCS(0) == 1 {
		t.Skip("requires two cores")
	}
	const series = bytesPerApplier / 2
	f := newFixture(t, Options{Shards: 4})
	for n := range 3 {
		last := f.shards()[3]
		applied := last.Applied()
		held := f.shards()[0].Hold()
		var g errgroup.Group
		g.Go(func() error {
			_, err := f.Append(t.Context(), sameValue(series, start.UnixMilli(), n))
			return err
		})
		for last.Applied() == applied {
			runtime.Gosched()
		}
		g.Go(func() error {
			f.oneInstant(series)
			return nil
		})
		runtime.Gosched()
		held.Fix(nil)
		require.NoError(t, g.Wait())
	}
	require.EqualValues(t, 3*series, f.Stats().HeadSamples)
}

// A small write has the shortest path to the disk. It must still return at its deadline, and never before its fsync.
func TestSmallWriteTimesOutOnStalledDisk(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var stalled atomic.Bool
		resumed := make(chan struct{})
		disk := vfs.NewMem()
		f := newFixture(t, Options{FS: vfs.NewFault(disk, func(op vfs.Op) error {
			if stalled.Load() && op.Kind == vfs.OpSync && strings.HasSuffix(op.Path, ".wal") {
				<-resumed
			}
			return nil
		})})
		write := func(name string) error {
			ctx, cancel := context.WithTimeout(t.Context(), time.Second)
			defer cancel()
			return f.Write(ctx, labels.FromStrings("__name__", name), start, 1)
		}
		require.NoError(t, write("before"))

		stalled.Store(true)
		require.ErrorIs(t, write("stalled"), model.ErrOverloaded)
		require.ErrorIs(t, write("queued"), model.ErrOverloaded)
		require.Len(t, f.read(), 1, "a sample must not be visible before it is durable")

		close(resumed)
		require.NoError(t, write("after"))

		afterCrash := disk.CrashClone(rand.New(rand.NewPCG(1, 1)), 0)
		f.close()
		f.opts.FS = afterCrash
		f.open()
		require.Contains(t, f.read(), `{__name__="before"}`)
		require.Contains(t, f.read(), `{__name__="after"}`)
	})
}

// A small batch must not overtake a large one that is still being applied.
//
//tier:basic,race
func TestSmallBatchIsAppliedAfterLargeOne(t *testing.T) {
	const series = bytesPerApplier / 2
	f := newFixture(t, Options{Shards: 1})
	f.append(sameValue(series, start.UnixMilli(), 0))
	large := sameValue(series, start.UnixMilli(), 1)
	small := sameValue(1, start.UnixMilli(), 1)
	small.V[0] = 2

	var g errgroup.Group
	f.applying.Lock()
	for _, b := range []*model.Batch{large, small} {
		last := f.log.Last(0)
		g.Go(func() error {
			_, err := f.Append(t.Context(), b)
			return err
		})
		for f.log.Last(0) == last {
			runtime.Gosched()
		}
	}
	f.applying.Unlock()

	require.NoError(t, g.Wait())
	require.Equal(t, f.log.Last(0), f.shards()[0].Applied())
	require.Equal(t, []float64{0, 2}, f.read()[`{__name__="m", i="0"}`].V)
}
