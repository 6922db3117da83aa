package ingest

import (
	"fmt"
	"net"
	"testing"
	"time"

	"github.com/golang/snappy"
	"github.com/prometheus/prometheus/prompb"
	"github.com/stretchr/testify/require"
	"github.com/valyala/fasthttp"

	"github.com/strandline-db/strandline/shard/model"
	"github.com/strandline-db/strandline/wal/clock"
)

// futureFixture is a Handler with a manual clock.
type futureFixture struct {
	t     *testing.T
	h     *Handler
	store *store
	clock *clock.Manual
	from  string // the address of the sender, as a proxy reports it
}

func newFutureFixture(t *testing.T, o Options) *futureFixture {
	f := &futureFixture{t: t, store: &store{}, clock: clock.NewManual(time.Unix(1_800_000_000, 0))}
	o.Clock = f.clock

	var err error
	f.h, err = New(f.store, &o)
	require.NoError(t, err)
	return f
}

func (f *futureFixture) at(lead time.Duration) int64 { return f.clock.Now().Add(lead).UnixMilli() }

func (f *futureFixture) send(handle fasthttp.RequestHandler, path string, body []byte, header string) (int, string) {
	f.store.got = model.Batch{}
	var request fasthttp.Request
	request.Header.SetMethod(fasthttp.MethodPost)
	request.Header.SetContentType(typeV1)
	request.SetRequestURI(path)
	request.SetBody(body)
	request.Header.Set("X-Forwarded-For", f.from)
	if header != "" {
		request.Header.Set(header, "1")
	}

	var ctx fasthttp.RequestCtx
	ctx.Init(&request, &net.TCPAddr{IP: net.IPv4(127, 0, 0, 1)}, nil)
	handle(&ctx)
	return ctx.Response.StatusCode(), string(ctx.Response.Body())
}

// body returns a remote write request with one series, whose samples are ahead of the clock by leads.
func (f *futureFixture) body(leads ...time.Duration) []byte {
	series := prompb.TimeSeries{Labels: []prompb.Label{{Name: "__name__", Value: "m"}}}
	for _, lead := range leads {
		series.Samples = append(series.Samples, prompb.Sample{Timestamp: f.at(lead)})
	}

	raw, err := (&prompb.WriteRequest{Timeseries: []prompb.TimeSeries{series}}).Marshal()
	require.NoError(f.t, err)
	return snappy.Encode(nil, raw)
}

func (f *futureFixture) write(leads ...time.Duration) int {
	status, _ := f.send(f.h.Handle, "/api/v1/write", f.body(leads...), "")
	return status
}

func TestSenderWithFastClockIsRejected(t *testing.T) {
	f := newFutureFixture(t, Options{})
	require.Equal(t, 204, f.write(-5*time.Second))

	for range 8 {
		f.clock.Advance(15 * time.Second)
		status, text := f.send(f.h.Handle, "/api/v1/write", f.body(11*time.Minute), "")
		require.Equal(t, 400, status)
		require.Contains(t, text, "correct the sender's clock")
		require.Empty(t, f.store.got.T)
	}

	require.Equal(t, 400, f.write(0, 10*time.Minute, 10*time.Minute+time.Millisecond))
	require.Equal(t, []int64{f.at(0), f.at(10 * time.Minute)}, f.store.got.T, "the other samples are stored")

	status, _ := f.send(f.h.writeLineProtocol, "/write?precision=ms", fmt.Appendf(nil, "m value=1 %d", f.at(time.Hour)), "")
	require.Equal(t, 400, status)
}

func (f *futureFixture) writeFrom(address string, lead time.Duration) int {
	f.from = address
	return f.write(lead)
}

