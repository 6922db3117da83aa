package ingest

import (
	"bytes"
	"cmp"
	"context"
	"fmt"
	"io"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/golang/snappy"
	"github.com/klauspost/compress/gzip"
	"github.com/klauspost/compress/zstd"
	writev2 "github.com/prometheus/prometheus/prompb/io/prometheus/write/v2"
	"github.com/stretchr/testify/require"
	"github.com/valyala/fasthttp"
	"golang.org/x/sync/semaphore"

	"github.com/strandline-db/strandline/server/internal/routing/routingtest"
	"github.com/strandline-db/strandline/shard/model"
)

// recorder is an Appender that keeps a copy of every batch.
type recorder struct{ batches []model.Batch }

func (r *recorder) Append(_ context.Context, b *model.Batch) (model.AppendResult, error) {
	r.batches = append(r.batches, copyBatch(b))
	return model.AppendResult{Samples: len(b.T)}, nil
}

func (r *recorder) series() (all []string) {
	for _, b := range r.batches {
		for _, s := range b.Series {
			all = append(all, model.KeyLabels(s.Key).String())
		}
	}
	return all
}

func newHandler(t *testing.T, a Appender, o *Options) *Handler {
	t.Helper()
	h, err := New(a, o)
	require.NoError(t, err)
	return h
}

// send posts a body to a text endpoint, to remote write, or at /take to a decoder that does nothing.
func send(h *Handler, uri, body string) (int, string) {
	ctx := &fasthttp.RequestCtx{}
	ctx.Request.Header.SetMethod("POST")
	ctx.Request.SetRequestURI(uri)
	ctx.Request.SetBodyString(body)
	if uri == "/take" {
		ctx.Request.Header.SetContentEncoding("gzip")
		h.Receive(ctx, func(*Request, []byte) error { return nil })
	} else {
		routingtest.Serve(ctx, h)
	}
	return ctx.Response.StatusCode(), string(ctx.Response.Body())
}

// numbered returns n copies of format, each formatted with its index.
func numbered(n int, format string) string {
	var sb strings.Builder
	for i := range n {
		fmt.Fprintf(&sb, format, i)
	}
	return sb.String()
}

func gzipped(s string) string {
	var b strings.Builder
	z, _ := gzip.NewWriterLevel(&b, gzip.BestSpeed) // Neither the level nor the writes can fail.
	_, _ = io.WriteString(z, s)
	_ = z.Close()
	return b.String()
}

// zstdFrame returns a frame with one uncompressed block that declares a window of 1<<windowLog bytes.
func zstdFrame(windowLog byte, text string) string {
	header := len(text)<<3 | 1
	return "\x28\xb5\x2f\xfd\x00" + string([]byte{(windowLog - 10) << 3, byte(header), byte(header >> 8), 0}) + text
}

//tier:long
func TestExpensiveRequestsAreRejected(t *testing.T) {
	long := strings.Repeat("m", 500_000)
	remoteWrite := func(n int, series func(i uint32) writev2.TimeSeries) string {
		req := writev2.Request{Symbols: []string{"", metricName, long}}
		for i := range n {
			req.Symbols = append(req.Symbols, fmt.Sprint("s", i))
			s := series(uint32(3 + i))
			s.Samples = []writev2.Sample{{Value: 1, Timestamp: 1}}
			req.Timeseries = append(req.Timeseries, s)
		}
		b, err := req.Marshal()
		require.NoError(t, err)
		return string(snappy.Encode(nil, b))
	}
	for _, c := range []struct{ name, uri, body, message string }{
		{"long measurement with many fields", "/write", gzipped(long + " " + numbered(8000, "f%d=1,") + "f=1\n"), "expands to"},
		{"point that continues over many lines", "/write", gzipped(`m s="` + strings.Repeat("\n", 6<<20) + `"`), "bytes of memory"},
		{"invalid lines", "/write", gzipped(strings.Repeat("x\n", 1<<20)), "expands to"},
		{"long extra label", "/api/v1/import?extra_label=a=" + long, strings.Repeat("a 1\n", 1000), "expands to"},
		{"large zstd window", "/api/v1/import", zstdFrame(29, "a 1\n"), "zstd window of 536870912 bytes"},
		{"large zstd window in a later frame", "/api/v1/import", zstdFrame(10, "a 1\n") + zstdFrame(29, "a 1\n"), "zstd window"},
		{"gzip beyond the limit", "/take", gzipped(strings.Repeat("x", 8<<20+1)), "decompresses to"},
		{"JSON line of empty histograms", "/api/v1/import", gzipped(`{"histograms":[` + strings.Repeat(`"",`, 1<<20) + `""]}`), "bytes of memory"},
		{"empty series", "/api/v1/write", string(snappy.Encode(nil, bytes.Repeat([]byte("\x0a\x00"), 1<<20))), "expands to"},
		{"long symbol in every series", "/api/v1/write", remoteWrite(200, func(i uint32) writev2.TimeSeries {
			return writev2.TimeSeries{LabelsRefs: []uint32{1, i, 3, 2}}
		}), "expands to"},
		{"long help for every metric", "/api/v1/write", remoteWrite(200, func(i uint32) writev2.TimeSeries {
			return writev2.TimeSeries{LabelsRefs: []uint32{1, i}, Metadata: writev2.Metadata{HelpRef: 2}}
		}), "expands to"},
	} {
		t.Run(c.name, func(t *testing.T) {
			s, pool := &recorder{}, semaphore.NewWeighted(64<<20)
			code, text := send(newHandler(t, s, &Options{MaxBodyBytes: 8 << 20, Memory: pool}), c.uri, c.body)
			require.Equal(t, 413, code, text)
			require.Contains(t, text, c.message)
			require.Empty(t, s.batches)
			require.True(t, pool.TryAcquire(64<<20), "memory was not released")
		})
	}
}

