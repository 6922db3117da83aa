package server

import (
	"context"
	"crypto/rand"
	"crypto/sha256"
	"encoding/hex"
	"io"
	"net"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/prometheus/client_golang/prometheus/testutil"
	"github.com/stretchr/testify/require"
	"github.com/valyala/fasthttp"

	"github.com/strandline-db/strandline/server/api"
	"github.com/strandline-db/strandline/server/auth"
	"github.com/strandline-db/strandline/server/internal/admission"
	"github.com/strandline-db/strandline/server/quota"
	"github.com/strandline-db/strandline/shard/model/budget"
)

// call serves a request without a connection.
func (s *Server) call(method, uri, body string) *fasthttp.Response {
	rc := &fasthttp.RequestCtx{}
	rc.Request.Header.SetMethod(method)
	rc.Request.SetRequestURI(uri)
	rc.Request.SetBodyString(body)
	s.handle(rc)
	return &rc.Response
}

func serverWithBudget(t *testing.T, o *Options, h fasthttp.RequestHandler) *Server {
	t.Helper()
	s, err := newWithStubs(o)
	require.NoError(t, err)
	s.mountStubs(respondOK, h)
	return s
}

func TestRoutesUseTheBudget(t *testing.T) {
	b, charged := budget.New(budget.Options{Slots: 1, Queued: -1}), false
	s := serverWithBudget(t, &Options{Budget: b}, func(rc *fasthttp.RequestCtx) { charged = budget.Of(api.Context(t.Context(), rc)) != nil })
	var unqueued []string
	for _, r := range s.Routes() {
		if len(r.Methods) == 0 || r.Path == "/debug/pprof/" {
			continue
		}
		path := regexp.MustCompile(`\{\w+\}`).ReplaceAllString(r.Path, "x")
		charged = false
		s.call(r.Methods[0], path, "")
		_, isOwn := s.ownHandlers[s.table.Declared(&r)]
		if !isOwn {
			require.Equal(t, r.Role == auth.Read || r.Role == auth.Editor || r.Role == auth.Admin, charged, path)
		}
		require.Empty(t, b.Status().Reads, path)

		_, other, err := b.Admit(t.Context(), budget.Request{})
		require.NoError(t, err)
		rejected := strings.Contains(string(s.call(r.Methods[0], path, "").Body()), "concurrent queries")
		other.Close()
		if r.Role == auth.Write || r.Role == api.Public {
			require.False(t, rejected, path)
		} else if r.Role == auth.Read && !rejected {
			unqueued = append(unqueued, strings.TrimPrefix(path, api.Prefix))
		}
	}
	require.ElementsMatch(t, strings.Fields(`query query_range metrics/realtime metrics/historical slo live live/sse metrics/stream
		status/buildinfo status/runtimeinfo status/active_queries status/reads notifications /metrics
		/version status/walreplay features notifications/live status/flags rules alerts alertmanagers alert_delivery silences alerts/subscribe
		/config/v1/rules /config/v1/rules/x rule_groups rule_group_versions slo/x slo_preview backfills backfills/x
		alerts/subscribe/x health/circuits dashboards dashboards/x status/config status/self_metrics
		status/tsdb/blocks status/top_queries openapi.yaml targets targets/metadata scrape_pools scrape_pools/config`), unqueued)
}

func TestListingsHaveTheirOwnQueue(t *testing.T) {
	s := serverWithBudget(t, &Options{QueueTimeout: 50 * time.Millisecond}, func(*fasthttp.RequestCtx) {})
	for range cap(s.listings) {
		s.listings <- struct{}{}
	}
	require.Equal(t, 503, s.call("GET", "/api/v1/targets", "").StatusCode())
	require.Equal(t, 200, s.call("GET", "/api/v1/status/reads", "").StatusCode())
}

