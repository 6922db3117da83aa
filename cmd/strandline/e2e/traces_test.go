package e2e

import (
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"regexp"
	"slices"
	"strings"
	"sync"
	"testing"

	collector "go.opentelemetry.io/proto/otlp/collector/trace/v1"
	tracepb "go.opentelemetry.io/proto/otlp/trace/v1"
	"google.golang.org/protobuf/proto"
)

// spans is a collector of traces.
type spans struct {
	url  string
	mu   sync.Mutex
	byID map[string]*tracepb.Span // whose names end in the node that has sent them
}

func collectSpans(t *testing.T) *spans {
	c := &spans{byID: map[string]*tracepb.Span{}}
	srv := httptest.NewServer(c)
	t.Cleanup(srv.Close)
	c.url = srv.URL + "/v1/traces"
	return c
}

func (c *spans) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	var req collector.ExportTraceServiceRequest
	if b, err := io.ReadAll(r.Body); err != nil || proto.Unmarshal(b, &req) != nil {
		w.WriteHeader(http.StatusBadRequest)
		return
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	for _, of := range req.ResourceSpans {
		node := ""
		for _, a := range of.Resource.Attributes {
			if a.Key == "strandline.node" {
				node = a.Value.GetStringValue()
			}
		}
		for _, scope := range of.ScopeSpans {
			for _, s := range scope.Spans {
				s.Name += "@" + node
				c.byID[string(s.TraceId)+string(s.SpanId)] = s
			}
		}
	}
}

// await waits for a span whose way from the root of its trace matches a pattern.
func (c *spans) await(t *testing.T, pattern string) {
	t.Helper()
	await(t, pattern, func() error {
		c.mu.Lock()
		defer c.mu.Unlock()
		var ways []string
		for _, s := range c.byID {
			var way []string
			for ; s != nil; s = c.byID[string(s.TraceId)+string(s.ParentSpanId)] {
				way = slices.Insert(way, 0, s.Name)
			}
			ways = append(ways, strings.Join(way, " > "))
		}
		if slices.ContainsFunc(ways, regexp.MustCompile("^"+pattern+"$").MatchString) {
			return nil
		}
		slices.Sort(ways)
		return fmt.Errorf("there are only\n%s", strings.Join(slices.Compact(ways), "\n"))
	})
}

// TestTraces: a write and a query are traced on at the nodes that are asked for them, whatever part of
// their own requests these trace, and so is every move.
func TestTraces(t *testing.T) {
	t.Parallel()
	got := collectSpans(t)
	c := newTrioInProcess(t, func(string) []string {
		return []string{"--shards", "1", "--traces-url", got.url, "--traces-ratio", "0"}
	})
	first, _, _ := strings.Cut(strings.TrimPrefix(c.peers, "n1="), ",")
	n4 := serveInProcess(t, t.TempDir(), "--shards", "1", "--cluster-node", "n4", "--cluster-listen", freeAddr(t), "--cluster-join", first,
		"--consistency", "linearizable", "--traces-url", got.url, "--traces-ratio", "1")
	call{path: "/api/v1/%ff"}.expect(t, n4, "", 404, "") // what is no UTF-8 takes no spans with it
	call{"/api/v1/import/prometheus", "text/plain", "m 7\n"}.expect(t, n4, "", 200, "")
	call{path: "/api/v1/query?query=sum(m)"}.expect(t, n4, "", 200, `"7"`)
	call{"/api/v1/admin/cluster/move", "application/x-www-form-urlencoded", "shard=0&from=n1&to=n4"}.expect(t, n4, "", 200, "")
	got.await(t, "POST write@n4 > store@n4 > node n.: write@n4 > write@n[123]")
	got.await(t, "GET query@n4 > query@n4 > node n.: aggregate@n4 > aggregate@n[123] > query@n[123]")
	got.await(t, "move@n. > catching up@n.")
	got.await(t, "move@n. > deleting@n.")
}
