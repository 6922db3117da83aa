package bucketdata

import (
	"math"

	"github.com/prometheus/prometheus/model/histogram"

	"github.com/strandline-db/strandline/shard/model"
	"github.com/strandline-db/strandline/shard/model/temporality"
)

// The counter aggregate of a histogram equals the raw samples only until the first reset of its chunk, and Thanos does
// not store the last raw sample. PromQL would count the drop to the next chunk as a reset, and with it all earlier
// observations again. This file therefore restores the resets. The counter aggregate gives the increases, and the
// mean of each window gives the level of the raw samples.

// histogramWindow describes the native histograms of a window. The histograms of a chunk have the same buckets.
type histogramWindow struct {
	mean, counter *histogram.FloatHistogram
	increase      *histogram.FloatHistogram // since the previous window; zero in the first one
}

// histogramAggregates returns the windows of a chunk of native histograms.
func histogramAggregates(counts, sums, counters []point, resolution int64) (*aggregates, error) {
	a := &aggregates{}
	for i, count := range counts {
		mean, err := withBucketsOf(sums[i].h.Copy().Div(count.v), counters[i].h)
		if err != nil {
			return nil, err
		}
		counter, err := withBucketsOf(counters[i].h, mean)
		if err != nil {
			return nil, err
		}
		h := histogramWindow{mean: mean, counter: counter, increase: counter.Copy().Mul(0)}
		start := floor(count.t, resolution)
		if i > 0 {
			h.increase = plus(counter, a.histograms[i-1].counter, -1)
			start = max(start, counts[i-1].t+1)
		}
		w := window{chunk: a, index: i, maxT: count.t}
		w.place(count.v, start, start)
		a.windows = append(a.windows, w)
		a.histograms = append(a.histograms, h)
	}
	a.isGauge = counters[0].h.CounterResetHint == histogram.GaugeType
	if resolution == hour {
		a.removeSpikes()
	}
	return a, nil
}

// withBucketsOf returns a copy of h that also has the buckets of other, and no reset hint.
func withBucketsOf(h, other *histogram.FloatHistogram) (*histogram.FloatHistogram, error) {
	union, _, _, err := h.Copy().Add(other.Copy().Mul(0))
	if err != nil {
		return nil, err
	}
	union.CounterResetHint = histogram.UnknownCounterReset
	return union, nil
}

// combine applies a function to the corresponding fields of two histograms of a chunk.
func combine(a, b *histogram.FloatHistogram, f func(a, b float64) float64) *histogram.FloatHistogram {
	h := a.Copy()
	h.Count = f(a.Count, b.Count)
	h.Sum = f(a.Sum, b.Sum)
	h.ZeroCount = f(a.ZeroCount, b.ZeroCount)
	for i := range min(len(a.PositiveBuckets), len(b.PositiveBuckets)) {
		h.PositiveBuckets[i] = f(a.PositiveBuckets[i], b.PositiveBuckets[i])
	}
	for i := range min(len(a.NegativeBuckets), len(b.NegativeBuckets)) {
		h.NegativeBuckets[i] = f(a.NegativeBuckets[i], b.NegativeBuckets[i])
	}
	return h
}

// plus returns a + factor*b.
func plus(a, b *histogram.FloatHistogram, factor float64) *histogram.FloatHistogram {
	return combine(a, b, func(a, b float64) float64 { return a + factor*b })
}

// removeSpikes corrects a 1h chunk. Thanos computes it from 5m chunks, and counts the drops between them as resets.
// Such a window has an increase of the whole level, although the means continue to rise.
func (a *aggregates) removeSpikes() {
	for i := 1; i+1 < len(a.histograms); i++ {
		before, h, after := &a.histograms[i-1], &a.histograms[i], &a.histograms[i+1]
		plausible := max(before.mean.Count, after.mean.Count-before.mean.Count, 2*after.increase.Count)
		if h.increase.Count < plausible || !a.followsReset(i) || h.mean.DetectReset(before.mean) {
			continue
		}
		if !after.mean.DetectReset(h.mean) {
			h.increase = plus(after.mean, before.mean, -1).Mul(0.5)
		} else if rise := plus(h.mean, before.mean, -1); rise.Count <= 1.25*before.increase.Count { // not a burst before a crash
			h.increase = rise
		}
	}
}

// followsReset reports whether the counter aggregate before window i is above the raw samples of that window.
func (a *aggregates) followsReset(i int) bool {
	return i > 0 && a.histograms[i].mean.DetectReset(a.histograms[i-1].counter)
}

// mayReset reports whether window i can have a reset: the level of the next window is no more than their increases.
func (a *aggregates) mayReset(i int) bool {
	h := a.histograms
	switch {
	case i+1 == len(h):
		return true
	case i == 0: // Its increase is unknown.
		return !a.mayReset(1)
	}
	return h[i+1].mean.Count <= h[i].increase.Count+h[i+1].increase.Count
}

