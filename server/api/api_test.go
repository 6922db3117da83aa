package api_test

import (
	"bytes"
	"compress/gzip"
	"context"
	"errors"
	"io"
	"net"
	"net/http"
	"os"
	"strconv"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/prometheus/prometheus/promql"
	"github.com/prometheus/prometheus/util/features"
	"github.com/valyala/fasthttp"
	"go.uber.org/goleak"

	"github.com/strandline-db/strandline/query"
	"github.com/strandline-db/strandline/query/querytest"
	"github.com/strandline-db/strandline/server/api"
	"github.com/strandline-db/strandline/shard/model"
	"github.com/strandline-db/strandline/shard/model/topology"
	"github.com/strandline-db/strandline/shard/model/topology/topologytest"
)

// fasthttp keeps two tickers of its own for the life of the process.
func TestMain(m *testing.M) {
	goleak.VerifyTestMain(m,
		goleak.IgnoreAnyFunction("github.com/valyala/fasthttp.updateServerDate.func1"),
		goleak.IgnoreAnyFunction("go.opencensus.io/stats/view.(*worker).start"),
		goleak.IgnoreAnyFunction("k8s.io/klog/v2.(*flushDaemon).run.func1"))
}

// TestGrafana replays the calls of testdata/grafana.txt.
func TestGrafana(t *testing.T) {
	f := newFixture(t, &api.Options{Version: api.BuildInfo{Version: "1.2.3"}})
	raw, err := os.ReadFile("testdata/grafana.txt")
	if err != nil {
		t.Fatal(err)
	}
	for _, line := range strings.Split(strings.TrimSpace(string(raw)), "\n") {
		if strings.HasPrefix(line, "#") {
			continue
		}
		sent, want, _ := strings.Cut(line, " | ")
		w := strings.Fields(sent)
		code, part, _ := strings.Cut(want, " ")
		c := call{method: w[0], path: strings.TrimPrefix(w[1], "/api/v1/")}
		if w[2] != "-" {
			c.form = w[2]
		}
		resp, body := f.ours(t, c.request(t))
		if strconv.Itoa(resp.StatusCode) != code || !bytes.Contains(body, []byte(part)) {
			t.Errorf("%s\n got %d %s", line, resp.StatusCode, body)
		}
		if bytes.Contains(body, []byte("features")) {
			t.Errorf("%s: features in %s", line, body)
		}
	}
}

// TestStorageFaults: each error of the storage gets its status on every endpoint
// that reads.
func TestStorageFaults(t *testing.T) {
	f := newFixture(t, nil)
	defer f.store.SetError(nil)
	for _, c := range []struct {
		err   error
		code  int
		kind  string
		retry string
	}{
		{&model.LimitError{What: "series", Limit: 3, Flag: "x"}, 422, "execution", ""},
		{model.ErrClosed, 503, "unavailable", ""},
		{model.ErrFailed, 503, "unavailable", ""},
		{model.ErrOverloaded, 503, "unavailable", "1"},
		{context.DeadlineExceeded, 503, "timeout", ""},
		{context.Canceled, 499, "canceled", ""},
		{&model.CorruptionError{Path: "p", Offset: 1, Err: errors.New("crc")}, 500, "internal", ""},
		{errors.New("odd"), 422, "execution", ""},
	} {
		f.store.SetError(c.err)
		for _, path := range []string{
			"query?query=up", "query_range?query=up&start=1&end=2&step=1", "labels", "label/job/values", "series?match[]=up", "query_exemplars?query=lat", "metadata",
		} {
			resp, body := f.ours(t, call{"GET", path, ""}.request(t))
			if m := parse(t, body); resp.StatusCode != c.code || m["errorType"] != c.kind || resp.Header.Get("Retry-After") != c.retry {
				t.Errorf("%v, %s: %d %s", c.err, path, resp.StatusCode, body)
			}
		}
	}
}

func TestResponseLimit(t *testing.T) {
	f := newFixture(t, &api.Options{MaxResponseBytes: 1024})
	resp, body := f.ours(t, call{"GET", "query_range?query=up&start=1000&end=1300&step=1", ""}.request(t))
	if resp.StatusCode != 422 || !bytes.Contains(body, []byte("limit of 1024 response bytes")) {
		t.Errorf("%d %s", resp.StatusCode, body)
	}
}

