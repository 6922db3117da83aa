package promjson

import (
	"math"
	"math/rand/v2"
	"strconv"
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

func TestIntegersAreFormattedLikeStrconv(t *testing.T) {
	rng := rand.New(rand.NewPCG(1, 1))
	values := []float64{0, math.Copysign(0, -1), -1, 0.5, 1 << 53, 1<<53 - 1, 1 << 64, math.Inf(1), math.NaN()}
	for p := 1.0; p < 1e20; p *= 10 {
		values = append(values, p-1, p, p+1)
	}
	for range 100_000 {
		values = append(values, float64(rng.Uint64()>>rng.IntN(64)))
	}
	for _, v := range values {
		if got, want := string(AppendFloat([]byte("x"), v)), `x"`+strconv.FormatFloat(v, 'f', -1, 64)+`"`; got != want {
			t.Fatalf("got %s, want %s", got, want)
		}
	}
}
