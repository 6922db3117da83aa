package exec_test

import (
	"context"
	"fmt"
	"maps"
	"math"
	"math/rand/v2"
	"runtime"
	"slices"
	"testing"

	"github.com/prometheus/prometheus/model/histogram"
	"github.com/prometheus/prometheus/model/labels"
	"github.com/prometheus/prometheus/model/value"

	"github.com/strandline-db/strandline/engine"
	"github.com/strandline-db/strandline/shard/model"
	"github.com/strandline-db/strandline/wal/vfs"
)

// TestHistogramsAgainstPrometheus compares random expressions over native histograms with the Prometheus
// engine. The samples are in a plain model.Reader, or in the blocks and the head of the storage engine.
//
//tier:long,arm64
func TestHistogramsAgainstPrometheus(t *testing.T) {
	defer runtime.GOMAXPROCS(runtime.GOMAXPROCS(4))
	const perStore = 100
	all, by := 0, evaluations{}
	for seed := uint64(1); all < *expressions/4; seed++ {
		r := rand.New(rand.NewPCG(seed, 3))
		b := histogramBatch(r)
		var store model.Reader = newFixed(b)
		if seed%2 == 0 {
			store = storeWithLateSamples(t, r, b)
		}
		c := newComparison(t, store, by)
		for range perStore {
			at := randomTimes(r)
			at.end = min(at.end, at.start+150*at.step.Milliseconds())
			c.compare(fmt.Sprintf("seed %d", seed), (&expressionist{r: r}).overHistograms(), at)
			all++
		}
	}
	t.Logf("%d expressions: %v", all, by)
	if by["columns"] < all*8/10 {
		t.Error("too many expressions required the Prometheus engine")
	}
}

// sameHistogram compares histograms including their spans and hints.
func sameHistogram(a, b *histogram.FloatHistogram, same func(a, b float64) bool) bool {
	if a == nil || b == nil {
		return a == b
	}
	return a.CounterResetHint == b.CounterResetHint && a.Schema == b.Schema && a.ZeroThreshold == b.ZeroThreshold &&
		same(a.Count, b.Count) && same(a.Sum, b.Sum) && same(a.ZeroCount, b.ZeroCount) && slices.Equal(a.CustomValues, b.CustomValues) &&
		slices.Equal(a.PositiveSpans, b.PositiveSpans) && slices.EqualFunc(a.PositiveBuckets, b.PositiveBuckets, same) &&
		slices.Equal(a.NegativeSpans, b.NegativeSpans) && slices.EqualFunc(a.NegativeBuckets, b.NegativeBuckets, same)
}

// histogramBatch returns metrics with exponential and with custom buckets, and floats to combine them with.
func histogramBatch(r *rand.Rand) *model.Batch {
	b := &model.Batch{}
	for _, name := range []string{"custom", "gauge", "sizes"} {
		for i := range 6 {
			s := model.BatchSeries{From: len(b.T), HFrom: len(b.Hist),
				Key: model.AppendKey(nil, labels.FromStrings("__name__", name, "job", "ab"[i/3:][:1], "instance", fmt.Sprint(i%3)))}
			if name == "gauge" {
				randomSamples(r, b)
			} else {
				for _, h := range newHistogramSource(r, name == "custom").samples(r.Int64N(2)*r.Int64N(span/2), span) {
					if value.IsStaleNaN(h.Float().Sum) && r.IntN(2) == 0 {
						b.T, b.V = append(b.T, h.T), append(b.V, math.Float64frombits(value.StaleNaN))
					} else {
						b.Hist = append(b.Hist, h)
					}
				}
			}
			s.To, s.HTo = len(b.T), len(b.Hist)
			b.Series = append(b.Series, s)
		}
	}
	return b
}

// storeWithLateSamples writes b in thirds and flushes the first two. Some histograms arrive a third late.
func storeWithLateSamples(t *testing.T, r *rand.Rand, b *model.Batch) *engine.DB {
	t.Helper()
	db, err := engine.Open("data", &engine.Options{FS: vfs.NewMem(), Shards: 2, Retention: -1, MinFreeBytes: -1})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { db.Close() })
	var parts [3]model.Batch
	for _, s := range b.Series {
		for k := range parts {
			parts[k].Series = append(parts[k].Series, model.BatchSeries{Key: s.Key, From: len(parts[k].T), HFrom: len(parts[k].Hist)})
		}
		for i := s.From; i < s.To; i++ {
			p := &parts[min(b.T[i]*3/span, 2)]
			p.T, p.V = append(p.T, b.T[i]), append(p.V, b.V[i])
		}
		late := r.IntN(3) == 0
		for _, h := range b.Hist[s.HFrom:s.HTo] {
			k := h.T * 3 / span
			if late && r.IntN(30) == 0 {
				k++
			}
			parts[min(k, 2)].Hist = append(parts[min(k, 2)].Hist, h)
		}
		for k := range parts {
			own := &parts[k].Series[len(parts[k].Series)-1]
			own.To, own.HTo = len(parts[k].T), len(parts[k].Hist)
		}
	}
	for k := range parts {
		if res, err := db.Append(context.Background(), &parts[k]); err != nil || res.Err() != nil {
			t.Fatal(err, res.Err())
		}
		if k < 2 {
			if err := db.Flush(context.Background()); err != nil {
				t.Fatal(err)
			}
		}
	}
	return db
}

