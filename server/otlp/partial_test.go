package otlp

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"strings"
	"syscall"
	"testing"

	"github.com/stretchr/testify/require"
	"github.com/valyala/fasthttp"
	"go.opentelemetry.io/collector/pdata/pmetric/pmetricotlp"

	"github.com/strandline-db/strandline/server/ingest"
	"github.com/strandline-db/strandline/server/internal/otlphttp"
	"github.com/strandline-db/strandline/server/internal/routing/routingtest"
	"github.com/strandline-db/strandline/shard/model"
)

const (
	typeProtobuf = otlphttp.Protobuf
	typeJSON     = otlphttp.JSON

	validPoint       = `{"timeUnixNano":"1700000000000000000","asInt":"1"}`
	invalidHistogram = `{"name":"h","exponentialHistogram":{"aggregationTemporality":2,"dataPoints":[
		{"timeUnixNano":"1700000000000000000","count":"4","sum":4,"positive":{"bucketCounts":["1","2"]}}]}}`
)

// request returns a JSON request with one resource that has a target_info series.
func request(metrics ...string) string {
	return `{"resourceMetrics":[{"resource":{"attributes":[{"key":"service.name","value":{"stringValue":"shop"}},{"key":"os","value":{"stringValue":"linux"}}]},
		"scopeMetrics":[{"metrics":[` + strings.Join(metrics, ",") + `]}]}]}`
}

func gauge(points ...string) string {
	return `{"name":"g","gauge":{"dataPoints":[` + strings.Join(points, ",") + `]}}`
}

// parseExport returns the timestamps of the float samples and histograms in JSON lines, by metric name.
func parseExport(t *testing.T, lines []byte) map[string][]int64 {
	t.Helper()
	times := map[string][]int64{}
	require.NoError(t, ingest.ParseJSONLines(bytes.NewReader(lines), func(b *model.Batch) error {
		for _, s := range b.Series {
			name := string(model.KeyValue(s.Key, "__name__"))
			times[name] = append(times[name], b.T[s.From:s.To]...)
			for _, h := range b.Hist[s.HFrom:s.HTo] {
				times[name] = append(times[name], h.T)
			}
		}
		return nil
	}))
	return times
}

func partialSuccess(t *testing.T, kind string, ctx *fasthttp.RequestCtx) pmetricotlp.ExportPartialSuccess {
	t.Helper()
	require.Equal(t, 200, ctx.Response.StatusCode(), "%s", ctx.Response.Body())
	require.Equal(t, kind, string(ctx.Response.Header.ContentType()))
	res := pmetricotlp.NewExportResponse()
	unmarshal := res.UnmarshalProto
	if kind == typeJSON {
		unmarshal = res.UnmarshalJSON
	}
	require.NoError(t, unmarshal(ctx.Response.Body()))
	return res.PartialSuccess()
}

func TestPartialSuccess(t *testing.T) {
	for message, metrics := range map[string][]string{
		"3 observations found in buckets, but the Count field is 4": {invalidHistogram, gauge(validPoint)},
		"no timestamp":        {gauge(`{"asInt":"2"}`, validPoint)},
		"like milliseconds":   {gauge(`{"timeUnixNano":"1700000000000","asInt":"2"}`, validPoint)},
		"like seconds":        {gauge(`{"timeUnixNano":"1700000000","asInt":"2"}`, validPoint)},
		"empty key":           {gauge(`{"timeUnixNano":"1","asInt":"2","attributes":[{}]}`, validPoint)},
		"invalid temporality": {`{"name":"s","sum":{"aggregationTemporality":0,"dataPoints":[` + validPoint + `]}}`, gauge(validPoint)},
		"scale":               {strings.Replace(invalidHistogram, `"count":"4"`, `"count":"3","scale":-5`, 1), gauge(validPoint)},
		"zero_threshold":      {strings.Replace(invalidHistogram, `"count":"4"`, `"count":"3","zeroThreshold":-1`, 1), gauge(validPoint)},
		"finite number":       {strings.Replace(invalidHistogram, `"count":"4"`, `"count":"3","zeroThreshold":"NaN"`, 1), gauge(validPoint)},
		"normalization":       {`{"gauge":{"dataPoints":[` + validPoint + `]}}`, gauge(validPoint)},
	} {
		document := request(metrics...)
		for kind, body := range map[string][]byte{typeJSON: []byte(document), typeProtobuf: toProto(t, document)} {
			ctx, s := ours(t, kind, body, false)
			partial := partialSuccess(t, kind, ctx)
			require.EqualValues(t, 1, partial.RejectedDataPoints(), message)
			require.Contains(t, partial.ErrorMessage(), message)
			require.Equal(t, map[string][]int64{"g": {1700000000000}, "target_info": {1700000000000}}, parseExport(t, []byte(dump(t, s))), message)
		}
	}
}

