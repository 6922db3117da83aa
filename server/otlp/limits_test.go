package otlp

import (
	"bytes"
	"fmt"
	"runtime"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
	"go.opentelemetry.io/collector/pdata/pmetric/pmetricotlp"
	"google.golang.org/protobuf/encoding/protowire"

	"github.com/strandline-db/strandline/server/ingest"
	"github.com/strandline-db/strandline/server/internal/routing/routingtest"
	"github.com/strandline-db/strandline/shard/model"
)

// nest wraps contents in length-delimited fields, the outermost first.
func nest(contents string, numbers ...protowire.Number) string {
	for _, n := range slices.Backward(numbers) {
		contents = string(protowire.AppendString(protowire.AppendTag(nil, n, protowire.BytesType), contents))
	}
	return contents
}

func toProto(t testing.TB, document string) []byte {
	t.Helper()
	req := pmetricotlp.NewExportRequest()
	require.NoError(t, req.UnmarshalJSON([]byte(document)))
	b, err := req.MarshalProto()
	require.NoError(t, err)
	return b
}

// list returns n comma-separated copies of format, in which # is replaced by the index.
func list(n int, format string) string {
	items := make([]string, n)
	for i := range items {
		items[i] = strings.ReplaceAll(format, "#", fmt.Sprint(i))
	}
	return strings.Join(items, ",")
}

//tier:long
func TestExpensiveRequestsAreRejected(t *testing.T) {
	deep := ""
	for range maxDepth {
		deep = nest(deep, 5, 1)
	}
	long := strings.Repeat("x", 500_000)
	for _, c := range []struct {
		name, kind, body string
		code             int
		message          string
	}{
		{"nested arrays", typeProtobuf, nest(deep, 1, 1, 1, 2), 400, "nested too deeply"},
		{"nested arrays in the deprecated scope field", typeProtobuf, nest(deep, 1, 1000, 1, 3, 2), 400, "nested too deeply"},
		{"nested arrays in a group", typeProtobuf, "\x13\x08\x00" + nest(deep, 1, 1, 1, 2) + "\x14", 400, "groups are not allowed"},
		{"nested JSON", typeJSON, `{"resourceMetrics":[{"resource":{"attributes":[{"value":` + strings.Repeat(`{"arrayValue":{"values":[`, 1000), 400, "nested too deeply"},
		{"JSON nested without brackets", typeJSON, `{"resourceMetrics":[{"resource":{"attributes":[{"value":` + strings.Repeat(`,"arrayValue":,"values":,`, 1000) + `}]}}]}`, 400, "invalid character"},
		{"empty points", typeProtobuf, nest(strings.Repeat("\x0a\x00", 2<<20), 1, 2, 2, 5), 413, "expands to"},
		{"empty JSON points", typeJSON, request(`{"gauge":{"dataPoints":[` + strings.Repeat("{},", 2<<20) + `{}]}}`), 413, "expands to"},
		{"empty attributes", typeProtobuf, nest(strings.Repeat("\x0a\x00", 4<<20), 1, 1), 413, "bytes of memory"},
		{"empty buckets", typeProtobuf, nest("\x10\x02"+nest(strings.Repeat("\x00", 16<<20), 1, 8, 2), 1, 2, 2, 10), 413, "bytes of memory"},
		{"unknown nested JSON", typeJSON, `{"a":` + strings.Repeat("[", 1000), 400, "nested too deeply"},
		{"long job in every point", typeJSON, strings.Replace(request(gauge(list(1000, `{"timeUnixNano":"1","asInt":"1"}`))), "shop", long, 1), 413, "expands to"},
		{"long attribute in every bucket", typeJSON, request(`{"name":"h","histogram":{"aggregationTemporality":2,"dataPoints":[{"timeUnixNano":"1",
			"attributes":[{"key":"a","value":{"stringValue":"` + long + `"}}],"bucketCounts":[` + list(1000, "0") + `],"explicitBounds":[` + list(1000, "#") + `]}]}}`), 413, "expands to"},
		{"label too long for labels.Labels", typeJSON, request(gauge(`{"timeUnixNano":"1","asInt":"1","attributes":[{"key":"` + strings.Repeat("x", 1<<24) + `"}]}`)), 400, "longer than 1048576 bytes"},
	} {
		t.Run(c.name, func(t *testing.T) {
			ctx, s := ours(t, c.kind, []byte(c.body), true)
			require.Equal(t, c.code, ctx.Response.StatusCode())
			require.Contains(t, string(ctx.Response.Body()), c.message)
			require.Empty(t, dump(t, s))
		})
	}
}

