package bucketdata

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/strandline-db/strandline/cmd/strandline/internal/migrate/bucketdata/buckettest"
	"github.com/strandline-db/strandline/shard/model"
)

func increaseOfHistograms(samples []model.HistogramSample) (increase float64) {
	for i := 1; i < len(samples); i++ {
		increase += samples[i].FH.Count
		if !samples[i].FH.DetectReset(samples[i-1].FH) {
			increase -= samples[i-1].FH.Count
		}
	}
	return increase
}

func TestHistogramResetCausesNoSpike(t *testing.T) {
	const perHour, hours = hour / scrapeInterval, 60
	// The resets are around the ends of chunks and of the first step, and between them.
	resets := []int{7, 130, 250, 5*perHour + 110, 12*perHour - 7, 12*perHour + 7, 30*perHour - 7, 30*perHour + 7, 47*perHour - 9, 48*perHour - 7, 48 * perHour}
	for _, resolution := range []int64{fiveMinutes, hour} {
		for _, at := range resets {
			samples := buckettest.Samples(epoch+4000, epoch+hours*hour, scrapeInterval, func(i int) float64 {
				if i < at {
					return 1e6 + float64(15*i)
				}
				return float64(15 * (i - at + 1))
			})
			var raw model.Columns
			chunks := buckettest.HistogramChunks(t, samples, resolution)
			for _, s := range []*step{{minT: epoch, maxT: epoch + 30*hour}, {minT: epoch + 30*hour, maxT: epoch + hours*hour}} {
				d := downsampled{resolution: resolution}
				for _, m := range chunks {
					require.NoError(t, d.addChunk(m.Chunk.Bytes(), s))
				}
				require.True(t, addHistograms(&raw, d.windows))
			}
			seconds := float64(raw.Hist[len(raw.Hist)-1].T-raw.Hist[0].T) / 1000
			require.InDelta(t, seconds, increaseOfHistograms(raw.Hist), float64(resolution/1000), "reset at sample %d, resolution %d", at, resolution)
		}
	}
}