// JSON.stringify encodes NaN and infinity as null.
func TestInvalidJSONNumberRejectsOnlyItsPoint(t *testing.T) {
	for _, c := range []struct{ kind, fields, message string }{
		{"gauge", `"asDouble":null`, "has no value"},
		{"sum", `"asInt":null`, "has no value"},
		{"sum", `"asInt":1e+21`, `asInt has the invalid value "1e+21"`},
		{"histogram", `"count":1,"sum":null`, `sum has the invalid value "null"`},
		{"histogram", `"count":1,"bucketCounts":[1,0],"explicitBounds":[null]`, "explicitBounds has the invalid value"},
		{"exponentialHistogram", `"count":1,"zeroCount":1,"sum":null`, "sum has the invalid value"},
		{"summary", `"quantileValues":[{"quantile":1,"value":null}]`, "value has the invalid value"},
	} {
		valid := at(0, `"asDouble":null,"asInt":1,"startTimeUnixNano":null,"exemplars":null`)
		ctx, s := ours(t, typeJSON, []byte(request(deltas("m", c.kind, at(0, c.fields)), gauge(valid))), false)
		partial := partialSuccess(t, typeJSON, ctx)
		require.EqualValues(t, 1, partial.RejectedDataPoints(), c.fields)
		require.Contains(t, partial.ErrorMessage(), c.message)
		require.Equal(t, map[string]float64{"g": 1}, totals(t, s), c.fields)
	}
}

// appendFunc is a store that accepts everything unless the function fails.
type appendFunc func(*model.Batch) error

func (f appendFunc) Append(_ context.Context, b *model.Batch) (model.AppendResult, error) {
	return model.AppendResult{}, f(b)
}

func TestStorageFailuresAreRetryable(t *testing.T) {
	for _, failure := range []error{syscall.EIO, model.ErrVersion, model.ErrOverloaded, errors.New("unclassified")} {
		in, err := ingest.New(appendFunc(func(*model.Batch) error { return failure }), nil)
		require.NoError(t, err)
		ctx := jsonRequest("", []byte(request(gauge(validPoint))))
		routingtest.Serve(ctx, New(in, nil))
		require.Equal(t, 503, ctx.Response.StatusCode(), failure)
		require.NotEmpty(t, ctx.Response.Header.Peek("Retry-After"), failure)
		require.Contains(t, string(ctx.Response.Body()), failure.Error())
	}
}

func TestAllPointsRejected(t *testing.T) {
	ctx, s := ours(t, typeJSON, []byte(request(invalidHistogram)), false)
	require.Equal(t, 400, ctx.Response.StatusCode())
	require.Contains(t, string(ctx.Response.Body()), `{"code":3,"message":"malformed request: 1 of 1 data points were rejected`)
	require.Empty(t, dump(t, s))
}

// rejectingStore rejects all series whose metric name starts with h.
type rejectingStore struct{}

func (rejectingStore) Append(_ context.Context, b *model.Batch) (res model.AppendResult, _ error) {
	for i, s := range b.Series {
		if model.KeyValue(s.Key, "__name__")[0] == 'h' {
			res.Rejected = append(res.Rejected, model.Rejection{Series: i, Err: model.ErrSeriesLimit})
		}
	}
	return res, nil
}

// TestRejectedSeriesCountAsPoints checks that the four series of a classic histogram count as one data point.
func TestRejectedSeriesCountAsPoints(t *testing.T) {
	in, err := ingest.New(rejectingStore{}, nil)
	require.NoError(t, err)
	ctx := &fasthttp.RequestCtx{}
	ctx.Request.Header.SetMethod("POST")
	ctx.Request.SetRequestURI(Path)
	ctx.Request.Header.SetContentType(typeJSON)
	ctx.Request.SetBodyString(request(gauge(validPoint), `{"name":"h","histogram":{"aggregationTemporality":2,"dataPoints":[
		{"timeUnixNano":"1700000000000000000","count":"3","sum":4,"bucketCounts":["1","2"],"explicitBounds":[1]}]}}`))
	routingtest.Serve(ctx, New(in, nil))
	partial := partialSuccess(t, typeJSON, ctx)
	require.EqualValues(t, 1, partial.RejectedDataPoints())
	require.Contains(t, partial.ErrorMessage(), model.ErrSeriesLimit.Error())
}

func TestTargetInfoSkipsGaps(t *testing.T) {
	var points []string
	for _, seconds := range []int64{1700000400, 1, 1700000000, 1700000200} {
		points = append(points, fmt.Sprintf(`{"timeUnixNano":"%d000000000","asInt":"1"}`, seconds))
	}
	_, s := ours(t, typeJSON, []byte(request(gauge(points...))), false)
	require.Equal(t, []int64{1000, 1700000000000, 1700000150000, 1700000300000, 1700000400000}, parseExport(t, []byte(dump(t, s)))["target_info"])
}

func TestSeveralJSONDocuments(t *testing.T) {
	first, second := request(gauge(validPoint)), request(gauge(`{"timeUnixNano":"1700000001000000000","asInt":"1"}`))
	ctx, s := ours(t, typeJSON, []byte(first+"\n"+second+"\n"), false)
	require.Equal(t, "{}", string(ctx.Response.Body()))
	want := []int64{1700000000000, 1700000001000}
	require.Equal(t, map[string][]int64{"g": want, "target_info": want}, parseExport(t, []byte(dump(t, s))))

	for _, rest := range []string{"x", second[:50], "]", `{"a"}`} {
		ctx, s := ours(t, typeJSON, []byte(first+rest), false)
		require.Equal(t, 400, ctx.Response.StatusCode(), rest)
		require.Empty(t, dump(t, s))
	}
}
