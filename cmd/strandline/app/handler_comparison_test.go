package app

import (
	"bufio"
	"bytes"
	"crypto/sha256"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"net/url"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/fasthttp/websocket"
	"github.com/golang/snappy"
	"github.com/prometheus/prometheus/prompb"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/strandline-db/strandline/server/config"
)

// entrance is one way to reach a server: its listener, or a host program that serves its handler.
type entrance struct {
	name   string
	url    string
	client *http.Client
	proto  string
}

// comparedRequest is sent through each entrance.
type comparedRequest struct {
	method, target string
	header         []string // names and values
	body           []byte
	chunked        bool
}

// comparedResponse has the parts of a response that must not depend on the entrance.
type comparedResponse struct {
	status int
	header http.Header
	length int
	start  string
	sum    [sha256.Size]byte
}

// startEntrances starts a server, and returns its listener and its handler on HTTP/1.1 and HTTP/2.
func startEntrances(t *testing.T) (listener entrance, hosts []entrance) {
	ln, err := net.Listen("tcp", "127.0.0.1:0")
	require.NoError(t, err)
	flags := map[string]string{"data": t.TempDir(), "shards": "2", "self-scrape-interval": "0s", "self-alerts": "false"}
	file := fmt.Appendf(nil, `tokens: [{name: test, sha256: "%x", role: admin}]`, sha256.Sum256([]byte(fixtureToken)))
	s := startEmbedded(t, Config{Log: io.Discard, Listener: ln, Settings: func() (*config.Config, error) { return config.Load(file, flags) }})

	newEntrance := func(name, url, proto string, transport *http.Transport) entrance {
		transport.DisableCompression = true
		t.Cleanup(transport.CloseIdleConnections)
		keepRedirect := func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse }
		return entrance{name: name, url: url, proto: proto, client: &http.Client{Transport: transport, CheckRedirect: keepRedirect}}
	}
	for _, proto := range []string{"HTTP/1.1", "HTTP/2.0"} {
		host := httptest.NewUnstartedServer(s.Handler("/ui"))
		host.EnableHTTP2 = proto == "HTTP/2.0"
		if host.EnableHTTP2 {
			host.StartTLS()
		} else {
			host.Start()
		}
		t.Cleanup(host.Close)
		hosts = append(hosts, newEntrance("the handler on "+proto, host.URL+"/ui", proto, host.Client().Transport.(*http.Transport)))
	}
	return newEntrance("the listener", "http://"+ln.Addr().String(), "HTTP/1.1", &http.Transport{}), hosts
}

// open sends a request as an administrator. The caller must close the response body.
func (e entrance) open(t require.TestingT, r comparedRequest) *http.Response {
	var body io.Reader = bytes.NewReader(r.body)
	if r.chunked {
		body = io.MultiReader(body) // hides the length
	}
	req, err := http.NewRequest(r.method, e.url+r.target, body)
	require.NoError(t, err)

	req.Header.Set("Authorization", "Bearer "+fixtureToken)
	req.Header.Set("X-Request-Id", "compared")
	for i := 0; i < len(r.header); i += 2 {
		req.Header.Set(r.header[i], r.header[i+1])
	}

	res, err := e.client.Do(req)
	require.NoError(t, err, e.name)
	require.Equal(t, e.proto, res.Proto)
	return res
}

// send reads the whole response to a request.
func (e entrance) send(t require.TestingT, r comparedRequest) comparedResponse {
	res := e.open(t, r)
	defer res.Body.Close()
	body, err := io.ReadAll(res.Body)
	require.NoError(t, err, e.name)

	for _, name := range []string{"Date", "Connection", "Upgrade", "Content-Length"} { // These belong to one connection.
		res.Header.Del(name)
	}
	if res.Header.Get("X-Strandline-Applied") != "" { // Each write has other log indexes.
		res.Header.Set("X-Strandline-Applied", "present")
	}
	if location := res.Header.Get("Location"); location != "" {
		res.Header.Set("Location", strings.TrimPrefix(location, "/ui"))
	}
	return comparedResponse{status: res.StatusCode, header: res.Header, length: len(body), start: string(body[:min(len(body), 200)]), sum: sha256.Sum256(body)}
}