func TestQueueTimeout(t *testing.T) {
	b := budget.New(budget.Options{Slots: 1})
	s := serverWithBudget(t, &Options{Budget: b, QueueTimeout: time.Millisecond}, func(*fasthttp.RequestCtx) {})
	_, _, err := b.Admit(t.Context(), budget.Request{})
	require.NoError(t, err)
	res := s.call("GET", "/api/v1/series", "")
	require.Equal(t, 503, res.StatusCode())
	require.Contains(t, string(res.Body()), "timed out in the queue")
	require.Equal(t, "1", string(res.Header.Peek("Retry-After")))
	require.Equal(t, budget.Failures{QueueTimeout: 1}, b.Status().Failures)
}

func awaitReads(t *testing.T, b *budget.Budget, n int, state budget.State) (reads []budget.ReadStatus) {
	t.Helper()
	require.Eventually(t, func() bool {
		reads = b.Status().Reads
		return len(reads) == n && (n == 0 || reads[n-1].State == state)
	}, time.Minute, time.Millisecond)
	return reads
}

func TestQueuedRequestEndsWithItsConnection(t *testing.T) {
	b := budget.New(budget.Options{Slots: 1})
	addr := listening(t, guarded(t, &Options{Budget: b, QueueTimeout: time.Hour}))
	_, _, err := b.Admit(t.Context(), budget.Request{})
	require.NoError(t, err)
	c := dial(t, addr)
	_, err = io.WriteString(c, "GET /api/v1/series?match[]=a&match[]=b&p=secret HTTP/1.1\r\nHost: x\r\nAuthorization: Bearer read\r\n\r\n")
	require.NoError(t, err)
	require.Equal(t, budget.Request{Client: "read", What: "/api/v1/series a or b"}, awaitReads(t, b, 2, budget.Queued)[1].Request)
	require.NoError(t, c.Close())
	awaitReads(t, b, 1, budget.Running)
}

// repetitions is a short selector that compiles to almost 1 MiB.
var repetitions = `{a=~"` + strings.Repeat("[a-z]{1000}", 14) + `"}`

func TestStreamKeepsItsSelectorsCharged(t *testing.T) {
	b := budget.New(budget.Options{Bytes: 16 << 20})
	s := serverWithBudget(t, &Options{Budget: b}, func(rc *fasthttp.RequestCtx) { rc.SetBodyStream(strings.NewReader("a"), -1) })
	res := s.call("GET", "/api/v1/export?match[]="+strings.Repeat(repetitions, 8), "")
	require.Equal(t, 422, res.StatusCode())
	require.Contains(t, string(res.Body()), "shorten the regular expressions")
	require.Empty(t, b.Status().Reads)

	conn := dial(t, listening(t, serverWithBudget(t, &Options{Budget: b}, func(rc *fasthttp.RequestCtx) {
		rc.SetBodyStream(rand.Reader, -1)
	})))
	_, err := io.WriteString(conn, "GET /api/v1/export?match[]="+repetitions+" HTTP/1.1\r\nHost: x\r\n\r\n")
	require.NoError(t, err)
	require.InDelta(t, 1<<20, awaitReads(t, b, 1, budget.Sending)[0].Bytes, 256<<10)
	require.NoError(t, conn.Close())
}

func TestParsingIsCharged(t *testing.T) {
	b, used := budget.New(budget.Options{Bytes: 128 << 20, Wait: time.Millisecond}), int64(0)
	s := serverWithBudget(t, &Options{Budget: b, QueueTimeout: 100 * time.Millisecond}, func(*fasthttp.RequestCtx) { used = b.Status().Bytes })
	large := strings.Repeat("a", 1<<20)
	for _, c := range []struct {
		uri, body string
		want      int64
	}{
		{"/api/v1/query?query=up", "", 0},
		{"/api/v1/query", large[:16<<10], 8 << 20},
		{"/api/v1/query?other=" + large, "", 60 << 20},  // half of what one read can use, with a loan
		{"/api/v1/query?query=" + large, "", 2 << 20},   // the engine charges for the rest
		{"/api/v1/read", "\x80\x80\x40", 7<<20 + 1<<19}, // declares 1 MiB
		{"/api/v1/series?match[]=" + repetitions, "", 3 << 20},
		{"/api/v1/import", large, 0},
	} {
		require.Equal(t, 200, s.call("POST", c.uri, c.body).StatusCode())
		require.InDelta(t, c.want, used, 1<<20, "%.30s", c.uri)
		require.Zero(t, b.Status().Bytes)
	}
	_, other := b.Hold(t.Context(), budget.Request{Client: "0.0.0.0"})
	require.NoError(t, other.Reserve(90<<20))
	require.Equal(t, 503, s.call("POST", "/api/v1/query", large).StatusCode())
	require.Equal(t, 200, s.call("POST", "/api/v1/status/reads", large[:16<<10]).StatusCode(), "status routes have their own share")
}

