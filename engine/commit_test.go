package engine

import (
	"runtime"
	"testing"

	"github.com/stretchr/testify/require"
	"golang.org/x/sync/errgroup"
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
