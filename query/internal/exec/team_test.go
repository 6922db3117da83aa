package exec_test

import (
	"fmt"
	"math/rand/v2"
	"testing"
	"time"

	"github.com/prometheus/prometheus/model/labels"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/strandline-db/strandline/engine"
	"github.com/strandline-db/strandline/query"
	"github.com/strandline-db/strandline/shard/model"
	"github.com/strandline-db/strandline/shard/model/budget"
	"github.com/strandline-db/strandline/shard/model/temporality"
	"github.com/strandline-db/strandline/wal/clock"
	"github.com/strandline-db/strandline/wal/vfs"
)

// unevenStore has ten days of the metric x. Its first series are short, so the later ones surprise the workers.
func unevenStore(t *testing.T, end time.Time) model.Reader {
	const shortSeries, longSeries, longSamples = 16, 48, 57_600
	db, err := engine.Open("data", &engine.Options{FS: vfs.NewMem(), Clock: clock.NewManual(end), Shards: 2, MinFreeBytes: -1})
	require.NoError(t, err)
	t.Cleanup(func() { _ = db.Close() })

	r := rand.New(rand.NewPCG(1, 4))
	for i := range shortSeries + longSeries {
		samples := longSamples
		if i < shortSeries {
			samples = 10
		}
		key := model.AppendKey(nil, labels.FromStrings("__name__", "x", "i", fmt.Sprintf("%02d", i)))
		b := &model.Batch{Series: []model.BatchSeries{{Key: key, To: samples}}}
		for age := samples; age > 0; age-- {
			b.T = append(b.T, end.UnixMilli()-int64(age)*15_000)
			b.V = append(b.V, float64(r.IntN(1000))/10)
		}
		_, err := db.Append(t.Context(), b)
		require.NoError(t, err)
	}
	require.NoError(t, db.Flush(t.Context()))
	return db.Reader()
}

// TestResultDoesNotDependOnWorkers uses budgets that have no room for a series per worker.
//
//tier:long
func TestResultDoesNotDependOnWorkers(t *testing.T) {
	end := time.Unix(1_700_000_000, 0)
	store := unevenStore(t, end)
	evaluate := func(expr string, steps, workers int, bytes int64) string {
		b := budget.New(budget.Options{Bytes: bytes})
		e, err := query.New(store, &query.Options{Budget: b})
		require.NoError(t, err)

		ctx := query.Allowance{Workers: workers}.Context(t.Context())
		res, err := e.Range(ctx, expr, end.Add(-time.Duration(steps-1)*time.Minute), end, time.Minute, query.QueryOptions{})
		require.NoError(t, err, "%s with %d workers in %d MiB", expr, workers, bytes>>20)
		defer res.Close()
		require.Zero(t, b.Status().Failures)
		return res.Value.String()
	}

	for expr, steps := range map[string]int{
		`quantile_over_time(0.5, x[10d])`:                        1,
		`sum(stddev_over_time(x[10d]) / count_over_time(x[1h]))`: 2,
		`avg(quantile_over_time(0.9, rate(x[1m])[10d:20s]))`:     1,
		`sum(rate(x[5m]))`: 10_000,
		`quantile_over_time(0.9, x{i=~"0[0-3]|2[0-3]"}[5d] offset 30s)`: 300,
	} {
		want := evaluate(expr, steps, 1, 8<<20)
		require.NotEmpty(t, want, expr)
		for _, bytes := range []int64{8 << 20, 32 << 20, 1 << 30} {
			require.Equal(t, want, evaluate(expr, steps, 64, bytes), "%s in %d MiB", expr, bytes>>20)
		}
	}
}

// TestDeltasDoNotDependOnWorkers reads metrics whose metadata determines the result or its warning. Several workers
// divide the steps of a single series.
func TestDeltasDoNotDependOnWorkers(t *testing.T) {
	const samples, interval = 3000, 15_000
	end := time.Unix(1_700_000_000, 0)
	db, err := engine.Open("data", &engine.Options{FS: vfs.NewMem(), Clock: clock.NewManual(end), Shards: 1, MinFreeBytes: -1})
	require.NoError(t, err)
	t.Cleanup(func() { _ = db.Close() })

	metrics := map[string]bool{"with_starts_total": true, "without_starts_total": false}
	for metric, hasStarts := range metrics {
		b := &model.Batch{
			Metadata: []model.Metadata{{Metric: metric, Type: temporality.DeltaType}},
			Series:   []model.BatchSeries{{Key: model.AppendKey(nil, labels.FromStrings("__name__", metric)), To: samples}},
		}
		for i := range int64(samples) {
			at := end.UnixMilli() - (samples-i)*interval
			b.T = append(b.T, at)
			b.V = append(b.V, float64(1+i%3))
			if hasStarts {
				b.ST = append(b.ST, at-interval/2)
			}
		}
		_, err := db.Append(t.Context(), b)
		require.NoError(t, err)
	}

	e, err := query.New(db.Reader(), &query.Options{})
	require.NoError(t, err)
	evaluate := func(expr string, workers int) (value string, warnings []string) {
		ctx := query.Allowance{Workers: workers}.Context(t.Context())
		res, err := e.Range(ctx, expr, end.Add(-12*time.Hour), end, 15*time.Second, query.QueryOptions{})
		require.NoError(t, err)
		defer res.Close()

		warnings, _ = res.Warnings.AsStrings(expr, 0, 0)
		return res.Value.String(), warnings
	}

	for metric, hasStarts := range metrics {
		expr := "increase(" + metric + "[2h])"
		wantValue, wantWarnings := evaluate(expr, 1)
		require.Equal(t, hasStarts, len(wantWarnings) == 0, "%s has the warnings %q", expr, wantWarnings)

		value, warnings := evaluate(expr, 64)
		assert.Equal(t, wantValue, value, expr)
		assert.Equal(t, wantWarnings, warnings, expr)
	}
}
