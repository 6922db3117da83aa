package api_test

import (
	"encoding/json"
	"net/url"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/strandline-db/strandline/server/api"
)

func TestIncompletePeriodWarning(t *testing.T) {
	const warning = "results before 1970-01-01T00:10:00Z may lack series, because retention has deleted older samples from only some shards"
	f := newFixture(t, &api.Options{IncompletePeriod: func() (minT, maxT int64, ok bool) { return 300_000, 599_999, true }})
	for _, tc := range []struct {
		path, expr string
		warns      bool
	}{
		{"query?time=1200", "sum(up)", false},
		{"query?time=1200&lookback_delta=1h", "sum(up)", true},
		{"query?time=1200", "sum(rate(up[1h]))", true},
		{"query?time=1200", "max_over_time(sum(up)[9m:1m])", true},
		{"query?time=1200", "sum(up offset 11m)", true},
		{"query?time=1200", "sum(up @ 500)", true},
		{"query?time=200", "sum(up)", false},
		{"query?time=500", "vector(1)", false},
		{"query_range?start=1000&end=1200&step=10", "sum(up)", false},
		{"query_range?start=0&end=1200&step=10", "sum(up)", true},
		{"query_range?start=0&end=1200&step=10", "sum(up @ end())", false},
	} {
		_, body := f.ours(t, call{method: "GET", path: tc.path + "&query=" + url.QueryEscape(tc.expr)}.request(t))
		var response struct {
			Status   string
			Warnings []string
		}
		require.NoError(t, json.Unmarshal(body, &response))
		require.Equal(t, "success", response.Status, "%s", body)
		var want []string
		if tc.warns {
			want = []string{warning}
		}
		require.Equal(t, want, response.Warnings, "%s at %s", tc.expr, tc.path)
	}
}
