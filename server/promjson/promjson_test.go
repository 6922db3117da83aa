package promjson

import (
	"math"
	"testing"

	"github.com/prometheus/prometheus/model/histogram"
)

func TestBoundCacheDoesNotChangeOutput(t *testing.T) {
	const n = 3000 // more bounds than the cache holds, in all formats
	wide := &histogram.FloatHistogram{Schema: 3, ZeroCount: 1}
	wide.PositiveSpans, wide.NegativeSpans = []histogram.Span{{Offset: -n / 2, Length: n}}, []histogram.Span{{Offset: -n / 2, Length: n}}
	for range n {
		wide.PositiveBuckets, wide.NegativeBuckets = append(wide.PositiveBuckets, 1), append(wide.NegativeBuckets, 2)
	}
	custom := &histogram.FloatHistogram{Schema: histogram.CustomBucketsSchema, CustomValues: []float64{-math.MaxFloat64, 0},
		PositiveSpans: []histogram.Span{{Length: 3}}, PositiveBuckets: []float64{1, 2, 3}}
	var c BoundCache
	for _, h := range []*histogram.FloatHistogram{wide, custom, wide} {
		if got, want := c.AppendHistogram(nil, h), AppendHistogram(nil, h); string(got) != string(want) {
			t.Errorf("got %.500s, want %.500s", got, want)
		}
	}
}
