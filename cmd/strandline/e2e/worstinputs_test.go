package e2e

import (
	"bytes"
	"context"
	"fmt"
	"io"
	"net/http"
	"path"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/fasthttp/websocket"
	"github.com/prometheus/prometheus/prompb"
	"go.yaml.in/yaml/v3"
	"golang.org/x/sys/unix"

	"github.com/strandline-db/strandline/bench/peers"
)

// The race detector multiplies both memory and CPU time.
const (
	// worstCPU limits the server's CPU time per request. Unlike the response time, it does not
	// depend on the load of the machine.
	worstCPU = 5 * time.Second * memoryFactor
	// worstRSS limits the server's peak resident memory, in bytes.
	worstRSS = 1e9 * memoryFactor
	// worstSeries is the number of series of the metric "stored" that the server starts with.
	worstSeries = 1000
)

// worstInput is a small request that is expensive to serve, and the status of its response. The
// path may include a query string. If the expected status is 101, the body is sent as the first
// WebSocket message.
type worstInput struct {
	name, method, path string
	header             map[string]string
	body               []byte
	status             int
}

// TestWorstInputs sends every route its most expensive small requests. Each must get a response
// within the CPU and memory limits, and the server must accept a write afterwards.
func TestWorstInputs(t *testing.T) {
	t.Parallel()
	t.Run("targets", checkWorstScrapes)
	inputs := slices.Concat(worstReads(t), worstWrites(t))
	s := serveCapped(t)
	checkRoutesCovered(t, s, inputs)
	for _, in := range inputs {
		if !t.Run(in.name, func(t *testing.T) { in.check(t, s) }) {
			// The peak memory of this process would fail all remaining inputs.
			s.kill(t)
			s = serveCapped(t)
		}
	}
	s.terminate(t)
}

// serveCapped starts a server with some data and a hard memory limit, so that a regression kills
// the server and not the machine.
func serveCapped(t *testing.T, args ...string) *strandline {
	t.Helper()
	s := serve(t, t.TempDir(), args...)
	if !race {
		limit := &unix.Rlimit{Cur: 3 * worstRSS, Max: 3 * worstRSS}
		if err := unix.Prlimit(s.cmd.Process.Pid, unix.RLIMIT_DATA, limit, nil); err != nil {
			t.Fatal(err)
		}
	}
	writeCurrent(t, s, "stored", worstSeries)
	return s
}

// writeCurrent writes a current sample to each of n series of a metric.
func writeCurrent(t *testing.T, s *strandline, metric string, n int) {
	t.Helper()
	req := &prompb.WriteRequest{}
	for i := range n {
		req.Timeseries = append(req.Timeseries, prompb.TimeSeries{
			Labels:  []prompb.Label{{Name: "__name__", Value: metric}, {Name: "instance", Value: fmt.Sprint("host-", i)}},
			Samples: []prompb.Sample{{Timestamp: time.Now().UnixMilli(), Value: 1}},
		})
	}
	if status, text := sendV1(t, s.base, req); status != http.StatusNoContent {
		t.Fatalf("ordinary write: got %d %s", status, text)
	}
}

// checkRoutesCovered fails for each path of the server's OpenAPI document that has no input.
func checkRoutesCovered(t *testing.T, s *strandline, inputs []worstInput) {
	t.Helper()
	text, err := get(t.Context(), s.base+"/api/v1/openapi.yaml")
	if err != nil {
		t.Fatal(err)
	}
	var doc struct{ Paths map[string]any }
	if err := yaml.Unmarshal([]byte(text), &doc); err != nil || len(doc.Paths) == 0 {
		t.Fatalf("the OpenAPI document has no paths: %v", err)
	}
	placeholder := regexp.MustCompile(`\{\w+\}`)
	for route := range doc.Paths {
		pattern := placeholder.ReplaceAllString(route, "*")
		if !slices.ContainsFunc(inputs, func(in worstInput) bool {
			p, _, _ := strings.Cut(in.path, "?")
			matches, _ := path.Match(pattern, p)
			return p == route || matches && doc.Paths[p] == nil
		}) {
			t.Errorf("route %s has no worst input", route)
		}
	}
}

func (in *worstInput) check(t *testing.T, s *strandline) {
	before, err := s.CPU()
	if err != nil {
		t.Fatal(err)
	}
	ctx, cancel := context.WithTimeout(t.Context(), 2*patience)
	defer cancel()
	send := in.sendHTTP
	if in.status == http.StatusSwitchingProtocols {
		send = in.sendWebSocket
	}
	status, text, err := send(ctx, s)
	if err != nil {
		t.Fatal(err)
	}
	if status != in.status {
		t.Errorf("got status %d, want %d: %.300s", status, in.status, text)
	}
	after, err := s.CPU()
	if err != nil || after-before > worstCPU {
		t.Errorf("the request used %s of CPU time, want at most %s; %v", after-before, worstCPU, err)
	}
	peak, err := peers.PeakRSS(s.cmd.Process.Pid)
	if err != nil || peak > worstRSS {
		t.Errorf("peak memory is %d MB, want at most %d MB; %v", peak/1e6, int64(worstRSS/1e6), err)
	}
	t.Logf("%d bytes, CPU %s, peak memory %d MB: %d %.120q", len(in.path)+len(in.body), (after - before).Round(time.Millisecond), peak/1e6, status, text)
	writeCurrent(t, s, "ordinary", 1)
	if after-before > 100*time.Millisecond {
		// Collect this request's garbage, so that the next peak does not depend on the timing of the GC.
		s.heap(t)
	}
}

// sendHTTP returns the status and the start of the response. It reads the whole response, except
// for an event stream, which does not end.
func (in *worstInput) sendHTTP(ctx context.Context, s *strandline) (int, []byte, error) {
	req, err := http.NewRequestWithContext(ctx, in.method, s.base+in.path, bytes.NewReader(in.body))
	if err != nil {
		return 0, nil, err
	}
	for name, value := range in.header {
		req.Header.Set(name, value)
	}
	res, err := http.DefaultClient.Do(req)
	if err != nil {
		return 0, nil, err
	}
	defer res.Body.Close()
	if strings.HasPrefix(res.Header.Get("Content-Type"), "text/event-stream") {
		return res.StatusCode, nil, nil
	}
	text, err := io.ReadAll(io.LimitReader(res.Body, 4096))
	if err == nil {
		_, err = io.Copy(io.Discard, res.Body)
	}
	return res.StatusCode, text, err
}

// sendWebSocket sends the body as a message and returns the first frame that responds to it.
func (in *worstInput) sendWebSocket(ctx context.Context, s *strandline) (int, []byte, error) {
	conn, res, err := websocket.DefaultDialer.DialContext(ctx, "ws://"+s.addr()+in.path, nil)
	if err != nil {
		return 0, nil, err
	}
	defer conn.Close()
	defer context.AfterFunc(ctx, func() { _ = conn.Close() })()
	if err := conn.WriteMessage(websocket.TextMessage, in.body); err != nil {
		return 0, nil, err
	}
	for {
		_, frame, err := conn.ReadMessage()
		if err != nil || !bytes.Contains(frame, []byte(`"hello"`)) {
			return res.StatusCode, frame, err
		}
	}
}