func TestGzip(t *testing.T) {
	f := newFixture(t, &api.Options{GzipMinBytes: 100})
	for _, path := range []string{"series?match[]=up", "query_range?query=up&start=0&end=10000&step=1", "query_range?query=" + long + "&start=0&end=10000&step=1"} {
		c := call{"GET", path, ""}
		_, plain := f.ours(t, c.request(t))
		req := c.request(t)
		req.Header.Set("Accept-Encoding", "gzip")
		resp, packed := f.ours(t, req)
		if got := unpacked(t, packed); !bytes.Equal(got, plain) || resp.Header.Get("Content-Encoding") != "gzip" {
			t.Errorf("%s: %d bytes of %q, want %d", path, len(got), resp.Header.Get("Content-Encoding"), len(plain))
		}
	}
}

// long gives an answer of which the beginning is compressed while the rest is encoded.
const long = "label_replace(vector(1.2345678),%22i%22,%221%22,%22%22,%22%22)" +
	"%20or%20label_replace(vector(1.2345678),%22i%22,%222%22,%22%22,%22%22)%20or%20label_replace(vector(1.2345678),%22i%22,%223%22,%22%22,%22%22)"

// TestGzipLimited: an answer that turns out to be too large is an error, although its beginning is compressed.
func TestGzipLimited(t *testing.T) {
	f := newFixture(t, &api.Options{GzipMinBytes: 10, MaxResponseBytes: 400_000})
	for range 3 {
		req := call{"GET", "query_range?query=" + long + "&start=0&end=10000&step=1", ""}.request(t)
		req.Header.Set("Accept-Encoding", "gzip")
		resp, packed := f.ours(t, req)
		if got := unpacked(t, packed); resp.StatusCode != 422 || !bytes.Contains(got, []byte("limit of 400000 response bytes")) {
			t.Errorf("%d %.200s", resp.StatusCode, got)
		}
	}
}

func unpacked(t *testing.T, b []byte) []byte {
	t.Helper()
	r, err := gzip.NewReader(bytes.NewReader(b))
	if err != nil {
		t.Fatal(err)
	}
	got, err := io.ReadAll(r)
	if err != nil {
		t.Fatal(err)
	}
	return got
}

func TestClosed(t *testing.T) {
	f := newFixture(t, nil)
	if err := f.api.Close(); err != nil {
		t.Fatal(err)
	}
	resp, body := f.ours(t, call{"GET", "query?query=up", ""}.request(t))
	if m := parse(t, body); resp.StatusCode != 503 || m["errorType"] != "unavailable" {
		t.Errorf("%d %s", resp.StatusCode, body)
	}
}

// stuck is a storage whose SelectStreams ends only with its context.
type stuck struct {
	*querytest.Store
	entered chan struct{}
	left    chan error
}

func (s *stuck) SelectStreams(ctx context.Context, _ []*model.SelectRequest, _ model.StreamOptions) ([]*model.Stream, error) {
	s.entered <- struct{}{}
	<-ctx.Done()
	s.left <- context.Cause(ctx)
	return nil, ctx.Err()
}