// TestReservationCoversMemory repeats the smallest element of every repeated field that is kept.
//
//tier:long
func TestReservationCoversMemory(t *testing.T) {
	const n = 20_000
	inUse := func() int64 {
		runtime.GC()
		var m runtime.MemStats
		runtime.ReadMemStats(&m)
		return int64(m.HeapAlloc)
	}
	const timestamp = `"timeUnixNano":"1700000000000000000"`
	point := func(kind, fields string) string {
		return fmt.Sprintf(`{"name":"m",%q:{"aggregationTemporality":1,"dataPoints":[{%s,%s}]}}`, kind, timestamp, fields)
	}
	attribute := `"attributes":[{"key":"a","value":{"intValue":#}}]`
	for name, body := range map[string]string{
		"resources":         strings.Repeat(request(deltas("d", "sum", validPoint)), n),
		"metrics":           request(list(n, `{"name":"m#","histogram":{"aggregationTemporality":1,"dataPoints":[{`+timestamp+`}]}}`)),
		"points":            request(deltas("d", "sum", list(n, `{`+timestamp+`,"asInt":1,`+attribute+`}`))),
		"native histograms": request(deltas("d", "exponentialHistogram", list(n, `{`+timestamp+`,"count":1,"positive":{"bucketCounts":[1]},`+attribute+`}`))),
		"attributes":        request(point("sum", `"asInt":1,"attributes":[`+list(n, `{"key":"a.#"}`)+`]`)),
		"exemplars":         request(point("sum", `"asInt":1,"exemplars":[`+list(n, `{"asInt":1}`)+`]`)),
		"buckets":           request(point("histogram", `"bucketCounts":[`+list(n, "0")+`],"explicitBounds":[`+list(n, "#")+`]`)),
		"native buckets":    request(point("exponentialHistogram", fmt.Sprintf(`"count":%d,"positive":{"bucketCounts":[%s]}`, n, list(n, "1")))),
	} {
		var before, used, reserved int64
		var in *ingest.Handler
		in, err := ingest.New(appendFunc(func(*model.Batch) error {
			if now := inUse() - before; now-in.ReservedBytes() > used-reserved || reserved == 0 {
				used, reserved = now, in.ReservedBytes()
			}
			return nil
		}), nil)
		require.NoError(t, err)
		h, ctx := New(in, nil), jsonRequest("", []byte(body))
		runtime.GC() // Emptying a sync.Pool takes two cycles.
		before = inUse()
		routingtest.Serve(ctx, h)
		require.Equal(t, 200, ctx.Response.StatusCode(), "%s: %s", name, ctx.Response.Body())
		require.Greater(t, used, int64(n), name)
		require.GreaterOrEqual(t, reserved, used, name)
	}
}

// FuzzHandler checks that no body causes a panic or a server error, and that whatever is stored can be
// exported and imported again.
func FuzzHandler(f *testing.F) {
	f.Add([]byte(export), true)
	f.Add([]byte(export+"\n"+request(invalidHistogram)), true)
	f.Add(toProto(f, export), false)
	f.Add(toProto(f, request(gauge(`{"timeUnixNano":"1","asInt":"1","attributes":[{"key":"a","value":{"arrayValue":{"values":[{"intValue":"1"}]}}}]},{}`))), false)
	f.Fuzz(func(t *testing.T, body []byte, isJSON bool) {
		kind := typeProtobuf
		if isJSON {
			kind = typeJSON
		}
		ctx, s := ours(t, kind, body, false)
		require.Contains(t, []int{200, 400, 413}, ctx.Response.StatusCode(), "%s", ctx.Response.Body())
		for line := range bytes.Lines([]byte(dump(t, s))) {
			if bytes.HasPrefix(line, []byte(`{"metric"`)) {
				parseExport(t, line)
			}
		}
	})
}
