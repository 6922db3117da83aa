package query_test

import (
	"fmt"
	"math"
	"strings"
	"testing"
	"time"

	"github.com/prometheus/prometheus/model/histogram"
	"github.com/prometheus/prometheus/model/labels"
	"github.com/prometheus/prometheus/promql"
	"github.com/stretchr/testify/require"

	"github.com/strandline-db/strandline/engine"
	"github.com/strandline-db/strandline/query"
	"github.com/strandline-db/strandline/shard/model"
	"github.com/strandline-db/strandline/shard/model/temporality"
	"github.com/strandline-db/strandline/wal/vfs"
)

// deltaEpoch is midnight, so that windows of whole hours can be served from rollups.
const deltaEpoch = 20_000 * dayMs

// deltaStore has three days of deltas, stored as OTLP ingestion stores them.
type deltaStore struct {
	t     *testing.T
	db    *engine.DB
	clock timerlessClock
}

func newDeltaStore(t *testing.T) *deltaStore {
	s := &deltaStore{t: t}
	s.clock.ms.Store(deltaEpoch + 3*dayMs)
	var err error
	s.db, err = engine.Open("data", &engine.Options{FS: vfs.NewMem(), Clock: &s.clock, Shards: 2, Retention: -1, MinFreeBytes: -1})
	require.NoError(t, err)
	t.Cleanup(func() { require.NoError(t, s.db.Close()) })
	for _, family := range []string{"errors_total", "sparse_total", "latency"} {
		s.describe(family, temporality.DeltaType)
	}
	const minutes = 3 * 24 * 60
	delta := func(v float64) func(int64) (int64, float64) {
		return func(minute int64) (int64, float64) { return minute - 1, v }
	}
	s.write(`errors_total`, "", 1, minutes, 1, delta(50)) // constant, so chunk statistics show no reset
	s.write(`undeclared_total`, "", 1, minutes, 1, delta(50))
	s.write(`latency_bucket`, "1", 1, minutes, 1, delta(10))
	s.write(`latency_bucket`, "+Inf", 1, minutes, 1, delta(10))
	s.write(`sparse_total`, "", 20, minutes, 25, delta(1))
	s.write(`undeclared_sparse_total`, "", 20, minutes, 25, delta(1))
	cumulative := func(minute int64) (int64, float64) { return 0, float64(50 * minute) }
	s.write(`cumulative_total`, "", 1, minutes, 1, cumulative)
	s.write(`switched_total`, "", 1, 36*60+30, 1, cumulative)
	s.write(`switched_total`, "", 36*60+31, minutes, 1, delta(50))
	b := &model.Batch{}
	for minute := int64(1); minute <= minutes; minute++ {
		b.Hist = append(b.Hist, model.HistogramSample{T: deltaEpoch + minute*minuteMs, ST: deltaEpoch + (minute-1)*minuteMs, H: &histogram.Histogram{
			CounterResetHint: histogram.GaugeType, Count: 4, Sum: 6, PositiveSpans: []histogram.Span{{Offset: 1, Length: 1}}, PositiveBuckets: []int64{4}}})
	}
	b.Series = []model.BatchSeries{{Key: model.AppendKey(nil, labels.FromStrings("__name__", "native")), HTo: len(b.Hist)}}
	s.append(b)
	return s
}

func (s *deltaStore) append(b *model.Batch) {
	res, err := s.db.Append(s.t.Context(), b)
	require.NoError(s.t, err)
	require.NoError(s.t, res.Err())
}

func (s *deltaStore) describe(family, kind string) {
	s.append(&model.Batch{Metadata: []model.Metadata{{Metric: family, Type: kind}}})
}

// write appends a sample for some minutes. sample returns the minute in which it starts, and its value.
func (s *deltaStore) write(metric, le string, from, to, step int64, sample func(minute int64) (int64, float64)) {
	b := &model.Batch{}
	for minute := from; minute <= to; minute += step {
		start, v := sample(minute)
		b.T = append(b.T, deltaEpoch+minute*minuteMs)
		b.ST = append(b.ST, deltaEpoch+start*minuteMs)
		b.V = append(b.V, v)
	}
	ls := labels.NewBuilder(labels.FromStrings("__name__", metric)).Set("le", le).Labels()
	b.Series = []model.BatchSeries{{Key: model.AppendKey(nil, ls), To: len(b.T)}}
	s.append(b)
}

