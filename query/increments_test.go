package query_test

import (
	"context"
	"fmt"
	"math"
	"math/rand/v2"
	"testing"
	"time"

	"github.com/prometheus/prometheus/model/histogram"
	"github.com/prometheus/prometheus/model/labels"
	"github.com/prometheus/prometheus/model/value"
	"github.com/prometheus/prometheus/promql"
	"github.com/stretchr/testify/require"

	"github.com/strandline-db/strandline/engine"
	"github.com/strandline-db/strandline/query"
	"github.com/strandline-db/strandline/query/internal/partial"
	"github.com/strandline-db/strandline/query/querytest"
	"github.com/strandline-db/strandline/shard/model"
	"github.com/strandline-db/strandline/shard/model/temporality"
	"github.com/strandline-db/strandline/wal/vfs"
)

// minuteSample has times in minutes after deltaEpoch. A start of 0 is none.
type minuteSample struct {
	minute, start int64
	value         float64
	kind          temporality.Kind
}

// counterBatch returns the samples of a series as floats, or as native histograms with those counts.
func counterBatch(ls labels.Labels, asHistograms bool, samples ...minuteSample) *model.Batch {
	b := &model.Batch{}
	for _, s := range samples {
		t := deltaEpoch + s.minute*minuteMs
		var start int64
		if s.start != 0 {
			start = temporality.Record(s.kind, t, deltaEpoch+s.start*minuteMs)
		}

		switch {
		case !asHistograms:
			b.T = append(b.T, t)
			b.ST = append(b.ST, start)
			b.V = append(b.V, s.value)
		case math.IsNaN(s.value):
			b.Hist = append(b.Hist, model.HistogramSample{T: t, FH: &histogram.FloatHistogram{Sum: math.Float64frombits(value.StaleNaN)}})
		default:
			b.Hist = append(b.Hist, model.HistogramSample{T: t, ST: start, FH: &histogram.FloatHistogram{Count: s.value, ZeroCount: s.value, Sum: 2 * s.value}})
		}
	}
	b.Series = []model.BatchSeries{{Key: model.AppendKey(nil, ls), To: len(b.T), HTo: len(b.Hist)}}
	return b
}

// totalsOf evaluates an expression at minutes after deltaEpoch, and returns the values of its only series by minute.
func totalsOf(t *testing.T, e *query.Engine, expr string, first, last, step int64) map[int64]float64 {
	t.Helper()
	at := func(minute int64) time.Time { return time.UnixMilli(deltaEpoch + minute*minuteMs) }
	res, err := e.Range(t.Context(), expr, at(first), at(last), time.Duration(step)*time.Minute, query.QueryOptions{})
	require.NoError(t, err, expr)
	defer res.Close()

	totals := map[int64]float64{}
	for _, s := range res.Value.(promql.Matrix) {
		for _, p := range s.Floats {
			totals[(p.T-deltaEpoch)/minuteMs] = p.F
		}
	}
	return totals
}

