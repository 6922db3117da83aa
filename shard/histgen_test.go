package shard

import (
	"maps"
	"math"
	"math/rand/v2"
	"slices"

	"github.com/prometheus/prometheus/model/histogram"
	"github.com/prometheus/prometheus/model/value"

	"github.com/strandline-db/strandline/shard/model"
)

// histogramGenerator produces the samples of one series, with every irregularity that senders have.
type histogramGenerator struct {
	rng   *rand.Rand
	calm  int // about one in this many samples has an irregularity
	float bool
	gauge bool
	gap   int32 // empty buckets that spans include

	schema    int32
	threshold float64
	custom    []float64
	buckets   [2]map[int32]float64
	zero, sum float64
	start     int64
}

func newHistogramGenerator(rng *rand.Rand, calm int) *histogramGenerator {
	g := &histogramGenerator{rng: rng, calm: calm, float: rng.IntN(4) == 0, gauge: rng.IntN(8) == 0, gap: rng.Int32N(4), schema: 3}
	if g.reset(0); rng.IntN(4) == 0 {
		g.useCustomBuckets()
	}
	return g
}

func (g *histogramGenerator) reset(t int64) {
	g.buckets, g.zero, g.sum, g.start = [2]map[int32]float64{{}, {}}, 0, 0, t*g.rng.Int64N(2)
}

func (g *histogramGenerator) useCustomBuckets() {
	g.schema, g.threshold, g.zero, g.custom = histogram.CustomBucketsSchema, 0, 0, nil
	clear(g.buckets[1])
	for i := range 30 + g.rng.IntN(2) {
		g.custom = append(g.custom, float64(i))
	}
}

// disturb applies one irregularity, and returns the sample's hint.
func (g *histogramGenerator) disturb(t int64) histogram.CounterResetHint {
	switch g.rng.IntN(10) {
	case 0, 1:
		g.reset(t)
	case 2: // a reset that only the buckets show
		if keys := slices.Sorted(maps.Keys(g.buckets[0])); len(keys) > 1 {
			g.buckets[0][keys[1]] += g.buckets[0][keys[0]]
			g.buckets[0][keys[0]] = 0
		}
	case 3:
		g.schema, g.custom = g.rng.Int32N(5)-1, nil
	case 4:
		if g.custom == nil {
			g.threshold = []float64{0, 1e-9, 1, 1.5}[g.rng.IntN(4)]
		}
	case 5:
		g.useCustomBuckets()
	case 6:
		g.float = !g.float
	case 7: // an explicitly empty bucket appears or disappears
		i := g.rng.Int32N(30)
		if n, ok := g.buckets[0][i]; !ok {
			g.buckets[0][i] = 0
		} else if n == 0 {
			delete(g.buckets[0], i)
		}
	default:
		return histogram.CounterResetHint(g.rng.IntN(4))
	}
	return histogram.UnknownCounterReset
}

func (g *histogramGenerator) spans(side int) (spans []histogram.Span, counts []float64) {
	end := int32(0)
	for _, i := range slices.Sorted(maps.Keys(g.buckets[side])) {
		if len(spans) == 0 || i-end > g.gap {
			spans, end = append(spans, histogram.Span{Offset: i - end}), i
		}
		for ; end <= i; end++ {
			spans[len(spans)-1].Length++
			counts = append(counts, g.buckets[side][end])
		}
	}
	if len(spans) == 0 && side == 0 && g.gap == 2 {
		spans = []histogram.Span{{}} // as client_golang marks an empty native histogram
	}
	return spans, counts
}

func (g *histogramGenerator) next(t int64) model.HistogramSample {
	hint := histogram.UnknownCounterReset
	if g.rng.IntN(g.calm) == 0 {
		if g.rng.IntN(10) == 0 {
			return model.HistogramSample{T: t, H: &histogram.Histogram{Sum: math.Float64frombits(value.StaleNaN)}}
		}
		hint = g.disturb(t)
	}
	if g.gauge {
		g.reset(t)
		hint = histogram.GaugeType
	}
	for range g.rng.IntN(4) {
		side, n := 0, float64(1+g.rng.IntN(1<<g.rng.IntN(16)))
		if g.custom == nil && g.rng.IntN(8) == 0 {
			side, g.zero = 1, g.zero+1
		}
		g.buckets[side][g.rng.Int32N(15)+g.rng.Int32N(15)] += n
		g.sum += g.rng.Float64()
	}
	h := &histogram.FloatHistogram{CounterResetHint: hint, Schema: g.schema, ZeroThreshold: g.threshold, ZeroCount: g.zero, Count: g.zero, Sum: g.sum, CustomValues: g.custom}
	h.PositiveSpans, h.PositiveBuckets = g.spans(0)
	h.NegativeSpans, h.NegativeBuckets = g.spans(1)
	for _, n := range slices.Concat(h.PositiveBuckets, h.NegativeBuckets) {
		h.Count += n
	}
	if g.float {
		return model.HistogramSample{T: t, ST: g.start, FH: h.Mul(0.3)}
	}
	return model.HistogramSample{T: t, ST: g.start, H: integerHistogram(h)}
}

func integerHistogram(h *histogram.FloatHistogram) *histogram.Histogram {
	deltas := func(counts []float64) (out []int64) {
		previous := 0.0
		for _, n := range counts {
			out, previous = append(out, int64(n-previous)), n
		}
		return out
	}
	return &histogram.Histogram{CounterResetHint: h.CounterResetHint, Schema: h.Schema, ZeroThreshold: h.ZeroThreshold, ZeroCount: uint64(h.ZeroCount),
		Count: uint64(h.Count), Sum: h.Sum, CustomValues: h.CustomValues, PositiveSpans: h.PositiveSpans, NegativeSpans: h.NegativeSpans,
		PositiveBuckets: deltas(h.PositiveBuckets), NegativeBuckets: deltas(h.NegativeBuckets)}
}
