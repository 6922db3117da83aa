package nativehist

import (
	"math"
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/prometheus/prometheus/model/histogram"
)

// random returns a histogram with many empty buckets, and counts whose sums must be rounded.
func random(r *rand.Rand, offset int32) *histogram.FloatHistogram {
	h := &histogram.FloatHistogram{Schema: 2, ZeroThreshold: 0.001, Count: r.Float64(), Sum: r.NormFloat64(), ZeroCount: r.Float64()}
	switch r.IntN(12) {
	case 0:
		h.Schema = r.Int32N(4)
	case 1:
		h.ZeroThreshold = r.Float64()
	}
	side := func() (spans []histogram.Span, buckets []float64) {
		for range r.IntN(4) {
			spans = append(spans, histogram.Span{Offset: r.Int32N(4), Length: 1 + r.Uint32N(5)})
			for range spans[len(spans)-1].Length {
				buckets = append(buckets, float64(r.IntN(2))*math.Exp(10*r.Float64()))
			}
		}
		if len(spans) > 0 {
			spans[0].Offset += offset
		}
		return spans, buckets
	}
	h.PositiveSpans, h.PositiveBuckets = side()
	h.NegativeSpans, h.NegativeBuckets = side()
	return h
}

func identical(a, b *histogram.FloatHistogram) bool {
	return a.Equals(b) && slices.Equal(a.PositiveSpans, b.PositiveSpans) && slices.Equal(a.NegativeSpans, b.NegativeSpans)
}

func TestSumEqualsKahanAdd(t *testing.T) {
	r := rand.New(rand.NewPCG(1, 1))
	var s Sum
	for i := range 6000 {
		mode := Mode(i % 3)
		s.Reset()
		var want, c *histogram.FloatHistogram
		for range 1 + r.IntN(12) {
			h := random(r, -6)
			input := h.Copy()
			if mode == Padded {
				if len(h.PositiveSpans) > 0 && r.IntN(4) == 0 { // an empty span, which Compact removes
					input.PositiveSpans = append([]histogram.Span{{Offset: h.PositiveSpans[0].Offset - 1}}, input.PositiveSpans...)
					input.PositiveSpans[1].Offset = 1
				}
				MulPadded(input, 1./3)
				h.Compact(0).Mul(1. / 3)
			}
			if err := s.Add(input, mode); err != nil {
				t.Fatal(err)
			}
			if want == nil {
				want = h
			} else {
				c, _, _, _ = want.KahanAdd(h, c)
			}
		}
		if c != nil {
			want, _, _, _ = want.Add(c)
		}
		if mode != Uncompacted {
			want.Compact(0)
		}
		if got := s.Result(1, mode); !identical(got, want) {
			t.Fatalf("sum %d, mode %d:\n%#v, want\n%#v", i, mode, got, want)
		}
	}
}

func TestSubtractAndCompactEqualPrometheus(t *testing.T) {
	r := rand.New(rand.NewPCG(1, 2))
	for i := range 3000 {
		offset := []int32{-6, math.MaxInt32 - 8}[i%2] // bucket indexes may overflow
		got, x := random(r, offset), random(r, offset)
		if i%2 == 1 {
			x = got.Copy().Mul(0.5)
		}
		want, _, _, _ := got.Copy().Sub(x)
		if _, err := Subtract(got, x); err != nil {
			t.Fatal(err)
		}
		if Compact(got); !identical(got, want.Compact(0)) {
			t.Fatalf("difference %d:\n%#v, want\n%#v", i, got, want)
		}
	}
}
