package nativehist

import (
	"math"
	"slices"

	"github.com/prometheus/prometheus/model/histogram"
)

// stackSpans is the number of spans that temporary lists hold without allocating.
const stackSpans = 32

// aligned reports whether FloatHistogram.Add and Sub combine a and b simply by bucket index.
func aligned(a, b *histogram.FloatHistogram) bool {
	return a.Schema == b.Schema && a.ZeroThreshold == b.ZeroThreshold && slices.Equal(a.CustomValues, b.CustomValues) &&
		regular(a) && regular(b)
}

// maxIndex is far beyond the bucket of any finite value, and small enough that distances fit an int32.
const maxIndex = 1 << 29

// regular reports whether h has no empty spans, no buckets inside its zero bucket and no indexes that
// could overflow. FloatHistogram treats these differently in the receiver and in the argument.
func regular(h *histogram.FloatHistogram) bool {
	return (len(h.PositiveSpans) == 0 || regularSpans(h, h.PositiveSpans)) && (len(h.NegativeSpans) == 0 || regularSpans(h, h.NegativeSpans))
}

func regularSpans(h *histogram.FloatHistogram, spans []histogram.Span) bool {
	end := int64(0)
	for i, s := range spans {
		if end += int64(s.Offset) + int64(s.Length); s.Length == 0 || i > 0 && s.Offset < 0 || max(end, -end) > maxIndex {
			return false
		}
	}
	if h.UsesCustomBuckets() {
		return true
	}
	// The upper bound of the first bucket is at least 2^exponent, which usually decides.
	exponent := int(spans[0].Offset) >> max(h.Schema, 0) << max(-h.Schema, 0)
	if exponent > int(math.Float64bits(h.ZeroThreshold)>>52&0x7ff)-1023 {
		return true
	}
	first := histogram.FloatHistogram{Schema: h.Schema, PositiveSpans: []histogram.Span{spans[0]}, PositiveBuckets: []float64{0}}
	it := first.PositiveBucketIterator()
	return it.Next() && it.At().Upper > h.ZeroThreshold
}

// locate appends the position of each inner span among the buckets of the outer spans. It returns
// false if outer lacks one of the buckets.
func locate(dst []int, outer, inner []histogram.Span) ([]int, bool) {
	// The outer buckets with indexes in [start, end) are stored consecutively from position pos.
	var start, end, pos, next, index int
	for _, s := range inner {
		from := index + int(s.Offset)
		for index = from + int(s.Length); next < len(outer) && (next == 0 || end < index); next++ {
			if gap := int(outer[next].Offset); gap != 0 {
				pos, start, end = pos+end-start, end+gap, end+gap
			}
			end += int(outer[next].Length)
		}
		if from < start || index > end {
			return dst, false
		}
		dst = append(dst, pos+from-start)
	}
	return dst, true
}

// spanBuilder makes spans from ranges of bucket indexes.
type spanBuilder struct {
	spans []histogram.Span
	end   int32 // the index after the last bucket
}

// with adds the indexes in [from, to). Ranges may overlap, but must be ordered by from.
func (b spanBuilder) with(from, to int32) spanBuilder {
	if n := len(b.spans); n == 0 || from-b.end > 0 { // differences are correct even if the indexes overflow
		b.spans, b.end = append(b.spans, histogram.Span{Offset: from - b.end, Length: uint32(to - from)}), to
	} else if to-b.end > 0 {
		b.spans[n-1].Length += uint32(to - b.end)
		b.end = to
	}
	return b
}

// union appends spans that cover the buckets of both a and b.
func union(dst, a, b []histogram.Span) []histogram.Span {
	out := spanBuilder{spans: dst}
	var endA, endB int32
	for len(a)+len(b) > 0 {
		if len(a) == 0 || len(b) > 0 && endB+b[0].Offset < endA+a[0].Offset {
			a, b, endA, endB = b, a, endB, endA
		}
		from := endA + a[0].Offset
		endA, a = from+int32(a[0].Length), a[1:]
		out = out.with(from, endA)
	}
	return out.spans
}

