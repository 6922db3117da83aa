package importplan

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/strandline-db/strandline/cmd/strandline/internal/overlap"
)

//tier:long
func TestOverlapWarnsAfterSeriesWereEvicted(t *testing.T) {
	f := overlapFilter{skip: true, samples: 1, series: 1}
	for hash := range uint64(2 * overlap.CacheGeneration) {
		f.progress.Put(hash, seriesProgress{})
	}
	require.NotContains(t, f.finding().Text, "out-of-order")
	f.progress.Put(2*overlap.CacheGeneration, seriesProgress{})
	require.Contains(t, f.finding().Text, "can include out-of-order samples")
}

func TestSparseOverlapIsReported(t *testing.T) {
	const hour = 3_600_000
	f := overlapFilter{skip: true}
	f.compare(1, &lookup{key: keyWith("__name__", "m"), source: []int64{0, hour, 2 * hour}, stored: []int64{7, hour + 7}})
	findings := f.findings()
	require.Len(t, findings, 1)
	require.False(t, findings[0].Routine)
	require.Contains(t, findings[0].Text, `adds 2 samples between the destination's own, such as in {__name__="m"}`)
}
