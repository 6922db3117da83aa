package e2e

import (
	"net/http"
	"slices"
	"strconv"
	"testing"
	"time"

	"github.com/prometheus/prometheus/model/histogram"
	"github.com/prometheus/prometheus/prompb"
	"github.com/stretchr/testify/require"
)

// TestHeapGuardCancelsRunawayQuery sends a query that uses far more memory than it is charged for: in the Prometheus
// engine, it copies a native histogram to every step of every float series.
//
//tier:faults,cores
func TestHeapGuardCancelsRunawayQuery(t *testing.T) {
	if race {
		t.Skip("the race detector multiplies memory use")
	}
	const buckets, floats = 500, 1000
	s, at := serveInContainer(t, program, "--query-timeout", "10m"), time.Now().Add(-5*time.Minute)
	wide := &histogram.FloatHistogram{Schema: 8, Count: buckets, Sum: buckets,
		PositiveSpans: []histogram.Span{{Length: buckets}}, PositiveBuckets: slices.Repeat([]float64{1}, buckets)}
	batch := []prompb.TimeSeries{{Labels: []prompb.Label{{Name: "__name__", Value: "latency"}},
		Histograms: []prompb.Histogram{prompb.FromFloatHistogram(at.UnixMilli(), wide)}}}
	for i := range floats {
		batch = append(batch, prompb.TimeSeries{Labels: []prompb.Label{{Name: "__name__", Value: "weight"}, {Name: "i", Value: strconv.Itoa(i)}},
			Samples: []prompb.Sample{{Timestamp: at.UnixMilli(), Value: 2}}})
	}
	require.NoError(t, writeRetrying(t.Context(), s, batch))
	query := func(expr string) (int, string) {
		r := heavyRead{route: "/api/v1/query", params: form("query", expr, "time", at.Add(4*time.Minute).Unix())}
		return r.sendWhenIdle(t, s)
	}

	status, text := query("(weight * on () group_left latency)[4m:1s]")
	require.Equal(t, http.StatusUnprocessableEntity, status, text)
	require.Contains(t, text, "bytes of memory")
	t.Logf("peak %d MiB", checkPeak(t, s)>>20)
	metrics, err := get(t.Context(), s.base+"/metrics")
	require.NoError(t, err)
	require.Regexp(t, `\nstrandline_memory_pool_canceled_reads_total [1-9]`, metrics, "the guard, and not the budget, must have stopped the query")
	status, text = query("count(weight)")
	require.Equal(t, http.StatusOK, status, "a later query: %s", text)
}
