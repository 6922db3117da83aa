package e2e

import (
	"encoding/json"
	"fmt"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/prometheus/prometheus/prompb"
	"github.com/stretchr/testify/require"
)

// ordersQuery changes at every step, and with every late sample.
const ordersQuery = "sum_over_time(orders[5m])"

// ordersDashboard has a second query, which puts exact timestamps in the panel's table.
const ordersDashboard = `title: Orders
range: 3m
interval: 1s
rows:
- panels:
  - {title: Orders, type: graph, width: 24, queries: [{expr: '` + ordersQuery + `'}, {expr: 'time()'}]}
`

// limitedProxy is a reverse proxy that blocks WebSockets until it is repaired.
type limitedProxy struct {
	base           string
	down, repaired atomic.Bool
}

// newLimitedProxy starts a proxy in front of prefixProxy. limit returns the handler that blocks WebSockets.
func newLimitedProxy(t *testing.T, target string, limit func(http.Handler) http.Handler) *limitedProxy {
	to, err := url.Parse(strings.TrimSuffix(target, pagePrefix))
	require.NoError(t, err)
	forward := httputil.NewSingleHostReverseProxy(to)
	forward.ErrorHandler = func(w http.ResponseWriter, _ *http.Request, _ error) { w.WriteHeader(http.StatusBadGateway) }
	limited := limit(forward)

	p := &limitedProxy{}
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		switch {
		case p.down.Load():
			w.WriteHeader(http.StatusBadGateway)
		case p.repaired.Load():
			forward.ServeHTTP(w, r)
		default:
			limited.ServeHTTP(w, r)
		}
	}))
	t.Cleanup(server.Close)
	p.base = server.URL + pagePrefix
	return p
}

func dropUpgrade(next http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		r.Header.Del("Upgrade")
		next.ServeHTTP(w, r)
	})
}

// bufferResponses holds back each response until it is complete. Its writer can neither flush nor hijack.
func bufferResponses(next http.Handler) http.Handler {
	return http.TimeoutHandler(next, patience, "")
}

// writeOrders writes one sample with a distinct value for each age in seconds.
func writeOrders(t *testing.T, base string, ages ...int) {
	t.Helper()
	series := prompb.TimeSeries{Labels: []prompb.Label{{Name: "__name__", Value: "orders"}}}
	for _, age := range ages {
		series.Samples = append(series.Samples, prompb.Sample{Timestamp: time.Now().UnixMilli() - 1000*int64(age), Value: float64(age)})
	}

	status, text := sendV1(t, base, &prompb.WriteRequest{Timeseries: []prompb.TimeSeries{series}})
	require.Equal(t, http.StatusNoContent, status, text)
}

// compareOrders returns an error unless the table of ordersDashboard reaches a time, and equals a range query.
func compareOrders(t *testing.T, p *tab, base string, since int64) error {
	const steps = 180
	var got [][2]json.Number // timestamps and values
	text := p.read(`JSON.stringify([...document.querySelectorAll('.values tbody tr')]
		.map(row => [2, 1].map(i => Number(row.cells[i]?.dataset.exact ?? -1))).reverse())`)
	require.NoError(t, json.Unmarshal([]byte(text), &got))

	// The newest rows can be incomplete, because the two queries advance separately.
	for len(got) > 0 && slices.Contains(got[len(got)-1][:], "-1") {
		got = got[:len(got)-1]
	}
	if len(got) < steps-10 {
		return unexpectedResult{p, text}
	}
	end, err := got[len(got)-1][0].Int64()
	require.NoError(t, err)
	if end < since {
		return fmt.Errorf("the newest step is %d, want at least %d", end, since)
	}

	var want []struct{ Values [][2]json.Number }
	start := end - int64(len(got)-1)
	params := url.Values{"query": {ordersQuery}, "start": {strconv.FormatInt(start, 10)}, "end": {strconv.FormatInt(end, 10)}, "step": {"1"}}
	require.NoError(t, query(t.Context(), base, "query_range", params, &want))
	require.Len(t, want, 1)
	if !slices.Equal(got, want[0].Values) {
		return fmt.Errorf("the page has\n%v\nand the range query\n%v", got, want[0].Values)
	}
	return nil
}

// TestDashboardWithoutWebSockets checks that a dashboard equals a range query behind proxies that block WebSockets,
// through a restart and backlogs, and that it returns to the WebSocket.
//
//tier:browser
func TestDashboardWithoutWebSockets(t *testing.T) {
	t.Parallel()
	dashboards := t.TempDir()
	write(t, filepath.Join(dashboards, "orders.yaml"), ordersDashboard)
	rules := filepath.Join(t.TempDir(), "rules.yml")
	write(t, rules, "groups:\n- {name: g, interval: 1s, rules: [{alert: Always, expr: vector(1)}]}\n")

	addr, dir := freeAddr(t), t.TempDir()
	args := withAdmin(t, "--dashboards", dashboards, "--rule-files", rules)
	base := prefixProxy(t, addr)
	proxies := []*limitedProxy{newLimitedProxy(t, base, dropUpgrade), newLimitedProxy(t, base, bufferResponses)}
	tabs := []*tab{newTab(t), newTab(t)}
	s := serveAt(t, addr, dir, args...)

	awaitEqual := func(what, status string, since int64) {
		t.Helper()
		for _, p := range tabs {
			p.await(what+": the status "+status, state+` === `+quote(status))
			await(t, what, func() error { return compareOrders(t, p, base, since) })
			p.await(what+": an alert badge, and no warning", `document.querySelector('nav .count').innerText === '1' &&
				!document.querySelector('.old, .error, .warning')`)
		}
	}

	writeOrders(t, base, 400, 350, 250, 200, 30)
	for i, p := range tabs {
		p.open(proxies[i].base + "/dashboards?id=orders")
		p.click(`[aria-label="Menu for Orders"]`, "")
		p.click(".panel a", "Show as table")
	}
	awaitEqual("the history", "polling", 0)

	// The proxies stay down until the backlog has arrived, which changes steps that polls no longer cover.
	for _, proxy := range proxies {
		proxy.down.Store(true)
	}
	s.kill(t)
	serveAt(t, addr, dir, args...)
	writeOrders(t, base, 150, 120, 90)
	for i, p := range tabs {
		p.await("the outage", state+`.startsWith('reconnecting')`)
		proxies[i].down.Store(false)
	}
	awaitEqual("a backlog during a restart", "polling", 0)

	writeOrders(t, base, 20, 10)
	awaitEqual("new steps and late samples", "polling", time.Now().Unix())

	writeOrders(t, base, 140, 15)
	for i, p := range tabs {
		proxies[i].repaired.Store(true)
		p.read(`dispatchEvent(new Event('online'))`) // ends the backoff
	}
	awaitEqual("a backlog before the return to the WebSocket", "live", time.Now().Unix())
	for _, p := range tabs {
		require.Empty(t, p.read(`faults.join()`))
	}
}
