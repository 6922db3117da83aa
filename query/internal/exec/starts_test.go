package exec_test

import (
	"cmp"
	"fmt"
	"math/rand/v2"
	"testing"

	"github.com/prometheus/prometheus/model/histogram"
	"github.com/prometheus/prometheus/model/labels"
	"github.com/prometheus/prometheus/promql"

	"github.com/strandline-db/strandline/engine"
	"github.com/strandline-db/strandline/query"
	"github.com/strandline-db/strandline/shard/model"
	"github.com/strandline-db/strandline/shard/model/temporality"
	"github.com/strandline-db/strandline/wal/vfs"
)

// startPattern returns the start timestamp of a sample, given the previous sample.
type startPattern func(r *rand.Rand, prevStart, prevT, t int64) int64

func contiguousStarts(_ *rand.Rand, _, prevT, _ int64) int64 { return prevT }

func gappedStarts(r *rand.Rand, _, prevT, t int64) int64 {
	return prevT + r.Int64N(2)*r.Int64N(t-prevT)
}

// cumulativeStarts has a restart at every tenth sample.
func cumulativeStarts(r *rand.Rand, prevStart, prevT, t int64) int64 {
	if prevStart == 0 || r.IntN(10) == 0 {
		return prevT + 1 + r.Int64N(t-prevT)
	}
	return prevStart
}

// arbitraryStarts includes missing, unknown, overlapping and invalid start timestamps.
func arbitraryStarts(r *rand.Rand, prevStart, prevT, t int64) int64 {
	return []int64{prevStart, prevStart, prevT, prevT, prevT, prevT, prevT + 1, prevT - 5, 0, t, t + 1}[r.IntN(11)]
}

// recordedStarts adds a temporality to a pattern, and changes it with a probability.
func recordedStarts(pattern startPattern, kind temporality.Kind, changes float64) startPattern {
	return func(r *rand.Rand, prevStart, prevT, t int64) int64 {
		next := kind
		if prevStart != 0 && changes > 0 {
			next = temporality.Of(prevStart)
		}
		if r.Float64() < changes {
			next = temporality.Kind(r.IntN(4))
		}
		return temporality.Record(next, t, pattern(r, temporality.Start(prevStart), prevT, t))
	}
}

// asCumulative records a pattern as cumulative. It avoids overlaps after a sample without a start timestamp, about which only
// Prometheus warns.
func asCumulative(pattern startPattern) startPattern {
	return func(r *rand.Rand, prevStart, prevT, t int64) int64 {
		start := pattern(r, temporality.Start(prevStart), prevT, t)
		if prevStart == 0 && start < prevT {
			return 0
		}
		return temporality.Record(temporality.Cumulative, t, max(start, 0))
	}
}

// constantStart is the start timestamp of a counter that starts just before its first sample, and never restarts.
func constantStart(_ *rand.Rand, prevStart, _, t int64) int64 { return cmp.Or(prevStart, t-1) }

// setGauge makes a sample a gauge histogram, as a delta is, or a counter histogram.
func setGauge(s *model.HistogramSample, gauge bool) {
	var hint *histogram.CounterResetHint
	if s.H != nil {
		hint = &s.H.CounterResetHint
	} else {
		hint = &s.FH.CounterResetHint
	}
	if gauge {
		*hint = histogram.GaugeType
	} else if *hint == histogram.GaugeType {
		*hint = histogram.UnknownCounterReset
	}
}

// storeWithStarts returns a database with floats and native histograms for each pattern, partly in blocks.
// The metric of a series is named by its kind, declared_total is declared to have deltas, and
// shared_total has both types.
func storeWithStarts(t *testing.T, r *rand.Rand, patterns ...startPattern) *engine.DB {
	b := &model.Batch{Metadata: []model.Metadata{{Metric: "declared_total", Type: temporality.DeltaType}, {Metric: "floats_total", Type: "counter"},
		{Metric: "shared_total", Type: temporality.DeltaType}, {Metric: "shared_total", Type: "counter"}}}
	for i, pattern := range patterns {
		for _, name := range []string{"floats_total", "declared_total", "shared_total", "counters", "gauges"} {
			s := model.BatchSeries{Key: model.AppendKey(nil, labels.FromStrings("__name__", name, "i", fmt.Sprint(i))), From: len(b.T), HFrom: len(b.Hist)}
			start, previous := int64(0), int64(-20_000)
			next := func(t int64) int64 {
				start = pattern(r, start, previous, t)
				previous = t
				return start
			}
			if name == "counters" || name == "gauges" {
				for _, h := range newHistogramSource(r, i%2 == 0).samples(r.Int64N(span/2), span) {
					h.ST = next(h.T)
					setGauge(&h, name == "gauges")
					b.Hist = append(b.Hist, h)
				}
			} else {
				randomSamples(r, b)
				for _, t := range b.T[s.From:] {
					b.ST = append(b.ST, next(t))
				}
			}
			s.To = len(b.T)
			s.HTo = len(b.Hist)
			b.Series = append(b.Series, s)
		}
	}
	db, err := engine.Open("data", &engine.Options{FS: vfs.NewMem(), Shards: 2, Retention: -1, MinFreeBytes: -1})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = db.Close() })
	if res, err := db.Append(t.Context(), b); err != nil || res.Err() != nil {
		t.Fatalf("append: %v, %v", err, res.Err())
	}
	if r.IntN(3) > 0 {
		if err := db.Flush(t.Context()); err != nil {
			t.Fatal(err)
		}
	}
	return db
}

