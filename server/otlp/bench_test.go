package otlp

import (
	"fmt"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/strandline-db/strandline/server/ingest"
	"github.com/strandline-db/strandline/server/internal/routing/routingtest"
	"github.com/strandline-db/strandline/shard/model"
)

const benchmarkPoints = 8000

// counterRequest returns a JSON request with benchmarkPoints points of 20 counters.
func counterRequest(temporality int) string {
	point := at(0, `"startTimeUnixNano":"1690000000000000000","asInt":"7","attributes":[{"key":"http.request.method","value":{"stringValue":"GET"}},`+
		`{"key":"http.route","value":{"stringValue":"/api/v1/resource#"}},{"key":"http.response.status_code","value":{"intValue":"200"}}]`)
	var metrics []string
	for i := range 20 {
		metrics = append(metrics, fmt.Sprintf(`{"name":"http.m%d","sum":{"aggregationTemporality":%d,"dataPoints":[%s]}}`, i, temporality, list(benchmarkPoints/20, point)))
	}
	return request(metrics...)
}

// repeatedRequest returns a function that sends a body to a Handler whose storage discards everything.
func repeatedRequest(t testing.TB, kind string, body []byte) func() {
	in, err := ingest.New(appendFunc(func(*model.Batch) error { return nil }), nil)
	require.NoError(t, err)
	h, ctx := New(in, nil), jsonRequest("", body)
	ctx.Request.Header.SetContentType(kind)
	return func() {
		routingtest.Serve(ctx, h)
		require.Equal(t, 200, ctx.Response.StatusCode())
	}
}

func TestPointsDoNotAllocate(t *testing.T) {
	document := counterRequest(temporalityCumulative)
	for kind, body := range map[string][]byte{typeJSON: []byte(document), typeProtobuf: toProto(t, document)} {
		require.Less(t, testing.AllocsPerRun(3, repeatedRequest(t, kind, body)), benchmarkPoints/10.0, "allocations per request in %s", kind)
	}
}

func BenchmarkHandler(b *testing.B) {
	for _, c := range []struct {
		name, kind string
		body       []byte
	}{
		{"protobuf", typeProtobuf, toProto(b, counterRequest(temporalityCumulative))},
		{"deltas", typeProtobuf, toProto(b, counterRequest(temporalityDelta))},
		{"JSON", typeJSON, []byte(counterRequest(temporalityCumulative))},
	} {
		b.Run(c.name, func(b *testing.B) {
			send := repeatedRequest(b, c.kind, c.body)
			b.ReportAllocs()
			for b.Loop() {
				send()
			}
			b.ReportMetric(float64(b.Elapsed().Nanoseconds())/float64(b.N*benchmarkPoints), "ns/point")
		})
	}
}
