package ingest

import (
	"slices"

	"github.com/prometheus/prometheus/model/value"

	"github.com/strandline-db/strandline/server/internal/interleaving"
	"github.com/strandline-db/strandline/shard/model"
	"github.com/strandline-db/strandline/shard/model/temporality"
)

// rejectSamples removes individual samples from the batch, and returns the position of the first series that has lost
// one, or -1. All series keep their positions. The batch is copied, because it can share its columns with the input.
func (w *stagedBatch) rejectSamples(reason error, isRejected func(series int, x interleaving.Sample) bool) (first int) {
	b := w.Batch
	kept := model.Batch{Series: slices.Clone(b.Series), Exemplars: b.Exemplars, Metadata: b.Metadata, Refs: b.Refs}

	first = -1
	for i, s := range b.Series {
		out := &kept.Series[i]
		out.From, out.HFrom = len(kept.T), len(kept.Hist)
		for k := s.From; k < s.To; k++ {
			if isRejected(i, floatSample(b.T[k], b.StartAt(k), b.V[k])) {
				continue
			}
			kept.T = append(kept.T, b.T[k])
			kept.V = append(kept.V, b.V[k])
			kept.ST = append(kept.ST, b.StartAt(k))
		}
		for _, h := range b.Hist[s.HFrom:s.HTo] {
			if !isRejected(i, histogramSample(h)) {
				kept.Hist = append(kept.Hist, h)
			}
		}
		out.To, out.HTo = len(kept.T), len(kept.Hist)

		if sampleCount(*out) == sampleCount(s) {
			continue
		}
		if sampleCount(*out) == 0 {
			out.ETo = out.EFrom
		}
		if first < 0 {
			first = i
		}
		w.rejected = append(w.rejected, model.Rejection{Series: i, Err: reason})
	}

	w.Batch = &kept
	return first
}

func sampleCount(s model.BatchSeries) int { return s.To - s.From + s.HTo - s.HFrom }

// floatSample converts a sample with a start timestamp in its stored form.
func floatSample(t, storedStart int64, v float64) interleaving.Sample {
	return interleaving.Sample{T: t, Start: temporality.Start(storedStart), V: v}
}

// histogramSample uses the count as the value, except for a stale marker, which keeps its NaN.
func histogramSample(h model.HistogramSample) interleaving.Sample {
	var count, sum float64
	if h.FH != nil {
		count, sum = h.FH.Count, h.FH.Sum
	} else {
		count, sum = float64(h.H.Count), h.H.Sum
	}

	if value.IsStaleNaN(sum) {
		return floatSample(h.T, h.ST, sum)
	}
	return floatSample(h.T, h.ST, count)
}
