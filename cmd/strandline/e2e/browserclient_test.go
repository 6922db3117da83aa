package e2e

import (
	"crypto/sha256"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"net/url"
	"os"
	"path/filepath"
	"reflect"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/prometheus/prometheus/prompb"
	"github.com/stretchr/testify/require"
)

// clientQuery is the query of the manual's page.
const clientQuery = "sum by (route) (rate(http_requests_total[1m]))"

// clientSnapshot has the fields of a snapshot that the manual's page uses.
type clientSnapshot struct {
	Status string
	Times  []float64
	Series []struct {
		Labels map[string]string
		Values []*float64
	}
}

// serveClientPage serves the plain page of the manual at a new origin, with the token in the URL path. The page also
// stores its snapshots in global variables.
func serveClientPage(t *testing.T, server string) string {
	t.Helper()
	text, err := os.ReadFile("../manual/browser-client.md")
	require.NoError(t, err)
	_, page, _ := strings.Cut(string(text), "```html\n")
	page, _, _ = strings.Cut(page, "```")
	const listener = "series }) => {"
	require.Contains(t, page, listener)
	require.Contains(t, page, clientQuery)
	page = strings.Replace(page, listener, listener+"window.snapshot = {status, times, series}; (window.statuses ??= new Set()).add(status);", 1)
	page = strings.ReplaceAll(page, "https://strandline.example", server)
	host := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		w.Header().Set("Content-Type", "text/html")
		_, _ = io.WriteString(w, strings.Replace(page, "TOKEN", secret(r.URL.Path[1:]), 1)) // the browser may be gone
	}))
	t.Cleanup(host.Close)
	return host.URL
}

// writeRequestCounters writes the samples of the minutes from one age to another, for two namespaces.
func writeRequestCounters(t *testing.T, base string, now time.Time, fromAge, toAge int) {
	t.Helper()
	req := &prompb.WriteRequest{}
	for i, id := range [][2]string{{"shop", "/cart"}, {"shop", "/search"}, {"bank", "/secret"}} {
		series := prompb.TimeSeries{Labels: []prompb.Label{{Name: "__name__", Value: "http_requests_total"}, {Name: "namespace", Value: id[0]}, {Name: "route", Value: id[1]}}}
		for age := 60 * fromAge; age > 60*toAge; age -= 10 {
			elapsed := 3600 - age
			series.Samples = append(series.Samples, prompb.Sample{Timestamp: now.UnixMilli() - 1000*int64(age), Value: float64((i+1)*100*elapsed + elapsed*elapsed%997)})
		}
		req.Timeseries = append(req.Timeseries, series)
	}
	status, text := sendV1(t, base, req)
	require.Equal(t, http.StatusNoContent, status, text)
}

// compareWithRangeQuery returns an error unless a snapshot has exactly the points of a range query in the namespace shop.
func compareWithRangeQuery(t *testing.T, base string, s clientSnapshot) error {
	seconds := func(v float64) string { return strconv.FormatFloat(v, 'f', -1, 64) }
	params := url.Values{
		"query": {strings.Replace(clientQuery, "[", `{namespace="shop"}[`, 1)},
		"start": {seconds(s.Times[0])}, "end": {seconds(s.Times[len(s.Times)-1])}, "step": {"2"},
	}
	text, err := get(t.Context(), base+"/api/v1/query_range?"+params.Encode())
	require.NoError(t, err)
	var response struct {
		Data struct {
			Result []struct {
				Metric map[string]string
				Values [][2]json.Number
			}
		}
	}
	require.NoError(t, json.Unmarshal([]byte(text), &response), text)
	require.Len(t, response.Data.Result, 2, text)

	want, got := map[string]float64{}, map[string]float64{}
	for _, series := range response.Data.Result {
		for _, point := range series.Values {
			want[fmt.Sprint(series.Metric, point[0].String())], err = point[1].Float64()
			require.NoError(t, err)
		}
	}
	for _, series := range s.Series {
		for i, v := range series.Values {
			if v != nil {
				got[fmt.Sprint(series.Labels, seconds(s.Times[i]))] = *v
			}
		}
	}
	if !reflect.DeepEqual(want, got) {
		return fmt.Errorf("the page has\n%v\nand the range query\n%v", got, want)
	}
	return nil
}

