package query_test

import (
	"context"
	"fmt"
	"math"
	"testing"
	"time"

	"github.com/prometheus/prometheus/model/labels"
	"github.com/prometheus/prometheus/promql"
	"github.com/stretchr/testify/require"

	storageengine "github.com/strandline-db/strandline/engine"
	"github.com/strandline-db/strandline/query"
	"github.com/strandline-db/strandline/query/querytest"
	"github.com/strandline-db/strandline/shard/model"
	"github.com/strandline-db/strandline/shard/model/scope"
	"github.com/strandline-db/strandline/wal/vfs"
)

func withScope(t testing.TB, selectors ...string) context.Context {
	s, err := scope.Parse(selectors)
	require.NoError(t, err)
	return scope.With(t.Context(), s)
}

func scalarOf(ctx context.Context, t testing.TB, e *query.Engine, expr string) float64 {
	res, err := e.Instant(ctx, expr, time.Unix(1, 0), query.QueryOptions{})
	require.NoError(t, err)
	defer res.Close()
	return res.Value.(promql.Vector)[0].F
}

func TestScopedFragments(t *testing.T) {
	store := querytest.New()
	load(t, store, 50, 2)
	ctx := withScope(t, `{i=~"1."}`, `{i=~".1"}`)
	e, s := spreadEngine(t, store, 3, nil)
	s.work = func(_ context.Context, r model.Reader, request []byte) ([]byte, error) {
		return e.Fragment(t.Context(), r, request) // Another node has only the request.
	}
	require.Equal(t, 13.0, scalarOf(ctx, t, e, "count(m)"))
	require.EqualValues(t, 3, s.asked.Swap(0))
}

func TestFilteredScopeIsNotPushedDown(t *testing.T) {
	store := querytest.New()
	load(t, store, 50, 2)
	selector := []*labels.Matcher{labels.MustNewMatcher(labels.MatchRegexp, "i", "1.")}
	filtered := scope.Filtered(selector, "not 15", func(ls labels.Labels) bool { return ls.Get("i") != "15" })
	require.False(t, filtered.Contains(scope.New(selector)))
	require.False(t, filtered.Covers(map[string]string{"i": "15"}))

	e, s := spreadEngine(t, store, 3, nil)
	require.Equal(t, 9.0, scalarOf(scope.With(t.Context(), filtered), t, e, "count(m)"))
	require.Equal(t, 1.0, scalarOf(scope.With(t.Context(), filtered), t, e, `absent(m{i="15"})`))
	require.Zero(t, s.asked.Load())
}

func TestSeriesLimitCountsTheScopeOnce(t *testing.T) {
	store := querytest.New()
	load(t, store, 50, 2)
	ctx := withScope(t, `{i=~"1."}`, `{i=~".1"}`)
	require.Equal(t, 13.0, scalarOf(ctx, t, newEngine(t, store, &query.Options{MaxSeries: 13}), "count(m)"))
	_, err := newEngine(t, store, &query.Options{MaxSeries: 12}).Instant(ctx, "count(m)", time.Unix(1, 0), query.QueryOptions{})
	require.ErrorContains(t, err, "limit of 12 series")
}

// TestScopeOnReplicaLabel checks that such a scope selects among the senders, whose series are still merged.
func TestScopeOnReplicaLabel(t *testing.T) {
	db := openScopedStore(t, 3, func(i int) labels.Labels { return labels.FromStrings("__name__", "m", "replica", fmt.Sprint(i)) })
	e := newEngine(t, query.NewPairReader(db, "replica"), nil)
	ctx := withScope(t, `{replica="1"}`, `{replica=~"2"}`)
	require.Equal(t, 1.0, scalarOf(ctx, t, e, "count(m)"))
	require.Equal(t, 2.0, scalarOf(ctx, t, e, `count(m{replica!=""})`))
	require.Equal(t, 2.0, scalarOf(withScope(t, `{replica="2"}`), t, e, `sum by (replica) (m) and on (replica) vector(1)`))
}

// openScopedStore stores n series, each with its number as the value at second 1.
func openScopedStore(t testing.TB, n int, series func(int) labels.Labels) *storageengine.DB {
	db, err := storageengine.Open("data", &storageengine.Options{FS: vfs.NewMem(), Retention: -1, MinFreeBytes: -1})
	require.NoError(t, err)
	t.Cleanup(func() { require.NoError(t, db.Close()) })
	for from := 0; from < n; from += 10_000 {
		var b model.Batch
		for i := from; i < min(from+10_000, n); i++ {
			b.Series = append(b.Series, model.BatchSeries{Key: model.AppendKey(nil, series(i)), From: i - from, To: i - from + 1})
			b.T, b.V = append(b.T, 1000), append(b.V, float64(i))
		}
		res, err := db.Append(t.Context(), &b)
		require.NoError(t, err)
		require.NoError(t, res.Err())
	}
	return db
}

// BenchmarkScope reads 1% of a million series.
func BenchmarkScope(b *testing.B) {
	db := openScopedStore(b, 1_000_000, func(i int) labels.Labels {
		return labels.FromStrings("__name__", fmt.Sprint("m", i%10), "namespace", fmt.Sprint("ns", i/10%200), "team", fmt.Sprint("t", i/10%200), "pod", fmt.Sprint("p", i/10))
	})
	e, err := query.New(db, nil)
	require.NoError(b, err)
	for _, c := range []struct {
		name, byHand string
		selectors    []string
	}{
		{"one", `count(m1{namespace=~"ns1|ns2"})`, []string{`{namespace=~"ns1|ns2"}`}},
		{"union", `count(m1{namespace="ns1"} or m1{team="t2"})`, []string{`{namespace="ns1"}`, `{team="t2"}`}},
	} {
		ctx := withScope(b, c.selectors...)
		run := func(name string, want int, read func() int) {
			b.Run(c.name+"/"+name, func(b *testing.B) {
				for b.Loop() {
					require.Equal(b, want, read())
				}
			})
		}
		run("by hand", 1000, func() int { return int(scalarOf(b.Context(), b, e, c.byHand)) })
		run("scoped", 1000, func() int { return int(scalarOf(ctx, b, e, "count(m1)")) })
		for label, want := range map[string]int{"__name__": 10, "pod": 1000} {
			run("values of "+label, want, func() int {
				values, err := query.Scoped(db).LabelValues(ctx, label, &model.SelectRequest{MinT: math.MinInt64, MaxT: math.MaxInt64})
				require.NoError(b, err)
				return len(values)
			})
		}
	}
}
