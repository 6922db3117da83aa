package temporality

import (
	"math"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestStoredValues(t *testing.T) {
	const start, at = 1_700_000_000_000, 1_700_000_060_000
	require.Equal(t, int64(start), Record(Unrecorded, at, start))
	require.Equal(t, int64(1<<45+start), Record(Delta, at, start))
	require.Equal(t, int64(2<<45+start), Record(Cumulative, at, start))
	require.Equal(t, int64(3<<45+start), Record(Unspecified, at, start))
	require.Equal(t, int64(1<<45+at-1), Record(Delta, at, 0))
	require.Zero(t, Record(Cumulative, at, 0))
	for _, stored := range []int64{0, -1, math.MinInt64, start, start * 1e3, start * 1e6} { // with wrong units
		require.Equal(t, Unrecorded, Of(stored), stored)
		require.Equal(t, stored, Start(stored))
	}
}

func FuzzRecord(f *testing.F) {
	f.Add(uint8(Delta), int64(2000), int64(1000))
	f.Add(uint8(Delta), int64(-5), int64(0))
	f.Add(uint8(Cumulative), int64(2000), int64(1<<45))
	f.Add(uint8(Unspecified), int64(math.MaxInt64), int64(math.MinInt64))
	f.Fuzz(func(t *testing.T, k uint8, at, start int64) {
		kind := Kind(k % 4)
		stored := Record(kind, at, start)
		require.Equal(t, Of(stored) == Delta, IsDelta(stored))
		require.Equal(t, stored, Start(stored)+Of(stored).Offset())
		if 0 < start && start < min(at, 1<<45) {
			require.Equal(t, kind, Of(stored))
			require.Equal(t, start, Start(stored))
		}
	})
}