// TestDecompressionUsesSharedMemory sends small bodies while other requests hold all but 1 MiB.
func TestDecompressionUsesSharedMemory(t *testing.T) {
	pool := semaphore.NewWeighted(256 << 20)
	h := newHandler(t, &recorder{}, &Options{Memory: pool})
	for _, c := range []struct{ uri, body string }{
		{"/take", gzipped(strings.Repeat("x", 16<<20))},
		{"/api/v1/import", zstdFrame(24, "a 1\n")},
		{"/api/v1/import/prometheus", gzipped("# " + strings.Repeat("x", 2<<20) + "\n")},
	} {
		require.True(t, pool.TryAcquire(255<<20))
		took := allocated(func() {
			code, text := send(h, c.uri, c.body)
			require.Equal(t, 503, code, text)
		})
		require.Less(t, took, uint64(2<<20))
		code, text := send(h, "/write", "m value=1\n")
		require.Equal(t, 204, code, text)
		pool.Release(255 << 20)
		code, text = send(h, c.uri, c.body)
		require.Equal(t, 204, code, text)
	}
}

func TestLongJSONLineIsSplitIntoBatches(t *testing.T) {
	const n = 2*batchSamples + 1
	s := &recorder{}
	values := numbered(n-1, "%d,") + fmt.Sprint(n-1)
	code, text := send(newHandler(t, s, nil), "/api/v1/import", `{"metric":{"__name__":"a"},"values":[`+values+`],"timestamps":[`+values+`]}`)
	require.Equal(t, 204, code, text)
	require.Equal(t, []string{`{__name__="a"}`, `{__name__="a"}`, `{__name__="a"}`}, s.series())
	next := 0
	for _, b := range s.batches {
		for i := b.Series[0].From; i < b.Series[0].To; i, next = i+1, next+1 {
			require.True(t, b.T[i] == int64(next) && b.V[i] == float64(next), "sample %d", next)
		}
	}
	require.Equal(t, n, next)
}

func TestMetadataIsStoredInBatches(t *testing.T) {
	const n = 30_000
	s := &recorder{}
	code, text := send(newHandler(t, s, nil), "/api/v1/import?format=prometheus", numbered(n, "# HELP m%[1]d help\n# TYPE m%[1]d gauge\n"))
	require.Equal(t, 204, code, text)
	require.Greater(t, len(s.batches), 1)
	next := 0
	for _, b := range s.batches {
		for _, m := range b.Metadata {
			require.Equal(t, model.Metadata{Metric: fmt.Sprint("m", next), Type: "gauge", Help: "help"}, m)
			next++
		}
	}
	require.Equal(t, n, next)
}

func TestSeriesWithoutNameIsRejected(t *testing.T) {
	for _, c := range []struct{ uri, body string }{
		{"/api/v1/import?format=openmetrics", "{\"\"} +Inf\n# EOF\n"},
		{"/api/v1/import?format=prometheus", "{\"\",a=\"b\"} 1\n"},
		{"/api/v1/import?extra_label=__name__=", `{"metric":{"__name__":"a","b":"c"},"values":[1],"timestamps":[1]}`},
		{"/write?extra_label=__name__=", "m,a=b value=1\n"},
	} {
		s := &recorder{}
		code, text := send(newHandler(t, s, nil), c.uri, c.body)
		require.Equal(t, 400, code, c.uri)
		require.Contains(t, text, "the metric name is missing")
		require.Empty(t, s.series())
	}
	s := &store{}
	err := Parse(OpenMetrics, strings.NewReader("{\"\"} +Inf\na{b=\"1\",b=\"2\"} 1\nup 1\n# EOF\n"), 0, func(b *model.Batch) error { s.got = copyBatch(b); return nil })
	var bad *BadLines
	require.ErrorAs(t, err, &bad)
	require.Equal(t, 2, bad.Count)
	require.Equal(t, []model.BatchSeries{{Key: model.AppendKeyLabel(nil, metricName, "up"), To: 1}}, s.got.Series)
}

