package importplan

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/strandline-db/strandline/cmd/strandline/internal/overlap"
)

func TestOverlapWarnsAfterSeriesWereEvicted(t *testing.T) {
	f := overlapFilter{skip: true, samples: 1, series: 1}
	for hash := range uint64(2 * overlap.CacheGeneration) {
		f.progress.Put(hash, seriesProgress{})
	}
	require.NotContains(t, f.finding().Text, "out-of-order")
	f.progress.Put(2*overlap.CacheGeneration, seriesProgress{})
	require.Contains(t, f.finding().Text, "can include out-of-order samples")
}
