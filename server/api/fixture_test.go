package api_test

import (
	"context"
	"encoding/json"
	"errors"
	"io"
	"math"
	"net"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/prometheus/prometheus/model/histogram"
	"github.com/prometheus/prometheus/model/labels"
	"github.com/prometheus/prometheus/storage"
	"github.com/valyala/fasthttp"
	"github.com/valyala/fasthttp/fasthttputil"

	"github.com/strandline-db/strandline/query"
	"github.com/strandline-db/strandline/query/querytest"
	"github.com/strandline-db/strandline/server/api"
	"github.com/strandline-db/strandline/server/internal/routing/routingtest"
	"github.com/strandline-db/strandline/shard/model"
)

// fixture serves the API for a store with series of all kinds.
type fixture struct {
	store  *querytest.Store
	engine *query.Engine
	api    *api.API
	client *http.Client
}

func newFixture(t *testing.T, opts *api.Options) *fixture {
	t.Helper()
	f := &fixture{store: querytest.New()}
	fill(t, f.store)
	e, err := query.New(f.store, nil)
	if err != nil {
		t.Fatal(err)
	}
	f.engine, f.api = e, api.New(f.store, e, opts)
	ln := fasthttputil.NewInmemoryListener()
	srv := &fasthttp.Server{MaxIdleWorkerDuration: 10 * time.Millisecond, Handler: func(rc *fasthttp.RequestCtx) {
		if !serve(rc, f.api) {
			rc.NotFound()
		}
	}}
	served := make(chan error, 1)
	go func() { served <- srv.Serve(ln) }()
	tr := &http.Transport{DisableCompression: true, DialContext: func(context.Context, string, string) (net.Conn, error) { return ln.Dial() }}
	f.client = &http.Client{Transport: tr}
	t.Cleanup(func() {
		tr.CloseIdleConnections()
		err := errors.Join(f.api.Close(), srv.Shutdown())
		_ = ln.Close() // Shutdown misses it if Serve has not started yet
		if err := errors.Join(err, <-served); err != nil {
			t.Error(err)
		}
		if n := f.store.Open(); n != 0 {
			t.Errorf("%d selections were left open", n)
		}
	})
	return f
}

// serve passes a request to its handler, and reports whether the API declares its path.
func serve(rc *fasthttp.RequestCtx, a *api.API) bool {
	return routingtest.Serve(rc, a)
}

// fill loads a sample every 15 s from 1000 s to 1300 s into series of all kinds.
func fill(t *testing.T, s *querytest.Store) {
	t.Helper()
	app := (&querytest.Storage{W: s}).AppenderV2(context.Background())
	add := func(ms int64, v float64, h *histogram.Histogram, ls ...string) {
		if _, err := app.Append(0, labels.FromStrings(ls...), 0, ms, v, h, nil, storage.AppendV2Options{}); err != nil {
			t.Fatal(err)
		}
	}
	h := &histogram.Histogram{Count: 12, ZeroCount: 2, ZeroThreshold: 0.001, Sum: 18.4, Schema: 1,
		PositiveSpans: []histogram.Span{{Offset: 0, Length: 2}, {Offset: 1, Length: 2}}, PositiveBuckets: []int64{1, 1, -1, 0},
		NegativeSpans: []histogram.Span{{Offset: 0, Length: 2}}, NegativeBuckets: []int64{2, 1}}
	custom := &histogram.Histogram{Count: 5, Sum: 9, Schema: histogram.CustomBucketsSchema, CustomValues: []float64{1, 2.5, 1e30},
		PositiveSpans: []histogram.Span{{Offset: 0, Length: 3}}, PositiveBuckets: []int64{1, 1, -1}}
	for i := range int64(21) {
		ms := 1000_000 + i*15_000 + i%3
		for j, inst := range []string{"a:9090", "b:9090", "c<&>\"\\\n"} {
			add(ms, float64(i)*1.5+float64(j), nil, "__name__", "up", "instance", inst, "job", "node")
			add(ms, float64(i*i), nil, "__name__", "reqs_total", "instance", inst, "code", "200")
		}
		add(ms, math.NaN(), nil, "__name__", "odd", "k", "nan")
		add(ms, math.Inf(1), nil, "__name__", "odd", "k", "inf")
		add(ms, math.Inf(-1), nil, "__name__", "odd", "k", "ninf")
		add(ms, math.Copysign(0, -1), nil, "__name__", "odd", "k", "negzero")
		add(ms, 1e-9, nil, "__name__", "odd", "k", "tiny")
		add(ms, 1.7976931348623157e308, nil, "__name__", "odd", "k", "huge")
		add(ms, 1, nil, "__name__", "utf8 métrique", "label.with.dot", "\u2028x")
		add(ms, 0, h, "__name__", "lat")
		add(ms, 0, custom, "__name__", "nhcb")
	}
	for i := range int64(4) {
		add(-5001+i*1000, 3, nil, "__name__", "ancient")
	}
	if err := app.Commit(); err != nil {
		t.Fatal(err)
	}
	b := &model.Batch{Exemplars: []model.Exemplar{
		{T: 1000_500, Value: 0.25, Labels: model.AppendKeyLabel(nil, "trace_id", "a<b")},
		{T: 1001_000, Value: math.Inf(1)},
	}, Metadata: []model.Metadata{
		{Metric: "up", Type: "gauge", Help: "is it <up>"}, {Metric: "lat", Type: "histogram", Unit: "seconds"}, {Metric: "up", Type: "counter"},
	}}
	b.Series = []model.BatchSeries{{Key: model.AppendKey(nil, labels.FromStrings("__name__", "lat")), ETo: 2}}
	if _, err := s.Append(context.Background(), b); err != nil {
		t.Fatal(err)
	}
}

type call struct {
	method, path string
	form         string // body of a POST
}

func (c call) request(t *testing.T) *http.Request {
	t.Helper()
	req, err := http.NewRequest(c.method, "http://x/api/v1/"+c.path, strings.NewReader(c.form))
	if err != nil {
		t.Fatal(err)
	}
	if c.method != "GET" {
		req.Header.Set("Content-Type", "application/x-www-form-urlencoded")
	}
	return req
}

func (f *fixture) ours(t *testing.T, req *http.Request) (*http.Response, []byte) {
	t.Helper()
	resp, err := f.client.Do(req)
	if err != nil {
		t.Fatal(err)
	}
	defer resp.Body.Close()
	b, err := io.ReadAll(resp.Body)
	if err != nil {
		t.Fatal(err)
	}
	return resp, b
}

func parse(t *testing.T, b []byte) map[string]any {
	t.Helper()
	var m map[string]any
	if err := json.Unmarshal(b, &m); err != nil {
		t.Fatalf("%v in %s", err, b)
	}
	return m
}