// hourly evaluates an expression at 25 hours from the end of the first day, and returns its only series.
func hourly(t *testing.T, e *query.Engine, expr string) (points []promql.FPoint, warnings string) {
	t.Helper()
	res, err := e.Range(t.Context(), expr, time.UnixMilli(deltaEpoch+dayMs), time.UnixMilli(deltaEpoch+2*dayMs), time.Hour, query.QueryOptions{})
	require.NoError(t, err, expr)
	defer res.Close()
	all, _ := res.Warnings.AsStrings(expr, 0, 0)
	for _, s := range res.Value.(promql.Matrix) {
		points = append(points, s.Floats...)
	}
	return points, strings.Join(all, "\n")
}

// checkDeltas compares queries with the number of events that the deltas report.
func checkDeltas(t *testing.T, e *query.Engine) {
	for expr, want := range map[string]float64{
		`increase(errors_total[1h])`:                                      3000,
		`sum(increase(errors_total[1d]))`:                                 72000,
		`sum(rate(errors_total[1m]))`:                                     50.0 / 60,
		`sum(rate(errors_total[90s] offset 7s))`:                          50.0 / 60,
		`sum(irate(errors_total[1h]))`:                                    50.0 / 60,
		`topk(1, increase({__name__=~"errors_tota."}[1h]))`:               3000,
		`sum(increase(undeclared_total[1h]))`:                             3000,
		`sum(increase(undeclared_total[1d]))`:                             72000,
		`sum(irate(undeclared_total[1h]))`:                                50.0 / 60,
		`sum(increase(cumulative_total[1h]))`:                             3000,
		`sum(increase(switched_total[1h]))`:                               3000,
		`sum(increase(sparse_total[25m] offset 90s))`:                     1,
		`sum(increase(sparse_total[250m] offset 90s))`:                    10,
		`sum(increase(undeclared_sparse_total[25m] offset 90s))`:          1,
		`sum(increase(latency_bucket{le="1"}[1m]))`:                       10,
		`histogram_quantile(0.5, sum by (le) (rate(latency_bucket[1h])))`: 0.5,
		`histogram_count(sum(increase(native[1h])))`:                      240,
		`histogram_sum(sum(irate(native[1h])))`:                           0.1,
		`histogram_quantile(0.5, sum(rate(native[1m])))`:                  math.Sqrt2,
	} {
		points, warnings := hourly(t, e, expr)
		require.Len(t, points, 25, expr)
		require.Empty(t, warnings, expr)
		for _, p := range points {
			require.InEpsilon(t, want, p.F, 1e-12, "%s at minute %d", expr, (p.T-deltaEpoch)/minuteMs)
		}
	}
}

// TestDeltasOnEveryPath checks rate, irate and increase over deltas with the default settings.
func TestDeltasOnEveryPath(t *testing.T) {
	s := newDeltaStore(t)
	newEngine := func(o *query.Options) *query.Engine {
		e, err := query.New(s.db, o)
		require.NoError(t, err)
		return e
	}
	allPaths := func(t *testing.T) {
		columnar := newEngine(&query.Options{CacheBytes: 1 << 20})
		checkDeltas(t, columnar)
		checkDeltas(t, columnar)
		_, fallbacks := columnar.Evaluated()
		require.Zero(t, fallbacks, "queries that fell back")
		require.NotZero(t, columnar.CacheStats().Hits, "cached steps")
		checkDeltas(t, newEngine(&query.Options{DelayedNameRemoval: true})) // which always falls back
		for _, o := range []*query.Options{nil, {DelayedNameRemoval: true}} {
			e, nodes := spreadEngine(t, s.db, 3, o)
			checkDeltas(t, e)
			require.NotZero(t, nodes.asked.Load(), "fragments")
		}
	}
	t.Run("head", allPaths)
	require.NoError(t, s.db.Flush(t.Context()))
	require.NoError(t, s.db.Maintain(t.Context()))
	t.Run("blocks and rollups", func(t *testing.T) {
		allPaths(t)
		res, err := newEngine(nil).Instant(t.Context(), `increase(cumulative_total[2d])`, time.UnixMilli(deltaEpoch+2*dayMs), query.QueryOptions{Trace: true})
		require.NoError(t, err)
		defer res.Close()
		require.NotZero(t, undecoded(res.Trace), "a cumulative series with start timestamps must still use statistics or rollups")
	})
	require.NoError(t, s.db.SetRetentionRules(t.Context(), []model.RetentionRule{{DownsampleAfter: 24 * time.Hour}}))
	require.NoError(t, s.db.ConfirmRetention(t.Context()))
	require.NoError(t, s.db.Maintain(t.Context()))
	t.Run("downsampled", func(t *testing.T) {
		res, err := newEngine(nil).Instant(t.Context(), `sum_over_time(switched_total[7h7m])`, time.UnixMilli(deltaEpoch+dayMs), query.QueryOptions{})
		require.NoError(t, err)
		defer res.Close()
		warnings, infos := res.EstimateNotes()
		require.NotEmpty(t, append(warnings, infos...), "the cumulative part must be downsampled")
		allPaths(t)
	})
}