// histogramSource generates the samples of one series.
type histogramSource struct {
	r                  *rand.Rand
	h                  histogram.FloatHistogram // without spans and buckets
	positive, negative map[int32]float64
	center             int32 // of the indexes that are observed
	float, gauge       bool
	unstable           bool // the schema, zero threshold or bounds change, and spans are irregular
}

func newHistogramSource(r *rand.Rand, custom bool) *histogramSource {
	s := &histogramSource{r: r, positive: map[int32]float64{}, negative: map[int32]float64{}, center: r.Int32N(12) - 4,
		float: r.IntN(4) == 0, gauge: r.IntN(10) == 0, unstable: r.IntN(4) == 0}
	if s.h.Schema, s.h.ZeroThreshold = 2, 0.001; custom {
		s.h = histogram.FloatHistogram{Schema: histogram.CustomBucketsSchema, CustomValues: []float64{-1, 0.5, 1, 2, 5, 10}}
	}
	return s
}

func (s *histogramSource) samples(from, to int64) (all []model.HistogramSample) {
	r := s.r
	interval := []int64{15_000, 30_000}[r.IntN(2)]
	for t := from / interval * interval; t < to; t += interval {
		hint := []histogram.CounterResetHint{histogram.UnknownCounterReset, histogram.NotCounterReset}[r.IntN(2)]
		switch r.IntN(200) {
		case 0, 1:
			t += r.Int64N(30) * interval
		case 2:
			hint = histogram.CounterReset
			fallthrough
		case 3, 4:
			clear(s.positive)
			clear(s.negative)
			s.h.Sum, s.h.ZeroCount = 0, 0
		case 5: // a reset that only one bucket shows
			s.positive[s.index()], s.positive[s.index()] = 0, s.h.Count
		case 6, 7:
			all = append(all, model.HistogramSample{T: t, H: &histogram.Histogram{Sum: math.Float64frombits(value.StaleNaN)}})
			continue
		case 8, 9, 10:
			s.change()
		}
		if s.observe(); s.gauge {
			hint = histogram.GaugeType
		}
		all = append(all, s.sample(t, hint))
	}
	return all
}

func (s *histogramSource) index() int32 {
	if s.h.UsesCustomBuckets() {
		return s.r.Int32N(6)
	}
	return s.center + int32(s.r.NormFloat64()*4)
}

func (s *histogramSource) observe() {
	for range s.r.IntN(5) {
		n := float64(s.r.IntN(4)) // 0 makes an explicitly empty bucket
		if s.float {
			n *= s.r.Float64()
		}
		switch k := s.r.IntN(12); {
		case k == 0 && !s.h.UsesCustomBuckets():
			s.h.ZeroCount += n
		case k == 1 && !s.h.UsesCustomBuckets() && s.center%2 == 0:
			s.negative[s.index()] += n
		case k < 6 && s.gauge:
			s.positive[s.index()] = n
		default:
			s.positive[s.index()] += n
		}
		s.h.Sum += n * s.r.NormFloat64()
	}
}

func (s *histogramSource) change() {
	switch k := s.r.IntN(8); {
	case !s.unstable:
	case k == 0:
		s.h.Sum = []float64{math.NaN(), 1e100, -1e100}[s.r.IntN(3)]
	case k == 1:
		s.gauge = !s.gauge
	case s.h.UsesCustomBuckets():
		s.h.CustomValues = [][]float64{{-1, 0.5, 1, 2, 5, 10}, {0.5, 1, 3, 5, 10}}[k%2]
	case k < 4:
		s.h.ZeroThreshold = []float64{0, 0.001, 0.5, 0.8}[s.r.IntN(4)]
	case k < 6 && s.h.Schema > -1: // a lower resolution, which is not a reset
		s.h.Schema--
		for _, side := range []map[int32]float64{s.positive, s.negative} {
			old := maps.Clone(side)
			clear(side)
			for _, i := range slices.Sorted(maps.Keys(old)) {
				side[(i-1)>>1+1] += old[i]
			}
		}
	default:
		s.h.Schema = 3
	}
}

