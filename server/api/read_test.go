package api_test

import (
	"bytes"
	"context"
	"errors"
	"math"
	"math/rand/v2"
	"net/http"
	"net/http/httptest"
	"strconv"
	"testing"

	"github.com/golang/snappy"
	"github.com/prometheus/prometheus/model/labels"
	"github.com/prometheus/prometheus/prompb"
	"github.com/prometheus/prometheus/storage"
	"github.com/prometheus/prometheus/storage/remote"
	"github.com/stretchr/testify/require"
	"github.com/valyala/fasthttp"

	"github.com/strandline-db/strandline/query"
	"github.com/strandline-db/strandline/query/querytest"
	"github.com/strandline-db/strandline/server/api"
	"github.com/strandline-db/strandline/shard/model"
)

func readBody(t *testing.T, req *prompb.ReadRequest) []byte {
	t.Helper()
	raw, err := req.Marshal()
	if err != nil {
		t.Fatal(err)
	}
	return snappy.Encode(nil, raw)
}

func decompressed(t *testing.T, body []byte) []byte {
	t.Helper()
	raw, err := snappy.Decode(nil, body)
	if err != nil {
		t.Fatal(err)
	}
	return raw
}

func where(name, value string, kind prompb.LabelMatcher_Type) *prompb.LabelMatcher {
	return &prompb.LabelMatcher{Type: kind, Name: name, Value: value}
}

// TestRemoteReadKeepsBits: each float comes as it is stored.
func TestRemoteReadKeepsBits(t *testing.T) {
	f := newFixture(t, nil)
	resp, raw := f.ours(t, mustPost(t, readBody(t, &prompb.ReadRequest{Queries: []*prompb.Query{{
		StartTimestampMs: 1000_000, EndTimestampMs: 1000_000, Matchers: []*prompb.LabelMatcher{where("k", "negzero", prompb.LabelMatcher_EQ)}}}})))
	raw, err := snappy.Decode(nil, raw)
	var got prompb.ReadResponse
	if err != nil || resp.StatusCode != 200 || got.Unmarshal(raw) != nil {
		t.Fatal(resp.Status, err)
	}
	if v := got.Results[0].Timeseries[0].Samples[0].Value; v != 0 || !math.Signbit(v) {
		t.Errorf("-0 came as %v", v)
	}
}

func mustPost(t *testing.T, body []byte) *http.Request {
	t.Helper()
	req, err := http.NewRequest("POST", "http://x/api/v1/read", bytes.NewReader(body))
	if err != nil {
		t.Fatal(err)
	}
	return req
}

// failing is a storage that breaks after its first series.
type failing struct{ model.Reader }

func (s failing) SelectStreams(ctx context.Context, reqs []*model.SelectRequest, _ model.StreamOptions) ([]*model.Stream, error) {
	sels, err := model.SelectAll(ctx, s.Reader, reqs)
	for _, sel := range sels {
		for i := range sel.Series[min(1, len(sel.Series)):] {
			sel.Series[i+1] = broken(sel.Series[i+1])
		}
	}
	return model.Streams(sels, err)
}

func broken(s model.Series) model.Series {
	return model.NewSeries(s.Labels(), func(*model.Columns) error { return errors.New("broken") })
}

// readBroken starts a streamed remote read of two series, of which the second cannot be read.
func readBroken(t *testing.T, samples int) *fasthttp.Response {
	store := querytest.New()
	for _, name := range []string{"a", "b"} {
		appendNoise(t, store, labels.FromStrings("__name__", "m", "i", name), samples)
	}
	return beginChunkedRead(t, newAPI(t, failing{store}, &api.Options{}))
}

func TestRemoteReadReportsEarlyError(t *testing.T) {
	res := readBroken(t, 10)
	require.GreaterOrEqual(t, res.StatusCode(), 400)
	require.Contains(t, string(res.Body()), "broken")
}

func TestRemoteReadAbortsAfterLateError(t *testing.T) {
	frames := remote.NewChunkedReader(readBroken(t, 20_000).BodyStream(), 1<<20, nil)
	var msg prompb.ChunkedReadResponse
	require.NoError(t, frames.NextProto(&msg))
	require.Equal(t, "a", msg.ChunkedSeries[0].Labels[1].Value)
	require.ErrorContains(t, frames.NextProto(&msg), "broken")
}

// appendNoise stores values that need about 8 bytes each in a chunk, at 1s, 2s and so on.
func appendNoise(t *testing.T, store *querytest.Store, ls labels.Labels, samples int) {
	r := rand.New(rand.NewPCG(1, uint64(samples)))
	b := &model.Batch{Series: []model.BatchSeries{{Key: model.AppendKey(nil, ls), To: samples}}}
	for i := range int64(samples) {
		b.T = append(b.T, (i+1)*1000)
		b.V = append(b.V, r.NormFloat64())
	}
	_, err := store.Append(t.Context(), b)
	require.NoError(t, err)
}

// beginChunkedRead starts a streamed remote read of the metric m.
func beginChunkedRead(t *testing.T, a *api.API) *fasthttp.Response {
	rc := &fasthttp.RequestCtx{}
	rc.Request.Header.SetMethod("POST")
	rc.Request.SetRequestURI("/api/v1/read")
	rc.Request.SetBody(readBody(t, &prompb.ReadRequest{
		AcceptedResponseTypes: []prompb.ReadRequest_ResponseType{prompb.ReadRequest_STREAMED_XOR_CHUNKS},
		Queries:               []*prompb.Query{{EndTimestampMs: 1 << 40, Matchers: []*prompb.LabelMatcher{where("__name__", "m", prompb.LabelMatcher_EQ)}}},
	}))
	return &serveWithin(t, a, nil, rc).Response
}

func TestRemoteReadSplitsLongSeriesIntoFrames(t *testing.T) {
	store := querytest.New()
	for i, samples := range []int{1, 120, 121, 150_000, 2} {
		appendNoise(t, store, labels.FromStrings("__name__", "m", "i", strconv.Itoa(i)), samples)
	}

	// Prometheus' encoder writes the expected frames.
	var want bytes.Buffer
	frames := remote.NewChunkedWriter(&want, httptest.NewRecorder())
	write := func(s *prompb.ChunkedSeries) {
		msg, err := (&prompb.ChunkedReadResponse{ChunkedSeries: []*prompb.ChunkedSeries{s}}).Marshal()
		require.NoError(t, err)
		_, err = frames.Write(msg)
		require.NoError(t, err)
	}
	err := query.NewQueryable(store).Each(t.Context(), 0, 1<<40, nil, func(s storage.Series) error {
		frame, size := &prompb.ChunkedSeries{Labels: prompb.FromLabels(s.Labels(), nil)}, 0
		for it := storage.NewSeriesToChunkEncoder(s).Iterator(nil); it.Next(); {
			if size >= 1<<20 {
				write(frame)
				frame.Chunks = nil
				size = 0
			}
			c := it.At()
			frame.Chunks = append(frame.Chunks, prompb.Chunk{MinTimeMs: c.MinTime, MaxTimeMs: c.MaxTime, Type: prompb.Chunk_XOR, Data: c.Chunk.Bytes()})
			size += len(c.Chunk.Bytes())
		}
		write(frame)
		return nil
	})
	require.NoError(t, err)
	require.Greater(t, want.Len(), 1<<20+20_000)

	got := beginChunkedRead(t, newAPI(t, store, &api.Options{})).Body()
	require.True(t, bytes.Equal(want.Bytes(), got))
}