// TestHandlerMatchesListenerOnEveryRoute sends each method of each route, without parameters.
//
//tier:long
func TestHandlerMatchesListenerOnEveryRoute(t *testing.T) {
	listener, hosts := startEntrances(t)
	requests := []comparedRequest{{method: "GET", target: "/"}, {method: "GET", target: "/graph"}, {method: "GET", target: "/missing"}}
	for _, route := range allRoutes(t) {
		if route.Path == "/-/quit" {
			continue
		}
		for _, method := range slices.Concat(route.Methods, []string{"HEAD", "OPTIONS"}) {
			requests = append(requests, comparedRequest{method: method, target: placeholder.ReplaceAllString(route.Path, "x")})
		}
	}

	for _, r := range requests {
		// The first request can change the state of the server, so a difference counts only if it persists.
		assert.EventuallyWithT(t, func(t *assert.CollectT) {
			for _, host := range hosts {
				before, got, after := listener.send(t, r), host.send(t, r), listener.send(t, r)
				if assert.ObjectsAreEqual(before, after) { // Other responses contain the time, a counter or a nonce.
					require.Equal(t, before, got, host.name)
				}
				require.Equal(t, before.status, got.status, host.name)
				require.Equal(t, before.header.Get("Content-Type"), got.header.Get("Content-Type"), host.name)
			}
		}, 10*time.Second, 10*time.Millisecond, "%s %s", r.method, r.target)
	}
}

// The large requests write these series, with one sample per second.
const (
	comparedSeries  = 100
	comparedSamples = 10_000
)

func comparedWrite(t *testing.T, start time.Time) []byte {
	var w prompb.WriteRequest
	for i := range comparedSeries {
		series := prompb.TimeSeries{Labels: []prompb.Label{{Name: "__name__", Value: "x"}, {Name: "i", Value: fmt.Sprint(i)}}}
		for k := range int64(comparedSamples) {
			series.Samples = append(series.Samples, prompb.Sample{Timestamp: start.UnixMilli() + k*1000, Value: float64(k*int64(i+1)) / 7})
		}
		w.Timeseries = append(w.Timeseries, series)
	}

	raw, err := w.Marshal()
	require.NoError(t, err)
	return snappy.Encode(nil, raw)
}

func comparedRead(t *testing.T, start, end time.Time) []byte {
	q := &prompb.Query{StartTimestampMs: start.UnixMilli(), EndTimestampMs: end.UnixMilli(), Matchers: []*prompb.LabelMatcher{{Name: "__name__", Value: "x"}}}
	r := prompb.ReadRequest{Queries: []*prompb.Query{q}, AcceptedResponseTypes: []prompb.ReadRequest_ResponseType{prompb.ReadRequest_STREAMED_XOR_CHUNKS}}
	raw, err := r.Marshal()
	require.NoError(t, err)
	return snappy.Encode(nil, raw)
}