func TestClockOfEachSenderIsJudgedSeparately(t *testing.T) {
	f := newFutureFixture(t, Options{})
	require.Equal(t, 204, f.writeFrom("192.0.2.1", 0))
	require.Equal(t, 204, f.writeFrom("192.0.2.2", 5*time.Minute))
	require.Equal(t, 400, f.writeFrom("192.0.2.1", 11*time.Minute), "it has agreed before")

	f = newFutureFixture(t, Options{})
	require.Equal(t, 204, f.writeFrom("192.0.2.1", 0))
	require.Equal(t, 400, f.writeFrom("192.0.2.2", 11*time.Minute), "another sender agrees")
}

func TestSlowServerClockDropsNothing(t *testing.T) {
	t.Run("with an agent on the same host", func(t *testing.T) {
		f := newFutureFixture(t, Options{})
		for range 3 {
			require.Equal(t, 204, f.writeFrom("", 0))
			require.Equal(t, 503, f.writeFrom("192.0.2.1", 15*time.Minute))
		}
	})

	t.Run("after a pause", func(t *testing.T) {
		f := newFutureFixture(t, Options{})
		require.Equal(t, 204, f.writeFrom("192.0.2.1", 0))
		require.Equal(t, 204, f.writeFrom("192.0.2.2", 0))

		require.Equal(t, 400, f.writeFrom("192.0.2.1", time.Hour), "nothing shows yet that the server is wrong")
		require.Equal(t, 503, f.writeFrom("192.0.2.2", time.Hour))
		require.Equal(t, 503, f.writeFrom("192.0.2.1", time.Hour))
	})

	t.Run("from the start", func(t *testing.T) {
		f := newFutureFixture(t, Options{})
		status, _ := f.send(f.h.writeLineProtocol, "/write", []byte("m value=1"), "")
		require.Equal(t, 204, status)
		require.Equal(t, 503, f.write(time.Hour), "the server's own timestamps confirm nothing")

		f.clock.Advance(time.Hour)
		require.Equal(t, 204, f.write(0))
	})

	t.Run("set back", func(t *testing.T) {
		f := newFutureFixture(t, Options{})
		require.Equal(t, 204, f.write(0))
		f.clock.Advance(-time.Hour)
		require.Equal(t, 503, f.write(time.Hour))

		f.clock.Advance(2 * time.Hour)
		require.Equal(t, 503, f.write(time.Hour), "the confirmation does not return with its time")
	})

	t.Run("backlogs", func(t *testing.T) {
		f := newFutureFixture(t, Options{})
		for lead := -time.Hour; lead <= 10*time.Minute; lead += time.Minute {
			require.Equal(t, 204, f.write(lead))
		}
		require.Equal(t, 204, f.write(0), "another backlog")
		require.Equal(t, 503, f.write(11*time.Minute))
	})
}

func TestImportsCanBeInTheFuture(t *testing.T) {
	f := newFutureFixture(t, Options{})
	require.Equal(t, 204, f.write(0))

	for _, header := range []string{model.HeaderHistory, HeaderForwardedBy} {
		status, _ := f.send(f.h.Handle, "/api/v1/write", f.body(time.Hour), header)
		require.Equal(t, 204, status, header)
		require.Len(t, f.store.got.T, 1, header)
	}

	status, _ := f.send(f.h.importText, "/api/v1/import", fmt.Appendf(nil, "m 1 %d\n", f.at(time.Hour)), "")
	require.Equal(t, 204, status)
	require.Equal(t, []int64{f.at(time.Hour)}, f.store.got.T)

	require.Equal(t, 204, newFutureFixture(t, Options{AcceptFuture: true}).write(time.Hour))
}

func TestFutureMessageNeverBlocksItsQueue(t *testing.T) {
	f := newFutureFixture(t, Options{})
	consume := func(lead time.Duration) error {
		rejected, err := f.h.WriteMessages(t.Context(), func(w *MessageWriter) error {
			body := f.body(lead)
			_, err := w.Write(body, func(r *Request) error { return r.StoreRemoteWrite(body) })
			return err
		})
		require.NoError(t, err)
		return rejected
	}

	require.NoError(t, consume(time.Hour))
	require.NoError(t, consume(0))
	require.ErrorIs(t, consume(time.Hour), model.ErrTooNew)
}