// Compact is h.Compact(0) in linear time.
func Compact(h *histogram.FloatHistogram) {
	const allButSign = math.MaxInt64
	h.PositiveSpans, h.PositiveBuckets = filter(h.PositiveSpans, h.PositiveBuckets, nil, allButSign, 0)
	h.NegativeSpans, h.NegativeBuckets = filter(h.NegativeSpans, h.NegativeBuckets, nil, allButSign, 0)
}

// filter removes the buckets whose bits under mask equal drop, in place. It moves the elements of
// parallel, if there are any, in the same way.
func filter(spans []histogram.Span, buckets, parallel []float64, mask, drop uint64) ([]histogram.Span, []float64) {
	if len(spans) == 0 {
		return spans, buckets
	}
	var buf [stackSpans]histogram.Span
	out, index, pos, n := spanBuilder{spans: buf[:0]}, int32(0), 0, 0
	for _, s := range spans {
		index += s.Offset
		for end := pos + int(s.Length); pos < end; {
			from := pos
			for pos < end && math.Float64bits(buckets[pos])&mask != drop {
				pos++
			}
			if pos == from {
				pos, index = pos+1, index+1
				continue
			}
			if copy(buckets[n:], buckets[from:pos]); len(parallel) > 0 {
				copy(parallel[n:], parallel[from:pos])
			}
			out = out.with(index, index+int32(pos-from))
			n, index = n+pos-from, index+int32(pos-from)
		}
	}
	return append(spans[:0], out.spans...), buckets[:n]
}

// Subtract is h.Sub(x) for a caller that sets the hint itself. It reports whether custom bounds had to
// be reconciled.
func Subtract(h, x *histogram.FloatHistogram) (reconciled bool, err error) {
	var buf [stackSpans]int
	at, ok := locateAll(buf[:0], h, x)
	if !ok || !aligned(h, x) {
		_, _, reconciled, err = h.Sub(x)
		return reconciled, err
	}
	h.Count, h.Sum, h.ZeroCount = h.Count-x.Count, h.Sum-x.Sum, h.ZeroCount-x.ZeroCount
	subtractSpans(h.PositiveBuckets, x.PositiveBuckets, x.PositiveSpans, at)
	subtractSpans(h.NegativeBuckets, x.NegativeBuckets, x.NegativeSpans, at[len(x.PositiveSpans):])
	return false, nil
}

// locateAll is locate for the positive and then the negative spans.
func locateAll(dst []int, outer, inner *histogram.FloatHistogram) ([]int, bool) {
	dst, ok := locate(dst, outer.PositiveSpans, inner.PositiveSpans)
	if ok && len(inner.NegativeSpans) > 0 {
		return locate(dst, outer.NegativeSpans, inner.NegativeSpans)
	}
	return dst, ok
}

func subtractSpans(from, buckets []float64, spans []histogram.Span, at []int) {
	for k, s := range spans {
		vals := buckets[:s.Length]
		dst := from[at[k]:][:len(vals)]
		for i, v := range vals {
			dst[i] -= v
		}
		buckets = buckets[s.Length:]
	}
}

// MulPadded is Compact followed by h.Mul, for a positive factor and a histogram that is only added to
// a Sum in mode Padded. Instead of removing empty buckets, it sets them to -0.
func MulPadded(h *histogram.FloatHistogram, factor float64) {
	h.Count, h.Sum, h.ZeroCount = h.Count*factor, h.Sum*factor, h.ZeroCount*factor
	factor = -factor
	for _, buckets := range [...][]float64{h.PositiveBuckets, h.NegativeBuckets} {
		for i, v := range buckets {
			buckets[i] = (0 - v) * factor // unlike -v, this is +0 for both zeros
		}
	}
}
