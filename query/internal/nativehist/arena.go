package nativehist

import (
	"github.com/prometheus/prometheus/model/histogram"
	"github.com/prometheus/prometheus/promql"
)

// EmptySamples is the result of Samples for a histogram without buckets.
const EmptySamples = 11

// Samples returns the number of samples that Prometheus counts for h in limits and statistics.
func Samples(h *histogram.FloatHistogram) int { return (h.Size() + 8) / 16 }

// Arena allocates the spans and buckets of many histograms together. The zero value is ready to use.
type Arena struct {
	buckets pool[float64]
	spans   pool[histogram.Span]
}

// ClonePoints returns a deep copy of points, in as few allocations and as little memory as possible.
func ClonePoints(points []promql.HPoint) []promql.HPoint {
	if len(points) == 0 {
		return nil
	}
	var a Arena
	for _, p := range points {
		a.Expect(p.H)
	}
	out, copies := make([]promql.HPoint, len(points)), make([]histogram.FloatHistogram, len(points))
	for i, p := range points {
		a.Copy(&copies[i], p.H)
		out[i] = promql.HPoint{T: p.T, H: &copies[i]}
	}
	return out
}

// Expect announces a call of Copy, so that the arena allocates no more than it needs.
func (a *Arena) Expect(h *histogram.FloatHistogram) {
	a.buckets.expected += len(h.PositiveBuckets) + len(h.NegativeBuckets)
	a.spans.expected += len(h.PositiveSpans) + len(h.NegativeSpans)
}

// Copy sets dst to a copy of h, which is valid until Reset.
func (a *Arena) Copy(dst, h *histogram.FloatHistogram) {
	*dst = *h
	dst.PositiveSpans, dst.PositiveBuckets = a.spans.copy(h.PositiveSpans), a.buckets.copy(h.PositiveBuckets)
	dst.NegativeSpans, dst.NegativeBuckets = a.spans.copy(h.NegativeSpans), a.buckets.copy(h.NegativeBuckets)
}

// Reset makes the memory available for new copies.
func (a *Arena) Reset() {
	a.buckets.used, a.spans.used = a.buckets.used[:0], a.spans.used[:0]
}

// Cap returns the number of spans and buckets that Reset keeps memory for.
func (a *Arena) Cap() int { return cap(a.buckets.used) + cap(a.spans.used) }

type pool[T any] struct {
	used     []T
	expected int
}

func (p *pool[T]) copy(s []T) []T {
	if len(s) == 0 {
		return nil
	}
	if cap(p.used)-len(p.used) < len(s) {
		p.used, p.expected = make([]T, 0, max(len(s), p.expected, 2*cap(p.used))), 0
	}
	from := len(p.used)
	p.used = append(p.used, s...)
	return p.used[from:len(p.used):len(p.used)]
}
