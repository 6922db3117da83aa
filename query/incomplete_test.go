package query_test

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/strandline-db/strandline/query"
	"github.com/strandline-db/strandline/query/querytest"
)

func TestIncompletePeriodWarning(t *testing.T) {
	const warning = "PromQL warning: results before 1970-01-01T00:10:00Z may lack series, because retention has deleted older samples from only some shards"
	e, err := query.New(querytest.New(), &query.Options{CacheBytes: 1 << 20})
	require.NoError(t, err)
	incomplete := true
	e.WarnAbout(func() (minT, maxT int64, ok bool) { return 300_000, 599_999, incomplete })
	warnings := func(expr string, start, end int64) []string {
		var res *query.Result
		if start == end {
			res, err = e.Instant(t.Context(), expr, time.Unix(end, 0), query.QueryOptions{})
		} else {
			res, err = e.Range(t.Context(), expr, time.Unix(start, 0), time.Unix(end, 0), 10*time.Second, query.QueryOptions{})
		}
		require.NoError(t, err)
		defer res.Close()
		list, _ := res.EstimateNotes()
		return list
	}
	for _, tc := range []struct {
		expr       string
		start, end int64
		warns      bool
	}{
		{"sum(up)", 1200, 1200, false},
		{"sum(up)", 800, 800, true},
		{"sum(up)", 200, 200, false},
		{"sum(rate(up[1h]))", 1200, 1200, true},
		{"max_over_time(sum(up)[9m:1m])", 1200, 1200, true},
		{"sum(up offset 11m)", 1200, 1200, true},
		{"sum(up @ 500)", 1200, 1200, true},
		{"vector(1)", 500, 500, false},
		{"sum(up)", 1000, 1200, false},
		{"sum(up @ end())", 0, 1200, false},
		{"sum(up)", 0, 1200, true},
	} {
		var want []string
		if tc.warns {
			want = []string{warning}
		}
		for range 3 { // The later results are from the cache.
			require.ElementsMatch(t, want, warnings(tc.expr, tc.start, tc.end), "%s from %d to %d", tc.expr, tc.start, tc.end)
		}
	}
	incomplete = false
	require.Empty(t, warnings("sum(up)", 0, 1200))
}