func TestInvalidHistogramDoesNotStopImport(t *testing.T) {
	s := &recorder{}
	code, text := send(newHandler(t, s, nil), "/api/v1/import", // CAQ= is a count of 4 without buckets.
		`{"metric":{"__name__":"h"},"histograms":["CAQ=",""]}`+"\n"+`{"metric":{"__name__":"a"},"values":[1],"timestamps":[1]}`)
	require.Equal(t, 400, code)
	require.Contains(t, text, "the Count field is 4")
	require.Len(t, s.batches[0].Hist, 1)
	require.Equal(t, []float64{1}, s.batches[0].V)
}

func TestNaNZeroThresholdIsRejected(t *testing.T) {
	s := &recorder{}
	code, text := send(newHandler(t, s, nil), "/api/v1/import", `{"metric":{"__name__":"h"},"histograms":["KQAAAAAAAPh/",""]}`)
	require.Equal(t, 400, code)
	require.Contains(t, text, "the zero threshold is NaN")
	require.Len(t, s.batches[0].Hist, 1)
}

func TestInfluxLabels(t *testing.T) {
	for _, c := range []struct {
		uri, body string
		want      []string
	}{
		{"/write?db=telegraf", "pg,db=shop value=1\npg,db=crm value=2\npg value=3\n",
			[]string{`{__name__="pg", db="shop"}`, `{__name__="pg", db="crm"}`, `{__name__="pg", db="telegraf"}`}},
		{"/write?db=", "pg,db=shop value=1\n", []string{`{__name__="pg", db="shop"}`}},
		{"/write?extra_label=db=x&db=y&extra_label=A=1&extra_label=z=2", "pg,db=shop,e=f value=1\n", []string{`{A="1", __name__="pg", db="x", e="f", z="2"}`}},
		{"/write?extra_label=__name__=x", "m,A=1 f=1\n", []string{`{A="1", __name__="x"}`}},
		{"/write?db=d", "m,A=1,__name__=n f=1,value=2\nm,A=1,__name__=n g=1\nm f=1\n", []string{
			`{A="1", __name__="m_f", db="d"}`, `{A="1", __name__="m", db="d"}`, `{A="1", __name__="m_g", db="d"}`, `{__name__="m_f", db="d"}`,
		}},
		{"/api/v1/import?format=influx", "m,b=1,a=2,b=3 f=1 1700000000000000000\n", []string{`{__name__="m_f", a="2", b="3"}`}},
	} {
		s := &recorder{}
		code, text := send(newHandler(t, s, nil), c.uri, c.body)
		require.Equal(t, 204, code, text)
		require.Equal(t, c.want, s.series())
		if strings.Contains(c.body, "1700") {
			require.Equal(t, []int64{1700000000000}, s.batches[0].T)
		}
	}
}

func FuzzZstdWindow(f *testing.F) {
	encoder, err := zstd.NewWriter(nil, zstd.WithEncoderConcurrency(1))
	require.NoError(f, err)
	f.Add(encoder.EncodeAll(bytes.Repeat([]byte("a"), 300_000), []byte("\x50\x2a\x4d\x18\x01\x00\x00\x00x")))
	f.Add([]byte(zstdFrame(10, "a") + zstdFrame(12, "b")))
	f.Fuzz(func(t *testing.T, body []byte) {
		read := func(maxWindow int64) error {
			d, err := zstd.NewReader(bytes.NewReader(body), zstd.WithDecoderConcurrency(1), zstd.WithDecoderMaxWindow(uint64(maxWindow)))
			require.NoError(t, err)
			defer d.Close()
			_, err = io.Copy(io.Discard, d)
			return err
		}
		window, err := zstdWindow(body)
		if read(1<<20) == nil { // A valid body must be accepted, and must not need a larger window.
			require.NoError(t, err)
			require.NoError(t, read(max(window, zstd.MinWindowSize)))
		}
	})
}

type spareFunc func() int64

func (f spareFunc) SpareBytes(int64) (free, idle int64) { return f(), f() }

type reclaimingSpare struct {
	spareFunc
	reclaim func()
}