func (s *histogramSource) sample(t int64, hint histogram.CounterResetHint) model.HistogramSample {
	s.h.Count = s.h.ZeroCount
	posSpans, pos := s.buckets(s.positive)
	negSpans, neg := s.buckets(s.negative)
	h := s.h
	h.CounterResetHint, h.PositiveSpans, h.PositiveBuckets, h.NegativeSpans, h.NegativeBuckets = hint, posSpans, pos, negSpans, neg
	if s.float {
		return model.HistogramSample{T: t, FH: &h}
	}
	deltas := func(counts []float64) (out []int64) {
		prev := 0.
		for _, n := range counts {
			out, prev = append(out, int64(n-prev)), n
		}
		return out
	}
	return model.HistogramSample{T: t, H: &histogram.Histogram{CounterResetHint: hint, Schema: h.Schema, ZeroThreshold: h.ZeroThreshold,
		ZeroCount: uint64(h.ZeroCount), Count: uint64(h.Count), Sum: h.Sum, CustomValues: h.CustomValues,
		PositiveSpans: posSpans, PositiveBuckets: deltas(pos), NegativeSpans: negSpans, NegativeBuckets: deltas(neg)}}
}

// buckets returns one side of the histogram, and adds it to the count.
func (s *histogramSource) buckets(side map[int32]float64) (spans []histogram.Span, counts []float64) {
	end := int32(0)
	for _, i := range slices.Sorted(maps.Keys(side)) {
		switch {
		case s.unstable && len(spans) > 0 && i%7 == 0:
			spans = append(spans, histogram.Span{Offset: i - end}, histogram.Span{})
		case len(spans) == 0 || i > end || s.unstable && i%5 == 0:
			spans = append(spans, histogram.Span{Offset: i - end})
		}
		spans[len(spans)-1].Length++
		counts, end, s.h.Count = append(counts, side[i]), i+1, s.h.Count+side[i]
	}
	return spans, counts
}

// overHistograms returns an expression that reads native histograms.
func (x *expressionist) overHistograms() string {
	metric := x.pick("sizes", "sizes", "custom")
	h := func() string { return x.histogramsOf(metric, x.r.IntN(3)) }
	switch x.r.IntN(10) {
	case 0, 1, 2, 3:
		return h()
	case 4, 5:
		return x.pick("", "", "sum"+x.grouping()) + "(" + x.pick("histogram_count", "histogram_sum", "histogram_avg") + "(" + h() + "))"
	case 6, 7:
		return x.pick("histogram_quantile("+x.pick("0.99", "0.3", x.scalar(0)), "histogram_fraction("+x.scalar(0)+", "+x.scalar(0)) + ", " + h() + ")"
	case 8:
		return x.pick("histogram_stddev", "count"+x.grouping(), "group", "absent", "timestamp", "abs", "round", "sort", "scalar", "max") + "(" + h() + ")"
	}
	return x.pick("count_over_time", "present_over_time", "absent_over_time", "ts_of_first_over_time", "changes", "resets", "max_over_time", "deriv") +
		"(" + x.histogramRange(metric, 1) + ")"
}

func (x *expressionist) histogramRange(metric string, depth int) string {
	if depth > 0 && x.r.IntN(3) == 0 {
		return "(" + x.histogramsOf(metric, 0) + ")" + x.pick("[10m:1m]", "[2m:17s]")
	}
	return metric + x.pick("", `{job="a"}`) + x.pick("[1m]", "[5m]", "[5m]", "[31s]", "[20m]") + x.modifiers()
}

// histogramsOf returns an expression whose values are native histograms.
func (x *expressionist) histogramsOf(metric string, depth int) string {
	if depth > 0 {
		h := x.histogramsOf(metric, depth-1)
		switch x.r.IntN(7) {
		case 0, 1, 2:
			return x.pick("sum", "sum", "avg") + x.grouping() + " (" + h + ")"
		case 3:
			return "(" + x.pick(h+x.pick(" * ", " / ", " </ ", " >/ ")+x.scalar(0), x.scalar(0)+" * "+h, "-"+h, `label_replace(`+h+`, "dst", "$1", "job", "(.*)")`) + ")"
		case 4:
			return "(" + h + x.pick(" + ", " - ", " or ", " unless ") + x.histogramsOf(metric, depth-1) + ")"
		case 5:
			return "(" + x.pick(h+" * gauge", h+" / gauge", "gauge * "+h, "sum by (job) (gauge) * on (job) group_right () "+h, h+" and gauge") + ")"
		}
	}
	if x.r.IntN(4) == 0 {
		return metric + x.modifiers()
	}
	return x.pick("rate", "rate", "rate", "increase", "delta", "irate", "idelta", "sum_over_time", "avg_over_time", "first_over_time", "last_over_time") +
		"(" + x.histogramRange(metric, depth) + ")"
}