// TestClientLeaves: a query whose client closes the connection is ended, even
// with a pipelined request waiting unread.
func TestClientLeaves(t *testing.T) {
	for _, c := range []struct {
		target, extra string
		active        int
	}{
		{"query?query=up", "", 1},
		{"query?query=up", "GET /api/v1/labels HTTP/1.1\r\nHost: x\r\n\r\n", 1},
		{"export?match[]=up", "", 0}, // a stream that has not sent its first line
	} {
		s := &stuck{querytest.New(), make(chan struct{}, 1), make(chan error, 1)}
		e, err := query.New(s, nil)
		if err != nil {
			t.Fatal(err)
		}
		a := api.New(s, e, nil)
		ln, err := net.Listen("tcp", "127.0.0.1:0")
		if err != nil {
			t.Fatal(err)
		}
		srv := &fasthttp.Server{MaxIdleWorkerDuration: 10 * time.Millisecond, Handler: func(rc *fasthttp.RequestCtx) { serve(rc, a) }}
		served := make(chan error, 1)
		go func() { served <- srv.Serve(ln) }()
		conn, err := net.Dial("tcp", ln.Addr().String())
		if err != nil {
			t.Fatal(err)
		}
		if _, err := io.WriteString(conn, "GET /api/v1/"+c.target+" HTTP/1.1\r\nHost: x\r\n\r\n"+c.extra); err != nil {
			t.Fatal(err)
		}
		<-s.entered
		if n := len(e.Active()); n != c.active {
			t.Errorf("%d active queries", n)
		}
		if err := conn.Close(); err != nil {
			t.Fatal(err)
		}
		if err := <-s.left; !errors.Is(err, context.Canceled) {
			t.Errorf("ended by %v", err)
		}
		if err := errors.Join(srv.Shutdown(), <-served, a.Close()); err != nil {
			t.Error(err)
		}
	}
}

// TestTimeoutAndKill: both end a stuck query, each with its own status.
func TestTimeoutAndKill(t *testing.T) {
	s := &stuck{querytest.New(), make(chan struct{}, 1), make(chan error, 1)}
	e, err := query.New(s, nil)
	if err != nil {
		t.Fatal(err)
	}
	a := api.New(s, e, nil)
	run := func(uri string) int {
		var rc fasthttp.RequestCtx
		rc.Request.SetRequestURI(uri)
		serve(&rc, a)
		return rc.Response.StatusCode()
	}
	if code := run("/api/v1/query?query=up&timeout=1ms"); code != http.StatusServiceUnavailable {
		t.Errorf("timeout: %d", code)
	}
	select {
	case <-s.entered:
		<-s.left
	default: // The timeout expired before the query reached the storage.
	}
	done := make(chan int)
	go func() { done <- run("/api/v1/query?query=up") }()
	<-s.entered
	if !e.Kill(e.Active()[0].ID) || e.Kill(1<<40) {
		t.Error("kill")
	}
	if code := <-done; code != 499 {
		t.Errorf("killed: %d", code)
	}
	if err := <-s.left; !errors.Is(err, query.ErrKilled) {
		t.Errorf("ended by %v", err)
	}
}

// agedNode reports one age of the data before a read, and another after it.
type agedNode struct {
	topology.Standalone
	before, after time.Duration
}

func (n agedNode) Sync(ctx context.Context, _ topology.Freshness) (context.Context, time.Duration, error) {
	return ctx, n.before, nil
}

func (n agedNode) Age(context.Context) time.Duration { return n.after }

// TestStalenessHeader: an answer says how old it may be, unless nobody knows.
//
//tier:long
func TestStalenessHeader(t *testing.T) {
	for _, c := range []struct {
		age, after time.Duration // what was read was as old after all
		want       string
	}{
		{1500 * time.Millisecond, 1500 * time.Millisecond, "1.500"}, {0, 0, "0.000"}, {-1, -1, ""}, {time.Second, 2 * time.Second, "2.000"}, {time.Second, -1, ""},
	} {
		f := newFixture(t, &api.Options{Node: agedNode{before: c.age, after: c.after}})
		res, err := f.client.Get("http://x/api/v1/query?query=1&partial=true")
		if err != nil {
			t.Fatal(err)
		}
		if err := res.Body.Close(); err != nil || res.StatusCode != http.StatusOK {
			t.Fatal(res.Status, err)
		}
		if got := res.Header.Get("X-Strandline-Staleness"); got != c.want {
			t.Errorf("an age of %v, and then %v, is told as %q", c.age, c.after, got)
		}
	}
}

// TestWhatIsSynced: a read of metadata waits for nothing else.
func TestWhatIsSynced(t *testing.T) {
	for path, want := range map[string]bool{"metadata?partial=true": true, "labels?partial=true": false, "query?query=1&partial=true": false} {
		var got topology.Freshness
		f := newFixture(t, &api.Options{Node: topologytest.Node{OnSync: func(_ context.Context, w topology.Freshness) error {
			got = w
			return nil
		}}})
		res, err := f.client.Get("http://x/api/v1/" + path)
		if err != nil {
			t.Fatal(err)
		}
		if err := res.Body.Close(); err != nil || res.StatusCode != http.StatusOK {
			t.Fatal(res.Status, err)
		}
		if got.Metadata != want || !got.Partial {
			t.Errorf("%s: %+v", path, got)
		}
	}
}