// TestBrowserClient runs the manual's page on another origin with a scoped token, behind a path prefix. The page must
// equal a range query after backlogs and a restart, and must report each kind of denied access.
//
//tier:browser
func TestBrowserClient(t *testing.T) {
	t.Parallel()
	addr, dir := freeAddr(t), t.TempDir()
	base := prefixProxy(t, addr)
	allowed, other := serveClientPage(t, base), serveClientPage(t, base)
	config := "tokens:\n"
	for name, access := range map[string]string{
		"admin": "role: admin", "writer": "role: write", "expired": "role: read, expires: 2020-01-01",
		"shop": `role: read, scope: ['{namespace="shop"}']`,
	} {
		config += fmt.Sprintf("- {name: %s, sha256: %x, %s}\n", name, sha256.Sum256([]byte(secret(name))), access)
	}
	file := filepath.Join(t.TempDir(), "config.yml")
	write(t, file, config)
	args := []string{"--config", file, "--live-client-origins", allowed}
	p := newSignedOutTab(t)
	first := serveAt(t, addr, dir, args...)

	// awaitEqual waits for a step that is evaluated after the call, and for equality.
	awaitEqual := func(what string) {
		t.Helper()
		since := float64(time.Now().Unix())
		await(t, what, func() error {
			var s clientSnapshot
			text, err := p.eval(`JSON.stringify(snapshot)`)
			if err = errors.Join(err, json.Unmarshal([]byte(text), &s)); err != nil {
				return err
			}
			if s.Status != "live" || slices.Max(s.Times) <= since {
				return unexpectedResult{p, s.Status}
			}
			require.Len(t, s.Times, 451)
			return compareWithRangeQuery(t, base, s)
		})
	}

	// The history has two gaps, which are older than live-horizon.
	now := time.Now()
	writeRequestCounters(t, base, now, 17, 8)
	writeRequestCounters(t, base, now, 2, 0)
	p.open(allowed + "/shop")
	awaitEqual("the backfill")
	p.awaitText("pre", "live", `{route="/cart"}`, `{route="/search"}`)

	writeRequestCounters(t, base, now, 8, 5)
	awaitEqual("a backlog")

	// The second backlog arrives at an address that the page cannot reach.
	first.kill(t)
	p.await("the outage", `snapshot.status === 'reconnecting' && snapshot.series.length === 2`)
	hidden := serve(t, dir, args...)
	writeRequestCounters(t, prefixProxy(t, hidden.addr()), now, 5, 2)
	hidden.terminate(t)
	last := serveAt(t, addr, dir, args...)
	p.await("the reconnect", `snapshot.status !== 'reconnecting'`)
	awaitEqual("a backlog during the outage")
	require.Equal(t, "live,reconnecting", p.read(`[...statuses].filter(s => s !== 'loading').join()`))
	require.Empty(t, p.read(`faults.join()`))

	for _, c := range []struct{ url, status, message string }{
		{allowed + "/unknown", "unauthorized", "credentials are missing or invalid"},
		{allowed + "/expired", "unauthorized", "expired"},
		{allowed + "/writer", "forbidden", "the read role"},
		{other + "/shop", "origin-not-allowed", "live-client-origins"},
	} {
		p.awaitReload(func() { p.open(c.url) })
		p.awaitText("pre", c.message)
		require.Equal(t, c.status, p.read(`snapshot.status`))
	}
	for _, s := range []*strandline{first, last} {
		require.NotContains(t, string(s.wrote()), secret(""), "the server log contains a token")
	}
}