// counterFunction returns an expression in which start timestamps matter.
func (x *expressionist) counterFunction(metrics ...string) string {
	metric := x.pick(metrics...)
	call := x.pick("rate", "increase", "irate", "resets") + "(" + metric + x.pick("[15s]", "[31s]", "[1m]", "[5m]", "[1h]") + x.modifiers() + ")"
	if metric == "counters" || metric == "gauges" {
		return fmt.Sprintf(x.pick("%s", "%s", "sum by (i) (%s)", "histogram_count(%s)", "histogram_sum(%s)"), call)
	}
	return fmt.Sprintf(x.pick("%s", "%s", "sum(%s)", "max_over_time(%s[10m:1m])"), call)
}

// TestStartTimestampsAgainstPrometheus compares the default results with those of use-start-timestamps, bit for bit.
//
//tier:long
func TestStartTimestampsAgainstPrometheus(t *testing.T) {
	by, all := evaluations{}, 0
	for seed := range uint64(6) {
		r := rand.New(rand.NewPCG(seed, 7))
		db := storeWithStarts(t, r, asCumulative(contiguousStarts), asCumulative(gappedStarts), asCumulative(cumulativeStarts),
			asCumulative(arbitraryStarts), asCumulative(constantStart), asCumulative(constantStart))
		e, err := query.New(db, &query.Options{ExperimentalFunctions: true, PerStepStats: true})
		if err != nil {
			t.Fatal(err)
		}
		o := engineOpts(50_000_000)
		o.UseStartTimestamps = true
		c := &comparison{t: t, e: e, q: query.NewQueryable(db), ng: promql.NewEngine(o), by: by, repetitions: 3}
		for range 100 {
			c.compare(fmt.Sprint("seed ", seed), (&expressionist{r: r}).counterFunction("floats_total", "declared_total", "counters", "gauges"), randomTimes(r))
			all += 2
		}
		c.compare("start_timestamp", "start_timestamp(floats_total) + rate(floats_total[5m])", randomTimes(r))
	}
	if by["columns"] < all*9/10 {
		t.Errorf("the columnar engine evaluated only %d of %d queries: %v", by["columns"], all, by)
	}
}

// TestIgnoringStartTimestamps compares the results for a request to ignore start timestamps with those of a default Prometheus.
//
//tier:long
func TestIgnoringStartTimestamps(t *testing.T) {
	for seed := range uint64(3) {
		r := rand.New(rand.NewPCG(seed, 8))
		c := newComparison(t, storeWithStarts(t, r, cumulativeStarts, arbitraryStarts, recordedStarts(contiguousStarts, temporality.Delta, 0)), evaluations{})
		c.ignoreStarts = true
		c.repetitions = 3
		for range 100 {
			c.compare(fmt.Sprint("seed ", seed), (&expressionist{r: r}).counterFunction("floats_total", "declared_total", "counters", "gauges"), randomTimes(r))
		}
	}
}

// TestDeltasAgreeWithFallback checks that both engines read deltas in the same way, bit for bit.
//
//tier:long
func TestDeltasAgreeWithFallback(t *testing.T) {
	for seed := range uint64(6) {
		r := rand.New(rand.NewPCG(seed, 9))
		db := storeWithStarts(t, r, contiguousStarts, gappedStarts, cumulativeStarts, arbitraryStarts,
			recordedStarts(contiguousStarts, temporality.Delta, 0), recordedStarts(arbitraryStarts, temporality.Delta, 0),
			recordedStarts(gappedStarts, temporality.Delta, 0.1), recordedStarts(arbitraryStarts, temporality.Unspecified, 0.1),
			asCumulative(arbitraryStarts))
		c := newComparison(t, db, evaluations{})
		prometheus, err := query.New(db, &query.Options{DelayedNameRemoval: true}) // which always falls back
		if err != nil {
			t.Fatal(err)
		}
		fallback := &comparison{e: prometheus}
		for range 100 {
			expr, at := (&expressionist{r: r}).counterFunction("floats_total", "declared_total", "shared_total", "counters", "gauges"), randomTimes(r)
			got, gotErr := c.evaluate(expr, at)
			want, wantErr := fallback.evaluate(expr, at)
			if gotErr != nil || wantErr != nil {
				t.Fatalf("seed %d: %s %+v: the errors are %v and %v", seed, expr, at, gotErr, wantErr)
			}
			if diff := difference(got.Value, want.Value, false); diff != "" {
				t.Errorf("seed %d: %s %+v: %s", seed, expr, at, diff)
			}
			if g, w := fmt.Sprint(notes(got.Result, expr)), fmt.Sprint(notes(want.Result, expr)); g != w {
				t.Errorf("seed %d: %s %+v: the annotations are %s, and %s in the fallback", seed, expr, at, g, w)
			}
			got.Close()
			want.Close()
		}
	}
}