// TestPartialRequestsBypassCaches: whether data is omitted is known only after it has been read.
func TestPartialRequestsBypassCaches(t *testing.T) {
	f := newFixture(t, &api.Options{Consistency: topology.Stale})
	for uri, want := range map[string]bool{"/": false, "/?partial=true": true} {
		var rc fasthttp.RequestCtx
		rc.Request.SetRequestURI(uri)
		if _, bypass, err := f.api.Fresh(t.Context(), &rc); err != nil || bypass != want {
			t.Errorf("%s: bypass = %v, %v", uri, bypass, err)
		}
	}
}

// TestRoutesWithoutWarnings: routes whose responses cannot carry warnings must not accept outdated data.
func TestRoutesWithoutWarnings(t *testing.T) {
	var got atomic.Bool
	f := newFixture(t, &api.Options{Node: topologytest.Node{OnSync: func(_ context.Context, w topology.Freshness) error {
		got.Store(w.NoWarnings)
		return model.ErrUnavailable
	}}})
	for request, want := range map[string]bool{
		"GET /api/v1/query": false, "GET /api/v1/series": false, "GET /api/v1/search/label_names": false,
		"GET /api/v1/export": true, "POST /api/v1/read": true, "GET /federate": true,
	} {
		method, path, _ := strings.Cut(request, " ")
		req, err := http.NewRequest(method, "http://x"+path+"?partial=true", nil)
		if err != nil {
			t.Fatal(err)
		}
		res, err := f.client.Do(req)
		if err != nil {
			t.Fatal(err)
		}
		if err := res.Body.Close(); err != nil || res.StatusCode != http.StatusServiceUnavailable || got.Load() != want {
			t.Errorf("%s: status %s, NoWarnings %v, error %v", request, res.Status, got.Load(), err)
		}
	}
}

// TestUnknownBodies: parameters that are not understood are not as if they were not there, but for
// the one by which scripts make each URL another.
func TestUnknownBodies(t *testing.T) {
	f := newFixture(t, nil)
	for _, c := range []struct {
		method, path, kind, body string
		code                     int
	}{
		{"POST", "labels", "application/json", `{"match[]":"up"}`, 415}, {"POST", "query?query=1", "", "query=2", 415}, {"POST", "query?query=1", "application/json", "", 200},
		{"POST", "query", "application/x-www-form-urlencoded; charset=UTF-8", "query=2", 200}, {"GET", "status/top_queries?_=123", "", "", 200}, {"GET", "status/top_queries?b=1", "", "", 400},
	} {
		req, err := http.NewRequest(c.method, "http://x/api/v1/"+c.path, strings.NewReader(c.body))
		if err != nil {
			t.Fatal(err)
		}
		if c.kind != "" {
			req.Header.Set("Content-Type", c.kind)
		}
		if resp, body := f.ours(t, req); resp.StatusCode != c.code {
			t.Errorf("%+v: %d %s", c, resp.StatusCode, body)
		}
	}
}

// TestFeatures: what is told of PromQL is as upstream's engine tells it.
func TestFeatures(t *testing.T) {
	f := newFixture(t, nil)
	r := features.NewRegistry()
	promql.NewEngine(promql.EngineOpts{EnableAtModifier: true, EnableNegativeOffset: true, FeatureRegistry: r, Parser: f.engine.Parser()})
	_, body := f.ours(t, call{"GET", "features", ""}.request(t))
	got := parse(t, body)["data"].(map[string]any)
	for category, names := range r.Get() {
		for name, on := range names {
			if now, known := got[category].(map[string]any)[name]; now != on {
				t.Errorf("%s %s: %v (known: %t), upstream %v", category, name, now, known, on)
			}
		}
	}
	if !bytes.Contains(body, []byte(`">=":true`)) {
		t.Errorf("%s", body)
	}
}