func TestExactIncreaseRules(t *testing.T) {
	const day = 24 * 60
	stale := math.Float64frombits(value.StaleNaN)
	const plain, delta = temporality.Cumulative, temporality.Delta
	for name, c := range map[string]struct {
		samples []minuteSample
		want    map[int64]float64 // by the end of a window of ten minutes
	}{
		"no start":                {[]minuteSample{{5, 0, 100, plain}, {15, 0, 103, plain}}, map[int64]float64{20: 3}},
		"recent start":            {[]minuteSample{{5, 4, 7, plain}, {15, 4, 9, plain}}, map[int64]float64{10: 7, 20: 2}},
		"start before the window": {[]minuteSample{{5, -300, 7, plain}}, map[int64]float64{10: 7}},
		"old start":               {[]minuteSample{{5, -90 * day, 1e6, plain}, {15, -90 * day, 1e6 + 2, plain}}, map[int64]float64{20: 2}},
		"unknown start":           {[]minuteSample{{5, 5, 1e6, plain}, {15, 5, 1e6 + 2, plain}}, map[int64]float64{20: 2}},
		"clock ahead":             {[]minuteSample{{5, 7, 3, plain}, {6, 7, 3, plain}, {8, 7, 4, plain}, {15, 16, 9, plain}}, map[int64]float64{10: 4, 20: 9}},
		"start counted earlier":   {[]minuteSample{{-200, -201, 50, plain}, {5, -201, 53, plain}}, map[int64]float64{10: 3}},
		"new start, higher value": {[]minuteSample{{-1, -9, 7, plain}, {5, 2, 20, plain}}, map[int64]float64{10: 20}},
		"starts are now sent":     {[]minuteSample{{5, 0, 100, plain}, {15, -60, 103, plain}}, map[int64]float64{20: 3}},
		"decrease":                {[]minuteSample{{-1, 0, 100, plain}, {5, 0, 4, plain}, {10, 0, 6, plain}}, map[int64]float64{10: 6}},
		"staleness marker":        {[]minuteSample{{-7, 0, 100, plain}, {-1, 0, stale, plain}, {25, 0, 108, plain}}, map[int64]float64{30: 8}},
		"gap of a week":           {[]minuteSample{{-7 * day, 0, 100, plain}, {25, 0, 108, plain}}, map[int64]float64{30: 8}},
		"gap of a month":          {[]minuteSample{{-30 * day, 0, 100, plain}, {25, 0, 1e6, plain}}, map[int64]float64{}},
		"deltas":                  {[]minuteSample{{5, -90 * day, 3, delta}, {6, 5, 4, delta}, {25, 24, 1, delta}}, map[int64]float64{10: 7, 30: 1}},
		"deltas, then a counter":  {[]minuteSample{{5, 4, 3, delta}, {15, 6, 4, plain}, {25, 6, 5, plain}}, map[int64]float64{10: 3, 20: 4, 30: 1}},
		"counter includes deltas": {[]minuteSample{{5, 4, 3, delta}, {15, 1, 40, plain}, {25, 1, 41, plain}}, map[int64]float64{10: 3, 30: 1}},
	} {
		t.Run(name, func(t *testing.T) {
			store := querytest.New()
			for metric, asHistograms := range map[string]bool{"f": false, "h": true} {
				_, err := store.Append(t.Context(), counterBatch(labels.FromStrings("__name__", metric), asHistograms, c.samples...))
				require.NoError(t, err)
			}

			for _, o := range []*query.Options{nil, {DelayedNameRemoval: true}} { // The second always falls back.
				e := newEngine(t, store, o)
				for _, expr := range []string{"exact_increase(f[10m])", "histogram_sum(exact_increase(h[10m])) / 2", "histogram_count(sum(exact_increase(h[10m])))",
					"last_over_time(exact_increase(f[10m])[10m:10m])"} {
					require.Equal(t, c.want, totalsOf(t, e, expr, 10, 30, 10), expr)
					for minute := int64(10); minute <= 30; minute += 10 {
						require.Equal(t, c.want[minute], totalsOf(t, e, expr, minute, minute, 10)[minute], "%s at minute %d", expr, minute)
					}
				}
			}
			require.Zero(t, store.Open(), "open selections")
		})
	}
}

const ledgerMinutes = 4 * 24 * 60

// writeShop stores the orders of a shop, and returns how many were collected in each minute. Its instances are replaced and
// restarted, and miss scrapes. One sends no start timestamps, and one is collected by an HA pair.
func writeShop(t *testing.T, db *engine.DB) (ledger []float64) {
	r := rand.New(rand.NewPCG(*firstSeed, 7))
	ledger = make([]float64, ledgerMinutes+1)
	write := func(ls labels.Labels, samples []minuteSample) {
		res, err := db.Append(t.Context(), counterBatch(ls, false, samples...))
		require.NoError(t, err)
		require.NoError(t, res.Err())
	}
	run := func(from, to int64, declaresStart bool) (samples []minuteSample) {
		s := minuteSample{minute: from, start: from, kind: temporality.Cumulative}
		if !declaresStart {
			s.start = 0
			samples = append(samples, s)
		}

		for s.minute++; s.minute <= to; s.minute++ {
			if declaresStart && r.IntN(300) == 0 {
				s = minuteSample{minute: s.minute, start: s.minute, kind: s.kind}
				continue
			}
			if r.IntN(500) == 0 {
				s.minute += r.Int64N(100)
				continue
			}
			orders := float64(r.IntN(9))
			s.value += orders
			ledger[s.minute] += orders
			samples = append(samples, s)
		}
		return samples
	}

	for from := int64(1); from < ledgerMinutes; from += 400 {
		write(labels.FromStrings("__name__", "orders_total", "instance", fmt.Sprint(from)), run(from, min(from+410, ledgerMinutes), true))
	}
	write(labels.FromStrings("__name__", "orders_total", "instance", "old"), run(1, ledgerMinutes, false))
	paired := run(1, ledgerMinutes, true)
	for _, replica := range []string{"a", "b"} {
		write(labels.FromStrings("__name__", "orders_total", "instance", "paired", replicaLabel, replica), paired)
	}
	return ledger
}

func checkLedger(t *testing.T, e *query.Engine, ledger []float64, windows [][2]int64) {
	t.Helper()
	for _, w := range windows {
		width, step := w[0], w[1]
		expr := fmt.Sprintf("sum(exact_increase(orders_total[%dm]))", width)
		got := totalsOf(t, e, expr, step, ledgerMinutes, step)
		for end := step; end <= ledgerMinutes; end += step {
			want := 0.0
			for _, orders := range ledger[max(0, end-width+1) : end+1] {
				want += orders
			}
			require.Equal(t, want, got[end], "%s at minute %d", expr, end)
		}
	}
}

