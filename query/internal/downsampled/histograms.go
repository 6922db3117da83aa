package downsampled

import (
	"slices"

	"github.com/strandline-db/strandline/shard/model"
	"github.com/strandline-db/strandline/shard/model/temporality"
)

// Estimates returns the estimates in columns. If the floats have none, it returns one for the last downsampled
// native histogram, if there is any.
func Estimates(c *model.Columns) []model.Estimate {
	if len(c.Estimates) > 0 {
		return c.Estimates
	}
	for _, h := range slices.Backward(c.Hist) {
		if temporality.Start(h.ST) == temporality.DownsampledStart {
			return estimateAt(h.T)
		}
	}
	if c.Histograms == nil {
		return nil
	}
	for i, st := range slices.Backward(c.Histograms.ST) {
		if temporality.Start(st) == temporality.DownsampledStart {
			return estimateAt(c.Histograms.T[i])
		}
	}
	return nil
}

func estimateAt(t int64) []model.Estimate {
	return []model.Estimate{{MinT: t, MaxT: t, Before: model.DownsampleStart(t) + model.DownsampleInterval}}
}