//tier:long
func TestReadLastsUntilItsResponseIsSent(t *testing.T) {
	sum := sha256.Sum256([]byte("r"))
	a, err := auth.New(&auth.Options{Tokens: []auth.Token{{Name: "team", Hash: hex.EncodeToString(sum[:]), Role: auth.Read, Limits: quota.Limits{Reads: 2}}}})
	require.NoError(t, err)
	b, body := budget.New(budget.Options{Bytes: 256 << 20, Slots: 1}), make([]byte, 64<<20) // more than a socket buffers
	addr := listening(t, serverWithBudget(t, &Options{Budget: b, Auth: a}, func(rc *fasthttp.RequestCtx) { rc.Response.SetBodyRaw(body) }))
	const request = "GET /api/v1/series HTTP/1.1\r\nHost: x\r\nAuthorization: Bearer r\r\n\r\n"
	var conns []net.Conn
	var reads []budget.ReadStatus
	for i := range 2 {
		conns = append(conns, dial(t, addr))
		_, err := io.WriteString(conns[i], request)
		require.NoError(t, err)
		reads = awaitReads(t, b, i+1, budget.Sending)
		require.InDelta(t, len(body), reads[i].Bytes, 2<<20)
	}
	require.Equal(t, 429, exchange(t, addr, request))
	require.NoError(t, testutil.CollectAndCompare(newReadMetrics(b), strings.NewReader(`
# HELP strandline_read_client_memory_bytes Memory charged to the reads of each of the 10 users, tokens or addresses that use most, in bytes. The series without a client is the sum of the others.
# TYPE strandline_read_client_memory_bytes gauge
strandline_read_client_memory_bytes{client=""} 0
strandline_read_client_memory_bytes{client="team"} 136314880
`), "strandline_read_client_memory_bytes"))

	require.True(t, b.Cancel(reads[0].ID, io.ErrClosedPipe))
	awaitReads(t, b, 1, budget.Sending)
	_, _, err = answerOn(conns[0])
	require.Error(t, err, "the response of a canceled read is incomplete")
	_, text, err := answerOn(conns[1])
	require.NoError(t, err)
	require.Equal(t, len(body), len(text))
	awaitReads(t, b, 0, "")
	require.Equal(t, 200, exchange(t, addr, request))
}

func TestResponseThatNeverFits(t *testing.T) {
	b := budget.New(budget.Options{Bytes: 1 << 20})
	res := serverWithBudget(t, &Options{Budget: b}, func(rc *fasthttp.RequestCtx) {
		rc.Response.Header.SetContentEncoding("gzip")
		rc.SetBody(make([]byte, 1<<20))
	}).call("GET", "/api/v1/rules", "")
	require.Equal(t, 422, res.StatusCode())
	require.Empty(t, res.Header.ContentEncoding())
	require.Contains(t, string(res.Body()), "bytes of memory")
	require.Empty(t, b.Status().Reads)
}

