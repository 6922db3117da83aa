package ingest

import (
	"bytes"
	"log/slog"
	"strings"
	"testing"
	"time"

	"github.com/prometheus/client_golang/prometheus/testutil"
	"github.com/prometheus/prometheus/model/relabel"
	"github.com/stretchr/testify/require"

	"github.com/strandline-db/strandline/wal/clock"
)

func TestOverwrittenPointsAreReported(t *testing.T) {
	var log bytes.Buffer
	h := newHandler(t, &recorder{}, &Options{Logger: slog.New(slog.NewTextHandler(&log, nil))})
	const lossless = "a value=1 1000001\na value=1 2000001\nb value=1 1000002\n"
	tenMicrosecondsApart := numbered(1000, "k value=%[1]d 500%03[1]d0\n")
	for _, c := range []struct{ name, uri, body, overwritten string }{
		{"one point per millisecond", "/write", lossless, ""},
		{"retry", "/write", lossless, ""},
		{"update without timestamps", "/write", "c value=1\nc value=2\n", ""},
		{"update", "/write", "a value=5 1000001\n", ""},
		{"other database", "/write?db=other", "a value=1 1000002\n", ""},
		{"later request", "/write", "a value=1 1000002\n", "1 sample was"},
		{"one request", "/write?precision=us", tenMicrosecondsApart, "990 samples were"},
		{"retry of a loss", "/write?precision=us", tenMicrosecondsApart, "990 samples were"},
	} {
		code, text := send(h, c.uri, c.body)
		if c.overwritten == "" {
			require.Equal(t, 204, code, "%s: %s", c.name, text)
			continue
		}
		require.Equal(t, 400, code, c.name)
		require.Regexp(t, "partial write: .*add a tag.* "+c.overwritten+" overwritten", text, c.name)
	}
	require.Equal(t, 1981.0, testutil.ToFloat64(h.metrics.overwritten))
	require.Equal(t, 1, strings.Count(log.String(), "rejected samples of a series"), log.String())
}

func TestOverwriteKeepsOtherPoints(t *testing.T) {
	s := &recorder{}
	code, _ := send(newHandler(t, s, nil), "/write", "a value=1 1000001\na value=2 1000002\nb value=3 1000003\n")
	require.Equal(t, 400, code)
	require.Equal(t, []float64{1, 2, 3}, s.batches[0].V)
}

func TestDroppedPointsAreNotOverwritten(t *testing.T) {
	h := newHandler(t, &recorder{}, nil)
	drop := relabel.DefaultRelabelConfig
	drop.Action = relabel.Drop
	h.SetRelabeling([]*relabel.Config{&drop}, 1<<20)

	code, text := send(h, "/write", "a value=1 1000001\na value=2 1000002\n")
	require.Equal(t, 204, code, text)
}

func TestOverwrittenPointsOfMessages(t *testing.T) {
	s := &recorder{}
	var invalid []error
	_, err := newHandler(t, s, nil).WriteMessages(t.Context(), func(w *MessageWriter) error {
		for _, message := range []string{"a value=1 1000001", "a value=2 1000002"} {
			reason, err := w.Write([]byte(message), func(r *Request) error { return r.StoreText([]byte(message), TextOptions{Format: LineProtocol}) })
			require.NoError(t, err)
			invalid = append(invalid, reason)
		}
		return nil
	})
	require.NoError(t, err)
	require.NoError(t, invalid[0])
	require.ErrorIs(t, invalid[1], errSameMillisecond)
	require.Equal(t, []float64{1, 2}, s.batches[0].V)
}

func TestUnlabeledBucketsDoNotOverwriteEachOther(t *testing.T) {
	for first, second := range map[string]string{
		"/api/v2/write?precision=s&bucket=production": "/api/v2/write?precision=s&bucket=staging",
		"/write?precision=s&db=d":                     "/write?precision=s&db=d&rp=hourly",
	} {
		s := &recorder{}
		h := newHandler(t, s, nil)
		expect := func(want int, uri, body string) {
			t.Helper()
			code, text := send(h, uri, body)
			require.Equal(t, want, code, "%s: %s", uri, text)
		}

		expect(204, first, "m value=500 1700000000")
		for range 2 {
			code, text := send(h, second, "m value=3 1700000000")
			require.Equal(t, 503, code)
			require.Contains(t, text, "set influx-bucket-label to true")
		}
		require.Len(t, s.batches, 1)

		expect(503, second, "m value=3 1700000010")
		expect(204, second, "other value=3 1700000000")
		expect(204, first+"&rp=autogen", "m value=501 1700000000")

		h = newHandler(t, s, &Options{Naming: fixedNaming{influx: InfluxNaming{MergesBuckets: true}}})
		expect(204, first, "m value=500 1700000000")
		expect(204, second, "m value=3 1700000000")
	}
}

func TestOverwrittenPointsWithoutTimestamps(t *testing.T) {
	now := clock.NewManual(time.Unix(1700000000, 0))
	h := newHandler(t, &recorder{}, &Options{Clock: now})
	expect := func(want int, uri string) {
		t.Helper()
		code, text := send(h, uri, "event value=1")
		require.Equal(t, want, code, text)
	}

	expect(204, "/write")
	expect(400, "/write")

	now.Advance(time.Millisecond)
	expect(204, "/write")

	now.Advance(time.Second)
	expect(204, "/write?precision=s")
	expect(204, "/write?precision=s") // InfluxDB replaces this point too.
}
