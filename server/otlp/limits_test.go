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
		{"empty points", typeProtobuf, nest(strings.Repeat("\x0a\x00", 2<<20), 1, 2, 2, 5), 413, "bytes of memory"},
		{"empty JSON points", typeJSON, request(`{"gauge":{"dataPoints":[` + strings.Repeat("{},", 1<<20) + `{}]}}`), 413, "bytes of memory"},
		{"long job in every point", typeJSON, strings.Replace(request(gauge(list(1000, `{"timeUnixNano":"1","asInt":"1"}`))), "shop", long, 1), 413, "expands to"},
		{"long attribute in every bucket", typeJSON, request(`{"name":"h","histogram":{"aggregationTemporality":2,"dataPoints":[{"timeUnixNano":"1",
			"attributes":[{"key":"a","value":{"stringValue":"` + long + `"}}],"bucketCounts":[` + list(1000, "0") + `],"explicitBounds":[` + list(1000, "#") + `]}]}}`), 413, "expands to"},
		{"many attributes", typeJSON, request(gauge(`{"timeUnixNano":"1","asInt":"1","attributes":[` + list(30_000, `{"key":"a#"}`) + `]}`)), 413, "expands to"},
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

// TestReservationCoversDecodedSize repeats the smallest element of every repeated field.
func TestReservationCoversDecodedSize(t *testing.T) {
	const n = 5000
	inUse := func() int64 {
		runtime.GC()
		runtime.GC() // The second cycle empties the sync.Pools.
		var m runtime.MemStats
		runtime.ReadMemStats(&m)
		return int64(m.HeapAlloc)
	}
	check := func(name any, kind string, body []byte) {
		var reserved int64
		before := inUse()
		md, _, err := decode(kind, body, func(n int64) error { reserved += n; return nil })
		require.NoError(t, err, name)
		used := inUse() - before
		require.Greater(t, used, int64(n), name)
		require.GreaterOrEqual(t, reserved, used, name)
		runtime.KeepAlive(md)
		runtime.KeepAlive(body)
	}
	for _, path := range [][]protowire.Number{
		{1}, {1, 1, 1}, {1, 1, 3}, {1, 1, 3, 3}, {1, 1, 3, 4}, {1, 1, 1, 2, 5, 1}, {1, 1, 1, 2, 6, 1}, {1, 2}, {1, 1000}, {1, 2, 1, 3}, {1, 2, 2}, {1, 2, 2, 12},
		{1, 2, 2, 5, 1}, {1, 2, 2, 7, 1, 7}, {1, 2, 2, 7, 1, 5}, {1, 2, 2, 7, 1, 5, 7}, {1, 2, 2, 9, 1}, {1, 2, 2, 9, 1, 8}, {1, 2, 2, 9, 1, 9},
		{1, 2, 2, 10, 1}, {1, 2, 2, 10, 1, 1}, {1, 2, 2, 10, 1, 11}, {1, 2, 2, 11, 1}, {1, 2, 2, 11, 1, 6}, {1, 2, 2, 11, 1, 7},
	} {
		last := len(path) - 1
		check(path, typeProtobuf, []byte(nest(strings.Repeat(nest("", path[last]), n), path[:last]...)))
	}
	check("packed buckets", typeProtobuf, []byte(nest(strings.Repeat("\x00", n), 1, 2, 2, 10, 1, 8, 2)))
	for _, metric := range []string{
		list(n, "{}"), gauge(`{"attributes":[` + list(n, "{}") + `]}`), `{"exponentialHistogram":{"dataPoints":[` + list(n, "null") + `]}}`,
		`{"histogram":{"dataPoints":[{"bucketCounts":[` + list(n, "0") + `]}]}}`,
	} {
		check(metric[:30], typeJSON, []byte(request(metric)))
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