// appendHistograms appends the samples for consecutive windows of a chunk.
func (a *aggregates) appendHistograms(dst []model.HistogramSample, windows []*window) []model.HistogramSample {
	first := len(dst)
	if a.isGauge {
		for _, w := range windows {
			mean := a.histograms[w.index].mean
			mean.CounterResetHint = histogram.GaugeType
			dst = append(dst, model.HistogramSample{T: w.maxT, FH: mean})
		}
	} else {
		dst = append(dst, a.counterSamples(windows)...)
	}
	for i := first; i < len(dst); i++ {
		dst[i].ST = temporality.DownsampledStart
	}
	return dst
}

// counterSamples returns a sample in the middle and at the end of each window. A reset requires both, and PromQL
// extrapolates correctly only from evenly spaced samples. If the level is an estimate, the last window has only its
// mean, because that cannot exceed the samples that follow.
func (a *aggregates) counterSamples(windows []*window) (samples []model.HistogramSample) {
	first := windows[0].index
	estimated := a.followsReset(first)
	sinceReset := 0 // index in samples
	var previous *histogram.FloatHistogram
	for k, w := range windows {
		i, h := w.index, &a.histograms[w.index]
		end := h.counter
		if estimated {
			end = a.estimateEnd(i, previous)
		}
		middle := model.HistogramSample{T: w.minT + (w.maxT-w.minT)/2}
		hasNext := i+1 < len(a.histograms)
		falls := hasNext && end.Count > a.histograms[i+1].mean.Count
		switch {
		case falls && a.mayReset(i):
			if previous == nil && h.mean.Count <= end.Count { // The peak must not be below the samples of another source.
				previous = h.mean
			}
			middle.FH, end = a.splitAtReset(i, end)
			estimated = true
		case k == len(windows)-1 && (estimated || a.followsReset(i)) && !a.hasFinalReset(i):
			middle.FH = h.mean
			samples = append(samples, middle)
			limitToLast(samples[sinceReset:])
			return samples
		case previous != nil:
			middle.FH = plus(end, h.increase, -0.5)
		case hasNext && !falls && !end.DetectReset(h.mean):
			middle.FH = h.mean
		}
		if previous != nil { // Rounding errors must not cause a reset.
			middle.FH = combineCounts(middle.FH, previous, math.Max)
		}
		if middle.FH != nil && middle.T < w.maxT {
			samples = append(samples, middle)
		}
		if end.CounterResetHint == histogram.CounterReset {
			sinceReset = len(samples)
		}
		samples = append(samples, model.HistogramSample{T: w.maxT, FH: end})
		previous = end
	}
	return samples
}

// estimateEnd returns the last sample of window i without its own resets. previous is that of window i-1, or nil.
func (a *aggregates) estimateEnd(i int, previous *histogram.FloatHistogram) *histogram.FloatHistogram {
	h := &a.histograms[i]
	switch {
	case previous != nil:
		return plus(h.increase, previous, 1)
	case a.mayReset(i) && h.mean.Count < a.histograms[i-1].mean.Count:
		return h.increase
	}
	return plus(h.mean, h.increase, 0.5)
}

// hasFinalReset reports whether window i ends the chunk and has a reset, which the next chunk then shows.
func (a *aggregates) hasFinalReset(i int) bool {
	h := a.histograms
	return i > 0 && i+1 == len(h) && h[i].mean.Count < h[i-1].mean.Count && !a.mayReset(i-1)
}

// splitAtReset returns the samples before the reset of window i and at its end. level is the latter without the reset.
func (a *aggregates) splitAtReset(i int, level *histogram.FloatHistogram) (peak, restart *histogram.FloatHistogram) {
	increase, next := a.histograms[i].increase, &a.histograms[i+1]
	observations := increase
	if i == 0 {
		observations = next.mean
	}
	share := 0.0
	if observations.Count > 0 {
		share = max(0, min((next.mean.Count-next.increase.Count/2)/observations.Count, 1))
	}
	restart = observations.Copy().Mul(share)
	restart.CounterResetHint = histogram.CounterReset
	return plus(level, increase, -share), restart
}

// combineCounts is like combine, but keeps the sum of a, which cannot indicate a reset.
func combineCounts(a, b *histogram.FloatHistogram, f func(a, b float64) float64) *histogram.FloatHistogram {
	h := combine(a, b, f)
	h.Sum = a.Sum
	return h
}

// limitToLast lowers the buckets that exceed those of the last sample, because they would look like a reset.
func limitToLast(samples []model.HistogramSample) {
	last := samples[len(samples)-1].FH
	for i, s := range samples {
		samples[i].FH = combineCounts(s.FH, last, math.Min)
	}
}