// TestExactIncreaseEqualsTheLedger compares adjacent, overlapping and separate windows with the orders, on every path.
func TestExactIncreaseEqualsTheLedger(t *testing.T) {
	var clock timerlessClock
	clock.ms.Store(deltaEpoch + ledgerMinutes*minuteMs)
	db, err := engine.Open("data", &engine.Options{FS: vfs.NewMem(), Clock: &clock, Shards: 2, Retention: -1, MinFreeBytes: -1, PairLabel: replicaLabel})
	require.NoError(t, err)
	t.Cleanup(func() { require.NoError(t, db.Close()) })
	ledger := writeShop(t, db)

	aligned := [][2]int64{{60, 60}, {1440, 1440}, {1440, 360}, {30, 180}, {ledgerMinutes, ledgerMinutes}}
	all := append([][2]int64{{7, 7}, {1, 13}, {100, 37}}, aligned...)
	allPaths := func(t *testing.T, windows [][2]int64) {
		cached := newEngine(t, db, &query.Options{CacheBytes: 1 << 20})
		checkLedger(t, cached, ledger, windows)
		checkLedger(t, cached, ledger, windows)
		_, fallbacks := cached.Evaluated()
		require.Zero(t, fallbacks, "queries that fell back")
		require.NotZero(t, cached.CacheStats().Hits, "cached steps")
		checkLedger(t, newEngine(t, db, &query.Options{DelayedNameRemoval: true}), ledger, windows)

		nodes := &spread{Reader: db, nodes: 3, label: replicaLabel}
		e := newEngine(t, query.NewPairReader(nodes, replicaLabel), nil)
		nodes.work = e.Fragment
		checkLedger(t, e, ledger, windows)
		require.NotZero(t, nodes.asked.Load(), "fragments")

		// A node of an earlier release cannot parse the fragment.
		nodes.work = func(context.Context, model.Reader, []byte) ([]byte, error) {
			return (&partial.Answer{Unfit: "unknown function"}).Append(nil, partial.Sum), nil
		}
		checkLedger(t, e, ledger, windows)
	}
	t.Run("head", func(t *testing.T) { allPaths(t, all) })

	require.NoError(t, db.Flush(t.Context()))
	require.NoError(t, db.Maintain(t.Context()))
	t.Run("blocks and rollups", func(t *testing.T) {
		allPaths(t, all)
		res, err := newEngine(t, db, nil).Instant(t.Context(), `exact_increase(orders_total{instance="old"}[2d])`, time.UnixMilli(deltaEpoch+3*dayMs), query.QueryOptions{Trace: true})
		require.NoError(t, err)
		defer res.Close()
		require.NotZero(t, undecoded(res.Trace), "samples from statistics or rollups")
	})

	require.NoError(t, db.SetRetentionRules(t.Context(), []model.RetentionRule{{DownsampleAfter: 24 * time.Hour}}))
	require.NoError(t, db.ConfirmRetention(t.Context()))
	clock.ms.Add(16 * dayMs) // HA pairs are deduplicated first.
	require.NoError(t, db.Maintain(t.Context()))
	t.Run("downsampled", func(t *testing.T) {
		allPaths(t, aligned)
		res, err := newEngine(t, db, nil).Instant(t.Context(), `exact_increase(orders_total[7h7m])`, time.UnixMilli(deltaEpoch+dayMs), query.QueryOptions{})
		require.NoError(t, err)
		defer res.Close()
		_, infos := res.EstimateNotes()
		require.NotEmpty(t, infos, "an unaligned total of downsampled data is an estimate")
	})
}

func TestCacheFollowsTheSampleBeforeTheWindow(t *testing.T) {
	s := newDeltaStore(t)
	e := newEngine(t, s.db, &query.Options{CacheBytes: 1 << 20})
	ls := labels.FromStrings("__name__", "late_total")
	s.append(counterBatch(ls, false, minuteSample{minute: 2005, value: 100}, minuteSample{minute: 2015, value: 101}))
	require.Equal(t, map[int64]float64{2020: 1}, totalsOf(t, e, "exact_increase(late_total[10m])", 2010, 2020, 10))

	s.append(counterBatch(ls, false, minuteSample{minute: 5, value: 60}))
	require.Equal(t, map[int64]float64{2010: 40, 2020: 1}, totalsOf(t, e, "exact_increase(late_total[10m])", 2010, 2020, 10))
}

func TestExactIncreaseRequiresStoredSamples(t *testing.T) {
	e := newEngine(t, querytest.New(), nil)
	for _, expr := range []string{"exact_increase(sum(x)[1h:1m])", "1 + exact_increase(x[1h] anchored)", "exact_increase((x[1h] smoothed))"} {
		_, err := e.Parser().ParseExpr(expr)
		require.ErrorContains(t, err, "requires a range selector", expr)
	}
	require.Empty(t, totalsOf(t, e, "exact_increase((x[1h] offset 1h))", 1, 2, 1))
}