func TestReadRestartsWithoutMemory(t *testing.T) {
	for _, c := range []struct {
		name, uri        string
		timeout          time.Duration
		attempts, status int
	}{
		{"queued", "/api/v1/series", 0, 3, 200},
		{"queued by its handler", "/api/v1/query", 0, 3, 200},
		{"listing", "/api/v1/alerts", 0, 3, 200},
		{"timeout parameter", "/api/v1/query", time.Nanosecond, 1, 503},
		{"admin", "/api/v1/admin/tsdb/delete_series", 0, 1, 503},
	} {
		b := budget.New(budget.Options{Bytes: 128 << 20, Wait: time.Millisecond})
		_, rule := b.Hold(t.Context(), budget.Request{Class: budget.Rule})
		require.NoError(t, rule.Reserve(90<<20))
		var ids []uint64
		res := serverWithBudget(t, &Options{Budget: b}, func(rc *fasthttp.RequestCtx) {
			read := budget.Of(api.Context(t.Context(), rc))
			if ids = append(ids, read.ID()); len(ids) == 3 {
				rule.Close()
			}
			admission.Of(rc).SetTimeout(c.timeout)
			rc.Response.Header.Add("Warning", "once")
			if err := read.Reserve(90 << 20); err != nil {
				api.Fail(rc, err)
			}
		}).call("POST", c.uri, "")
		require.Equal(t, c.status, res.StatusCode(), c.name)
		require.Equal(t, slices.Repeat(ids[:1], c.attempts), ids, c.name)
		require.Len(t, res.Header.PeekAll("Warning"), 1, c.name)
		require.Equal(t, c.status == 200, len(res.Body())+len(res.Header.Peek("Retry-After")) == 0, c.name)
		rule.Close()
		require.Empty(t, b.Status().Reads, c.name)
	}
}

// A restart has a slot and makes its client's other reads wait, so it cannot wait for one of those.
func TestHandlerWithItsOwnReadDoesNotRestart(t *testing.T) {
	for _, path := range []string{"/api/v1/metrics/historical", "/api/v1/slo"} {
		b := budget.New(budget.Options{Bytes: 128 << 20, Wait: time.Millisecond})
		_, rule := b.Hold(t.Context(), budget.Request{Class: budget.Rule})
		require.NoError(t, rule.Reserve(90<<20))
		res := serverWithBudget(t, &Options{Budget: b}, func(rc *fasthttp.RequestCtx) {
			ctx, cancel := context.WithTimeout(t.Context(), 5*time.Second)
			defer cancel()
			_, own, err := b.Admit(ctx, budget.Request{Client: quota.Client(rc)})
			require.NoError(t, err, path)
			own.Close()
			rc.Response.SetBodyRaw(make([]byte, 40<<20))
		}).call("GET", path, "")
		require.Equal(t, 503, res.StatusCode(), path)
	}
}

func TestParsingIsLimitedWithoutBudget(t *testing.T) {
	large, statuses := strings.Repeat("a", 1<<20), []int{}
	var s *Server
	s = serverWithBudget(t, &Options{QueueTimeout: 500 * time.Millisecond}, func(rc *fasthttp.RequestCtx) {
		if len(rc.Request.Body()) > 0 { // each large request is still in progress during the next one
			require.Less(t, len(statuses), 2)
			statuses = append(statuses, s.call("POST", "/api/v1/query", "").StatusCode())
			status := s.call("POST", "/api/v1/query", large).StatusCode()
			statuses = append(statuses, status)
		}
	})
	for range 2 {
		statuses = nil
		require.Equal(t, 200, s.call("POST", "/api/v1/query", large).StatusCode())
		require.Equal(t, []int{200, 200, 503, 200}, statuses)
	}
}

// Queries keep the memory for parsing while they wait for a slot, so the opposite order would deadlock.
func TestRequestWaitsForParsingBeforeItsSlot(t *testing.T) {
	b := budget.New(budget.Options{Slots: 1, Queued: -1})
	s := serverWithBudget(t, &Options{Budget: b, QueueTimeout: 50 * time.Millisecond}, func(*fasthttp.RequestCtx) {})
	_, _, err := b.Admit(t.Context(), budget.Request{})
	require.NoError(t, err)
	uri := "/api/v1/series?match[]=" + strings.Repeat("a", 2*freeInput)
	require.Contains(t, string(s.call("GET", uri, "").Body()), "concurrent queries")

	require.True(t, s.parsing.TryAcquire(parseMemory), "the rejected request has released its memory")
	require.Contains(t, string(s.call("GET", uri, "").Body()), "timed out in the queue")
}
