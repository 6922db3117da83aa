package model

import (
	"math"
	"slices"
	"testing"

	"github.com/prometheus/prometheus/model/histogram"
	"github.com/prometheus/prometheus/model/value"
)

func TestConvertHistograms(t *testing.T) {
	const unknown, notReset = histogram.UnknownCounterReset, histogram.NotCounterReset
	sample := func(ts int64, hint histogram.CounterResetHint, buckets ...float64) HistogramSample {
		return HistogramSample{T: ts, FH: &histogram.FloatHistogram{CounterResetHint: hint, Count: 100, Sum: float64(ts),
			PositiveSpans: []histogram.Span{{Length: uint32(len(buckets))}}, PositiveBuckets: buckets}}
	}
	samples := []HistogramSample{
		sample(1, notReset, 1, 1),
		sample(2, unknown, 1, 2),
		sample(3, notReset, 3, 1), // only a bucket shows the reset
		sample(5, unknown, 3, 1, 1),
		sample(6, histogram.CounterReset, 4, 4, 4),
		sample(7, histogram.GaugeType, 5, 5, 5),
		sample(8, unknown, 4, 5, 5),
	}
	hints := []histogram.CounterResetHint{unknown, notReset, unknown, unknown, unknown, histogram.CounterReset, histogram.GaugeType, unknown}
	resets := []bool{false, false, true, false, false, false, false, true}
	for _, fields := range []HistogramFields{AllHistogramFields, HistogramCountAndSum, HistogramCount} {
		h := &HistogramColumns{Fields: fields}
		c := Columns{T: []int64{4}, V: []float64{1}, Hist: slices.Clone(samples), Histograms: h}
		if c.ConvertHistograms() || len(h.T) > 0 {
			t.Fatal("converted a series that has a float")
		}
		if c.V[0] = math.Float64frombits(value.StaleNaN); !c.ConvertHistograms() || len(c.T)+len(c.Hist) > 0 {
			t.Fatal("did not convert a series that has a stale marker")
		}
		if !slices.Equal(h.Hint, hints) || !slices.Equal(h.Reset, resets) || h.Layout[3] != StaleLayout {
			t.Errorf("fields %d: hints %v, resets %v, layouts %v", fields, h.Hint, h.Reset, h.Layout)
		}
		for _, s := range samples {
			var got histogram.FloatHistogram
			h.At(int(s.T-1), &got)
			want := [...]*histogram.FloatHistogram{s.FH, {Count: 100, Sum: s.FH.Sum}, {Count: 100}}[fields]
			if !got.Equals(want) {
				t.Errorf("fields %d, time %d: got %v, want %v", fields, s.T, &got, want)
			}
		}
	}
}