//tier:long
func TestHandlerMatchesListenerOnLargeMessages(t *testing.T) {
	listener, hosts := startEntrances(t)
	start := time.Now().Add(-4 * time.Hour).Truncate(time.Hour)
	end := start.Add((comparedSamples - 1) * time.Second)
	rangeQuery := func(expr string) string {
		return fmt.Sprintf("query=%s&start=%d&end=%d&step=1", url.QueryEscape(expr), start.Unix(), end.Unix())
	}
	form := []string{"Content-Type", "application/x-www-form-urlencoded"}
	protobuf := []string{"Content-Type", "application/x-protobuf", "Content-Encoding", "snappy"}
	padding := func(n int) []byte { return bytes.Repeat([]byte("x"), n) }

	for _, c := range []struct {
		name      string
		request   comparedRequest
		status    int
		minLength int
	}{
		{"remote write", comparedRequest{method: "POST", target: "/api/v1/write", header: protobuf, body: comparedWrite(t, start)}, 204, 0},
		{"form query", comparedRequest{method: "POST", target: "/api/v1/query_range", header: form, body: []byte(rangeQuery("x"))}, 200, 25 << 20},
		{"large form", comparedRequest{method: "POST", target: "/api/v1/query_range", header: form, body: append([]byte(rangeQuery("sum(x)")+"&unused="), padding(20<<20)...)}, 200, 200_000},
		{"gzip", comparedRequest{method: "GET", target: "/api/v1/query_range?" + rangeQuery(`x{i=~"1.?"}`), header: []string{"Accept-Encoding", "gzip"}}, 200, 200_000},
		{"export", comparedRequest{method: "POST", target: "/api/v1/export", header: form, body: []byte("match[]=x")}, 200, 20 << 20},
		{"remote read", comparedRequest{method: "POST", target: "/api/v1/read", header: protobuf, body: comparedRead(t, start, end)}, 200, 1 << 20},
		{"100 Continue", comparedRequest{method: "POST", target: "/api/v1/query_range", header: append(form, "Expect", "100-continue"), body: []byte(rangeQuery("sum(x)"))}, 200, 200_000},
		{"long URL", comparedRequest{method: "GET", target: "/api/v1/query_range?unused=" + string(padding(900_000)) + "&" + rangeQuery("sum(x)")}, 200, 200_000},
		{"large cookie", comparedRequest{method: "POST", target: "/api/v1/query_range", header: append(form, "Cookie", "host="+string(padding(900_000))), body: []byte(rangeQuery("sum(x)"))}, 200, 200_000},

		// The server responds to these before it has read the body.
		{"body too large", comparedRequest{method: "POST", target: "/api/v1/write", header: protobuf, body: padding(40 << 20)}, 413, 1},
		{"unauthorized", comparedRequest{method: "POST", target: "/api/v1/write", header: []string{"Authorization", "Bearer wrong"}, body: padding(30 << 20)}, 401, 1},
		{"ignored body", comparedRequest{method: "GET", target: "/licences.txt", body: padding(30 << 20)}, 200, 1000},
	} {
		t.Run(c.name, func(t *testing.T) {
			want := listener.send(t, c.request)
			require.Equal(t, c.status, want.status, want.start)
			require.GreaterOrEqual(t, want.length, c.minLength)

			for _, e := range append([]entrance{listener}, hosts...) {
				for _, chunked := range []bool{false, true} {
					r := c.request
					r.chunked = chunked
					isNew := chunked && r.body != nil || !chunked && e != listener
					if isNew {
						require.Equal(t, want, e.send(t, r), "%s, chunked: %t", e.name, chunked)
					}
				}
			}
		})
	}
}

// TestStreamsWithLargeCookies opens live queries through each entrance.
//
//tier:long
func TestStreamsWithLargeCookies(t *testing.T) {
	listener, hosts := startEntrances(t)
	cookie := "host=" + strings.Repeat("x", 100_000)

	for _, e := range append(hosts, listener) {
		res := e.open(t, comparedRequest{method: "GET", target: "/api/v1/live/sse?query=vector(6*7)&step=100ms", header: []string{"Cookie", cookie}})
		for events := bufio.NewScanner(res.Body); !strings.Contains(events.Text(), `"42"`); {
			require.True(t, events.Scan(), "%s: %v", e.name, events.Err())
		}
		require.NoError(t, res.Body.Close())

		if e.proto != "HTTP/1.1" { // Browsers open a WebSocket on a separate HTTP/1.1 connection.
			continue
		}
		header := http.Header{"Authorization": {"Bearer " + fixtureToken}, "Cookie": {cookie}}
		socket, _, err := websocket.DefaultDialer.Dial("ws"+strings.TrimPrefix(e.url, "http")+"/api/v1/live", header)
		require.NoError(t, err, e.name)
		require.NoError(t, socket.WriteJSON(map[string]string{"op": "subscribe", "id": "a", "query": "vector(6*7)", "step": "100ms"}))
		for message := []byte{}; !bytes.Contains(message, []byte(`"42"`)); {
			_, message, err = socket.ReadMessage()
			require.NoError(t, err, e.name)
		}
		require.NoError(t, socket.Close())
	}
}
