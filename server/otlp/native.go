package otlp

import (
	"cmp"
	"math"

	"github.com/prometheus/prometheus/model/histogram"
	"github.com/prometheus/prometheus/model/value"
)

const (
	// defaultZeroThreshold applies to a data point without a zero_threshold. Prometheus stores it for every point.
	defaultZeroThreshold = 1e-128
	// maxGap is the maximum number of consecutive empty buckets within a span.
	maxGap = 2
	// histogramBytes is the size of a histogram.Histogram with two spans.
	histogramBytes = 192
)

// nativeBuffers holds the native histograms of a request. When a slice grows, the earlier histograms
// keep its old array.
type nativeBuffers struct {
	histograms []histogram.Histogram
	spans      []histogram.Span
	deltas     []int64
	bounds     []float64
}

func (n *nativeBuffers) reset() {
	*n = nativeBuffers{emptied(n.histograms), n.spans[:0], n.deltas[:0], n.bounds[:0]}
}

// convert returns an exponential or explicit-bucket histogram as a native histogram, which may be invalid.
func (n *nativeBuffers) convert(d *decoder, p *point, kind metricKind) *histogram.Histogram {
	dist := &d.distributions[p.distribution]
	h := histogram.Histogram{Count: dist.count, Sum: p.value}
	if p.stale {
		h.Count, h.Sum = value.StaleNaN, math.Float64frombits(value.StaleNaN)
	}
	if d.metrics[p.metric].delta {
		h.CounterResetHint = histogram.GaugeType
	}
	positive := within(d.counts, dist.positive.counts)
	if kind == kindExponential {
		h.Schema = min(dist.scale, histogram.ExponentialSchemaMax)
		h.ZeroThreshold = cmp.Or(dist.zeroThreshold, defaultZeroThreshold)
		h.ZeroCount = dist.zeroCount
		// OTLP numbers a bucket by its lower bound, and Prometheus by its upper bound.
		indexes := func(b buckets) bucketIndexes { return bucketIndexes{b.offset, dist.scale - h.Schema, 1} }
		h.PositiveSpans, h.PositiveBuckets = n.sparse(d.meter, positive, indexes(dist.positive))
		h.NegativeSpans, h.NegativeBuckets = n.sparse(d.meter, within(d.counts, dist.negative.counts), indexes(dist.negative))
	} else {
		h.Schema = histogram.CustomBucketsSchema
		empty := 0
		for empty < len(positive) && positive[empty] == 0 {
			empty++
		}
		h.PositiveSpans, h.PositiveBuckets = n.sparse(d.meter, positive[empty:], bucketIndexes{offset: int32(empty)})
		first := len(n.bounds)
		for _, bits := range within(d.bounds, dist.bounds) {
			n.bounds = push(d.meter, n.bounds, math.Float64frombits(bits))
		}
		h.CustomValues = within(n.bounds, span{first, len(n.bounds)})
	}
	n.histograms = push(d.meter, n.histograms, h)
	d.spend(2 * (histogramBytes + 8*(len(h.PositiveBuckets)+len(h.NegativeBuckets)+len(h.CustomValues)))) // for the old arrays
	return &n.histograms[len(n.histograms)-1]
}

// bucketIndexes maps positions in the bucket counts of OTLP to the indexes of a native histogram.
type bucketIndexes struct {
	offset int32
	shift  int32 // 2^shift buckets are merged into one
	base   int32
}

func (x bucketIndexes) of(position int) int32 { return (x.offset+int32(position))>>x.shift + x.base }

// sparse converts dense bucket counts to spans and deltas. As in Prometheus, the first span starts at the
// first bucket and the last span includes the last bucket, even if those are empty.
func (n *nativeBuffers) sparse(m *meter, counts []uint64, indexes bucketIndexes) ([]histogram.Span, []int64) {
	if len(counts) == 0 {
		return nil, nil
	}
	firstSpan, firstDelta := len(n.spans), len(n.deltas)
	next := indexes.of(0) // the index that would continue the current span
	n.spans = push(m, n.spans, histogram.Span{Offset: next})
	var count, previous int64
	appendBucket := func(count int64) {
		n.spans[len(n.spans)-1].Length++
		n.deltas = push(m, n.deltas, count-previous)
		previous = count
	}
	for i := 0; i < len(counts) && m.err == nil; i++ {
		count += int64(counts[i])
		index := indexes.of(i)
		if i+1 < len(counts) && (count == 0 || indexes.of(i+1) == index) {
			continue
		}
		if gap := index - next; gap > maxGap {
			n.spans = push(m, n.spans, histogram.Span{Offset: gap})
		} else {
			for range gap {
				appendBucket(0)
			}
		}
		appendBucket(count)
		count, next = 0, index+1
	}
	return within(n.spans, span{firstSpan, len(n.spans)}), within(n.deltas, span{firstDelta, len(n.deltas)})
}