func (r reclaimingSpare) Reclaim(context.Context) { r.reclaim() }

func TestLargeRequestReclaimsMemory(t *testing.T) {
	const mib = 1 << 20
	var h *Handler
	var reclaimed []int64
	spare := reclaimingSpare{func() int64 { return 200 * mib }, func() { reclaimed = append(reclaimed, h.ReservedBytes()) }}
	h = newHandler(t, &recorder{}, &Options{Memory: semaphore.NewWeighted(64 * mib), MemoryBytes: 64 * mib, SpareMemory: spare})
	r := h.newRequest(t.Context(), nil)
	require.NoError(t, r.Reserve(10*mib))
	require.NoError(t, r.Reserve(100*mib))
	require.Equal(t, []int64{110 * mib}, reclaimed)
	r.release()
	require.Zero(t, h.ReservedBytes())
}

func TestLargeRequestUsesSpareMemory(t *testing.T) {
	const mib = 1 << 20
	pool, spare := semaphore.NewWeighted(64*mib), int64(200*mib)
	h := newHandler(t, &recorder{}, &Options{Memory: pool, MemoryBytes: 64 * mib, SpareMemory: spareFunc(func() int64 { return spare })})
	first, second := h.newRequest(t.Context(), nil), h.newRequest(t.Context(), nil)
	for range 192 {
		require.NoError(t, first.Reserve(mib))
	}
	require.ErrorIs(t, first.Reserve(1), ErrTooLarge)
	require.NoError(t, second.Reserve(mib), "small requests continue")
	require.ErrorIs(t, second.Reserve(100*mib), model.ErrOverloaded, "only one request at a time")
	first.release()

	spare = 100 * mib
	require.NoError(t, second.Reserve(100*mib))
	require.NoError(t, second.Reserve(54*mib), "the rest of its share of the pool")
	require.ErrorIs(t, second.Reserve(mib), model.ErrOverloaded)
	second.release()
	require.True(t, pool.TryAcquire(64*mib))
}

func TestRequestThatNeverFitsIsTooLarge(t *testing.T) {
	const mib, poolBytes = 1 << 20, 64 << 20
	for _, c := range []struct {
		name      string
		step      int64 // of the reservations, which add up to 150 MiB
		spare     func(retry int64) int64
		contended bool
		want      error // after the first window
	}{
		{"one reservation", 150 * mib, func(int64) int64 { return 50 * mib }, false, ErrTooLarge},
		{"steps with shrinking memory", mib / 16, func(i int64) int64 { return 50*mib - i*mib/16 }, false, ErrTooLarge},
		{"no free memory", mib, func(int64) int64 { return -mib }, false, ErrTooLarge},
		{"memory was free recently", mib, func(i int64) int64 { return []int64{50 * mib, 100 * mib}[1-min(1, i%8)] }, false, model.ErrOverloaded},
		{"other writes hold the pool", mib, func(int64) int64 { return 100 * mib }, true, model.ErrOverloaded},
	} {
		t.Run(c.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				pool, retry := semaphore.NewWeighted(poolBytes), int64(0)
				h := newHandler(t, &recorder{}, &Options{Memory: pool, MemoryBytes: poolBytes, SpareMemory: spareFunc(func() int64 { return c.spare(retry) })})
				if c.contended {
					require.True(t, pool.TryAcquire(40*mib))
				}
				write := func() error { // as a Kafka record
					var invalid error
					_, err := h.WriteMessages(t.Context(), func(w *MessageWriter) (err error) {
						invalid, err = w.Write(nil, func(r *Request) (err error) {
							for n := int64(0); n < 150*mib && err == nil; n += c.step {
								err = r.Reserve(c.step)
							}
							return err
						})
						return err
					})
					require.NotErrorIs(t, err, ErrTooLarge, "it would block the partition")
					return cmp.Or(invalid, err)
				}
				for ; retry < 30; retry++ {
					switch err := write(); {
					case c.spare(retry) == 100*mib && !c.contended:
						require.NoError(t, err)
					case retry < 10:
						require.ErrorIs(t, err, model.ErrOverloaded, "retry %d", retry)
					default:
						require.ErrorIs(t, err, c.want, "retry %d", retry)
					}
					time.Sleep(spareWindow / 10)
				}
				time.Sleep(2 * spareWindow)
				require.ErrorIs(t, write(), model.ErrOverloaded, "old measurements do not count")
			})
		})
	}
	h := newHandler(t, &recorder{}, &Options{Memory: semaphore.NewWeighted(poolBytes), MemoryBytes: poolBytes})
	require.ErrorIs(t, h.newRequest(t.Context(), nil).Reserve(poolBytes), ErrTooLarge, "without spare memory")
}
