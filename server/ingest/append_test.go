package ingest

import (
	"bytes"
	"compress/gzip"
	"context"
	"testing"
	"time"

	"github.com/klauspost/compress/zstd"
	"github.com/prometheus/client_golang/prometheus/testutil"
	"github.com/prometheus/prometheus/model/labels"
	"github.com/stretchr/testify/require"
	"github.com/valyala/fasthttp"

	"github.com/strandline-db/strandline/shard/model"
)

func TestAppendSharesSlotsAndMetrics(t *testing.T) {
	s := &store{rejected: []model.Rejection{{Series: 1, Err: model.ErrTooOld}}}
	h, err := New(s, &Options{MaxConcurrent: 1})
	require.NoError(t, err)
	var b model.Batch
	b.Add(labels.FromStrings("__name__", "a"), time.UnixMilli(1), 1)
	b.Add(labels.FromStrings("__name__", "b"), time.UnixMilli(1), 2)

	s.hook = func(context.Context) { // The only slot is taken.
		ctx, cancel := context.WithCancel(t.Context())
		cancel()
		s.hook = nil
		_, err := h.Append(ctx, &b)
		require.ErrorIs(t, err, context.Canceled)
	}
	res, err := h.Append(t.Context(), &b)
	require.NoError(t, err)
	require.Equal(t, s.rejected, res.Rejected)
	require.Equal(t, 2.0, testutil.ToFloat64(h.metrics.samples))
	require.Equal(t, 1.0, testutil.ToFloat64(h.metrics.refused.WithLabelValues("too_old")))
	require.Zero(t, testutil.ToFloat64(h.metrics.inFlight))
}

func TestAppliedHeaderCoversAllBatches(t *testing.T) {
	s := &store{}
	h, err := New(s, nil)
	require.NoError(t, err)
	ctx := &fasthttp.RequestCtx{}
	ctx.Request.Header.SetMethod("POST")
	h.Receive(ctx, func(r *Request, _ []byte) error {
		for _, token := range []string{"0:5,2:7", "1:3,2:9", "2:8"} {
			s.applied, err = model.ParseApplied(token)
			require.NoError(t, err)
			require.NoError(t, r.store(&model.Batch{}))
		}
		return nil
	})
	require.Equal(t, "0:5,1:3,2:9", string(ctx.Response.Header.Peek(headerApplied)))
}

func TestWritesWaitForDrops(t *testing.T) {
	s := &store{}
	h, err := New(s, &Options{AwaitDrops: true, RequestTimeout: time.Millisecond})
	require.NoError(t, err)
	var b model.Batch
	b.Add(labels.FromStrings("__name__", "a"), time.UnixMilli(1), 1)
	b.Add(labels.FromStrings("__name__", "b"), time.UnixMilli(1), 2)
	_, err = h.Append(t.Context(), &b)
	require.ErrorIs(t, err, model.ErrOverloaded)
	require.Empty(t, s.got.Series)

	h.SetDrops(Drops{{Metric: "a"}: true})
	h.o.RequestTimeout = time.Minute
	for _, a := range []Appender{h, h.WithDrops(s)} {
		s.got = model.Batch{}
		_, err = a.Append(t.Context(), &b)
		require.NoError(t, err)
		require.Len(t, s.got.Series, 1)
		require.Equal(t, b.Series[1].Key, s.got.Series[0].Key)
	}
}

func TestImportAppender(t *testing.T) {
	current, imported := &store{}, &store{}
	h, err := New(current, &Options{ImportAppender: imported})
	require.NoError(t, err)
	bodies := map[string]string{pathImport: "a 1\n", pathImportPrometheus: "a 2\n", "/write": "a value=3\n"}
	for _, route := range h.Routes() {
		if body, ok := bodies[route.Path]; ok {
			ctx := &fasthttp.RequestCtx{}
			ctx.Request.Header.SetMethod("POST")
			ctx.Request.SetRequestURI(route.Path)
			ctx.Request.SetBodyString(body)
			route.Handler(ctx)
		}
	}
	require.Equal(t, []float64{2}, imported.got.V)
	require.Equal(t, []float64{3}, current.got.V)
}

func TestWritesAreAdmittedBySize(t *testing.T) {
	admitted := func(bodyBytes int) (count int) {
		h, err := New(&store{}, &Options{MemoryBytes: 128 << 20})
		require.NoError(t, err)
		for ; ; count++ {
			if _, err := h.admission.enter(t.Context(), bodyBytes, 0); err != nil {
				require.ErrorIs(t, err, model.ErrOverloaded)
				return count
			}
		}
	}
	const large = 32
	require.Equal(t, large, admitted(32<<20))
	require.Equal(t, 512, admitted(2<<10))

	var compressed bytes.Buffer
	z := gzip.NewWriter(&compressed)
	_, err := z.Write(make([]byte, 60<<10))
	require.NoError(t, err)
	require.NoError(t, z.Close())
	require.Equal(t, 64, admitted(admittedBytes(compressed.Bytes())))

	encoder, err := zstd.NewWriter(nil)
	require.NoError(t, err)
	defer encoder.Close()
	frame := encoder.EncodeAll(make([]byte, 60<<10), nil)
	require.Equal(t, 64, admitted(admittedBytes(frame)))
	require.Equal(t, large, admitted(admittedBytes(frame[:4])), "without a declared size")
}
