package tracing_test

import (
	"bytes"
	"compress/gzip"
	"context"
	"io"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"sync"
	"testing"

	"github.com/valyala/fasthttp"
	collector "go.opentelemetry.io/proto/otlp/collector/trace/v1"
	"google.golang.org/protobuf/proto"

	"github.com/strandline-db/strandline/server/internal/reqtrace"
	"github.com/strandline-db/strandline/server/tracing"
)

// TestSpansReachTheCollector: a request's span continues the caller's trace, its parts are below it,
// and what no caller traces and no ratio picks is not sent.
func TestSpansReachTheCollector(t *testing.T) {
	var mu sync.Mutex
	var got []string
	srv := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		var body io.Reader = r.Body
		if r.Header.Get("Content-Encoding") == "gzip" {
			body, _ = gzip.NewReader(body)
		}
		b, err := io.ReadAll(body)
		var req collector.ExportTraceServiceRequest
		if err != nil || proto.Unmarshal(b, &req) != nil {
			t.Errorf("%v: no traces: %q", err, b)
			return
		}
		mu.Lock()
		defer mu.Unlock()
		for _, rs := range req.ResourceSpans {
			for _, ss := range rs.ScopeSpans {
				for _, s := range ss.Spans {
					got = append(got, s.Name+" "+strings.ToLower(hexOf(s.TraceId)))
				}
			}
		}
	}))
	defer srv.Close()
	tracer, err := tracing.New(t.Context(), &tracing.Options{URL: srv.URL + "/v1/traces"})
	if err != nil {
		t.Fatal(err)
	}
	const id = "0af7651916cd43dd8448eb211c80319c"
	for _, parent := range []string{"00-" + id + "-b7ad6b7169203331-01", ""} {
		var rc fasthttp.RequestCtx
		rc.Init(&fasthttp.Request{}, nil, nil)
		rc.Request.Header.SetMethod("GET")
		rc.Request.Header.Set("traceparent", parent)
		reqtrace.Identify(&rc)
		end := tracer.Start(&rc, "query")
		_, part := reqtrace.Span(reqtrace.Context(context.Background(), &rc), "store")
		part(nil)
		end()
	}
	if err := tracer.Close(t.Context()); err != nil {
		t.Fatal(err)
	}
	mu.Lock()
	defer mu.Unlock()
	slices.Sort(got)
	if want := []string{"GET query " + id, "store " + id}; !slices.Equal(got, want) {
		t.Errorf("the collector has %q, want %q", got, want)
	}
}

func hexOf(b []byte) string {
	const digits = "0123456789abcdef"
	var s strings.Builder
	for _, x := range b {
		s.WriteByte(digits[x>>4])
		s.WriteByte(digits[x&15])
	}
	return s.String()
}

// TestRequestInLogs: what is logged with a request's context has its id, the caller's if it gave one
// that can stand in a header and a log.
func TestRequestInLogs(t *testing.T) {
	for given, want := range map[string]string{"abc-1": "request=abc-1", "": "request=", "a b": "request=", strings.Repeat("x", 200): "request="} {
		var out bytes.Buffer
		log := slog.New(tracing.Logs(slog.NewTextHandler(&out, nil))).With("x", 1)
		var rc fasthttp.RequestCtx
		rc.Request.Header.Set(tracing.HeaderRequest, given)
		id := reqtrace.Identify(&rc)
		log.InfoContext(reqtrace.Context(context.Background(), &rc), "one")
		log.InfoContext(&rc, "two")
		if id == "" || strings.Count(out.String(), "request="+id) != 2 || !strings.Contains(out.String(), want) || given != "abc-1" && id == given {
			t.Errorf("%q became %q:\n%s", given, id, out.String())
		}
		log.Info("none")
		if strings.Count(out.String(), "request=") != 2 {
			t.Errorf("a line without a request has one:\n%s", out.String())
		}
	}
}

// TestCollectorRefuses: the server's log says so.
func TestCollectorRefuses(t *testing.T) {
	srv := httptest.NewServer(http.NotFoundHandler())
	defer srv.Close()
	var out bytes.Buffer
	tracer, err := tracing.New(t.Context(), &tracing.Options{URL: srv.URL, Logger: slog.New(slog.NewTextHandler(&out, nil))})
	if err != nil {
		t.Fatal(err)
	}
	_, span := tracer.For("cluster").Start(t.Context(), "move")
	span.End()
	if err := tracer.Close(t.Context()); err != nil || !strings.Contains(out.String(), "traces-url") {
		t.Errorf("%v; the log has %q", err, out.String())
	}
}