func undecoded(trace *query.Trace) int64 {
	n := trace.Summarized + trace.RolledUp
	for _, p := range trace.Parts {
		n += undecoded(p)
	}
	return n
}

// TestCacheFollowsDeltaMetadata checks that cached steps are not reused after a metric is declared to have deltas.
func TestCacheFollowsDeltaMetadata(t *testing.T) {
	s := newDeltaStore(t)
	e, err := query.New(s.db, &query.Options{CacheBytes: 1 << 20})
	require.NoError(t, err)
	const expr = `increase(undeclared_total[1m])`
	points, _ := hourly(t, e, expr)
	require.Empty(t, points, "a single sample of a cumulative counter that starts before the window has no increase")
	s.describe("undeclared_total", temporality.DeltaType)
	points, _ = hourly(t, e, expr)
	require.Len(t, points, 25)
}

// TestDeltasWithRangeModifiers checks the modifiers that only the Prometheus engine implements.
func TestDeltasWithRangeModifiers(t *testing.T) {
	e, err := query.New(newDeltaStore(t).db, nil)
	require.NoError(t, err)
	for _, modifier := range []string{"anchored", "smoothed"} {
		points, _ := hourly(t, e, fmt.Sprintf("increase(errors_total[1h] %s)", modifier))
		require.Len(t, points, 25)
		require.Equal(t, 3000.0, points[0].F, modifier)
	}
}

// TestUnusualStartTimestamps checks senders whose start timestamps do not follow the specification.
func TestUnusualStartTimestamps(t *testing.T) {
	const minutes = 3 * 24 * 60
	s := newDeltaStore(t)
	s.describe("chained_total", "counter") // each sample is a reset, as in Prometheus
	s.write(`chained_total`, "", 1, minutes, 1, func(minute int64) (int64, float64) { return minute - 1, 100 })
	s.describe("same_start_total", temporality.DeltaType)
	s.write(`same_start_total`, "", 1, minutes, 1, func(int64) (int64, float64) { return 0, 5 })
	s.describe("observed_total", temporality.DeltaType) // restarts every 10 minutes, and its first delta has no duration
	s.write(`observed_total`, "", 1, minutes, 1, func(minute int64) (int64, float64) { return max(minute-1, (minute-1)/10*10+1), 7 })
	s.describe("two_senders_total", temporality.DeltaType) // each sends every two minutes
	s.write(`two_senders_total`, "", 2, minutes, 1, func(minute int64) (int64, float64) { return minute - 2, 5 })
	for _, o := range []*query.Options{nil, {DelayedNameRemoval: true}} {
		e, err := query.New(s.db, o)
		require.NoError(t, err)
		requireHourly(t, e, `increase(chained_total[10m])`, 1000, false)
		requireHourly(t, e, `increase(same_start_total[10m])`, 0, true)
		requireHourly(t, e, `increase(observed_total[10m])`, 70, false)
		requireHourly(t, e, `increase(two_senders_total[10m])`, 50, false)
	}
}

// requireHourly checks the value of an expression at every hour, and whether it has a warning.
func requireHourly(t *testing.T, e *query.Engine, expr string, want float64, warns bool) {
	t.Helper()
	points, warnings := hourly(t, e, expr)
	require.Len(t, points, 25, expr)
	require.Equal(t, warns, strings.Contains(warnings, "was read as a cumulative counter"), "warning for %s", expr)
	for _, p := range points {
		require.InDelta(t, want, p.F, 1e-9, "%s at minute %d", expr, (p.T-deltaEpoch)/minuteMs)
	}
}
