package otlp

import (
	"bytes"
	"cmp"
	"log/slog"
	"strings"
	"testing"

	"github.com/klauspost/compress/zstd"
	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/testutil"
	"github.com/stretchr/testify/require"
	"github.com/valyala/fasthttp"

	"github.com/strandline-db/strandline/query/querytest"
	"github.com/strandline-db/strandline/server/ingest"
	"github.com/strandline-db/strandline/server/internal/routing/routingtest"
)

func newIngest(t *testing.T, o *ingest.Options) (*ingest.Handler, *querytest.Store) {
	t.Helper()
	s := querytest.New()
	o = cmp.Or(o, &ingest.Options{})
	in, err := ingest.New(s, o)
	require.NoError(t, err)
	return in, s
}

func jsonRequest(encoding string, body []byte) *fasthttp.RequestCtx {
	ctx := &fasthttp.RequestCtx{}
	ctx.Request.Header.SetMethod("POST")
	ctx.Request.SetRequestURI(Path)
	ctx.Request.Header.SetContentType(typeJSON)
	ctx.Request.Header.SetContentEncoding(encoding)
	ctx.Request.SetBody(body)
	return ctx
}

func TestZstd(t *testing.T) {
	z, err := zstd.NewWriter(nil)
	require.NoError(t, err)
	valid := z.EncodeAll([]byte(export), nil)
	badChecksum := bytes.Clone(valid)
	badChecksum[len(valid)-1]++
	_, want := ours(t, typeJSON, []byte(export), false)
	for name, c := range map[string]struct {
		body    []byte
		code    int
		message string
	}{
		"one frame":     {valid, 200, ""},
		"two frames":    {z.EncodeAll([]byte(export[100:]), z.EncodeAll([]byte(export[:100]), nil)), 200, ""},
		"truncated":     {valid[:len(valid)/2], 400, "truncated or corrupt"},
		"bad checksum":  {badChecksum, 400, "zstd"},
		"not zstd":      {[]byte(export), 400, "zstd"},
		"too large":     {z.EncodeAll(make([]byte, 1<<20+1), nil), 413, "decompresses to more than"},
		"512MiB window": {[]byte("\x28\xb5\x2f\xfd\x00\x98\x01\x00\x00"), 413, "zstd window"},
	} {
		in, s := newIngest(t, &ingest.Options{MaxBodyBytes: 1 << 20})
		ctx := jsonRequest("zstd", c.body)
		routingtest.Serve(ctx, New(in, []string{"service.name"}))
		require.Equal(t, c.code, ctx.Response.StatusCode(), "%s: %s", name, ctx.Response.Body())
		require.Contains(t, string(ctx.Response.Body()), c.message, name)
		if c.code == 200 {
			require.Equal(t, dump(t, want), dump(t, s), name)
		} else {
			require.Empty(t, dump(t, s), name)
		}
	}
}

// The trailer of a gzip body has the size of its last member only.
func TestGzip(t *testing.T) {
	valid := fasthttp.AppendGzipBytes(nil, []byte(export))
	_, want := ours(t, typeJSON, []byte(export), false)
	half := len(export) / 2
	padded := []byte(export + " ")[:2*((len(export)+1)/2)]
	for name, body := range map[string][]byte{
		"one member":    valid,
		"two members":   fasthttp.AppendGzipBytes(fasthttp.AppendGzipBytes(nil, []byte(export[:half/2])), []byte(export[half/2:])),
		"equal members": fasthttp.AppendGzipBytes(fasthttp.AppendGzipBytes(nil, padded[:len(padded)/2]), padded[len(padded)/2:]),
		"empty member":  fasthttp.AppendGzipBytes(bytes.Clone(valid), nil),
	} {
		in, s := newIngest(t, nil)
		routingtest.Serve(jsonRequest("gzip", body), New(in, []string{"service.name"}))
		require.Equal(t, dump(t, want), dump(t, s), name)
	}
	valid[len(valid)-5]++
	in, _ := newIngest(t, nil)
	ctx := jsonRequest("gzip", valid)
	routingtest.Serve(ctx, New(in, nil))
	require.Equal(t, 400, ctx.Response.StatusCode(), "a wrong checksum")
}

func TestPartialSuccessIsLoggedAndCounted(t *testing.T) {
	var log bytes.Buffer
	reg := prometheus.NewRegistry()
	in, _ := newIngest(t, &ingest.Options{Logger: slog.New(slog.NewTextHandler(&log, nil)), Registerer: reg})
	ctx := jsonRequest("", []byte(request(gauge(`{"asInt":"2"}`, `{"asInt":"3"}`, validPoint))))
	routingtest.Serve(ctx, New(in, nil))
	require.EqualValues(t, 2, partialSuccess(t, typeJSON, ctx).RejectedDataPoints())
	require.Equal(t, 1, strings.Count(log.String(), "no timestamp"), log.String())
	require.NoError(t, testutil.GatherAndCompare(reg, strings.NewReader(`
		# HELP strandline_ingest_rejected_series_total Total number of series in write requests that were fully or partially rejected.
		# TYPE strandline_ingest_rejected_series_total counter
		strandline_ingest_rejected_series_total 2
	`), "strandline_ingest_rejected_series_total"))
}

func TestStoreUsesDefaultTimestamp(t *testing.T) {
	in, s := newIngest(t, nil)
	in.Receive(jsonRequest("", []byte(request(gauge(`{"asInt":"2"}`, validPoint), invalidHistogram))), func(r *ingest.Request, body []byte) error {
		err := New(in, nil).Store(r, typeJSON, body, 1700000001000)
		require.ErrorIs(t, err, ingest.ErrMalformed)
		require.ErrorContains(t, err, "1 of 3 data points were rejected")
		return nil
	})
	require.Equal(t, []int64{1700000000000, 1700000001000}, parseExport(t, []byte(dump(t, s)))["g"])
}

func TestGaugeExemplarsAreStored(t *testing.T) {
	document := request(gauge(at(0, `"asInt":"2","exemplars":[{"asInt":"1","spanId":"00000000000000ab"}]`)))
	for kind, body := range map[string][]byte{typeJSON: []byte(document), typeProtobuf: toProto(t, document)} {
		_, s := ours(t, kind, body, false)
		require.Contains(t, dump(t, s), `{span_id="00000000000000ab"}`, kind)
	}
}

func TestDecompressedBodiesAreReusedSafely(t *testing.T) {
	plain, want := newIngest(t, nil)
	compressed, got := newIngest(t, nil)
	for i := range 4 {
		document := strings.ReplaceAll(export, "shop", strings.Repeat("x", i+1))
		body := []byte(strings.Repeat(" ", 100_000-100*i) + document)
		routingtest.Serve(jsonRequest("", body), New(plain, nil))
		routingtest.Serve(jsonRequest("gzip", fasthttp.AppendGzipBytes(nil, body)), New(compressed, nil))
	}
	require.Contains(t, dump(t, got), "xxxx")
	require.Equal(t, dump(t, want), dump(t, got))
}
