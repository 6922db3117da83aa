package api_test

import (
	"bytes"
	"context"
	"errors"
	"io"
	"math"
	"net/http"
	"testing"

	"github.com/golang/snappy"
	"github.com/prometheus/prometheus/prompb"
	"github.com/prometheus/prometheus/storage/remote"

	"github.com/strandline-db/strandline/query"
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

func (s failing) SelectAll(ctx context.Context, reqs []*model.SelectRequest) ([]*model.Selection, error) {
	sels, err := s.Reader.SelectAll(ctx, reqs)
	for _, sel := range sels {
		for i := range sel.Series[min(1, len(sel.Series)):] {
			sel.Series[i+1] = broken{sel.Series[i+1]}
		}
	}
	return sels, err
}

type broken struct{ model.Series }

func (broken) Read(*model.Columns) error { return errors.New("broken") }

// TestRemoteReadBreaks: an answer that can't be ended does not look whole, and leaves nothing open.
func TestRemoteReadBreaks(t *testing.T) {
	f := newFixture(t, nil)
	e, err := query.New(failing{f.store}, nil)
	if err != nil {
		t.Fatal(err)
	}
	f.api.Close()
	f.api = api.New(failing{f.store}, e, nil)
	body := readBody(t, &prompb.ReadRequest{AcceptedResponseTypes: []prompb.ReadRequest_ResponseType{prompb.ReadRequest_STREAMED_XOR_CHUNKS},
		Queries: []*prompb.Query{{StartTimestampMs: 1000_000, EndTimestampMs: 1300_000, Matchers: []*prompb.LabelMatcher{where("__name__", "up", prompb.LabelMatcher_EQ)}}}})
	resp, err := f.client.Do(mustPost(t, body))
	if err != nil {
		t.Fatal(err)
	}
	defer resp.Body.Close()
	frames := remote.NewChunkedReader(resp.Body, 1<<20, nil)
	var msg prompb.ChunkedReadResponse
	if err := frames.NextProto(&msg); err != nil || msg.ChunkedSeries[0].Labels[1].Value != "a:9090" {
		t.Errorf("the first series: %v %v", err, &msg)
	}
	if err := frames.NextProto(&msg); err == nil || errors.Is(err, io.EOF) && !errors.Is(err, io.ErrUnexpectedEOF) {
		t.Errorf("the broken answer ends as a whole one: %v", err)
	}
}
