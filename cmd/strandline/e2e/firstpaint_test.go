package e2e

import (
	"fmt"
	"net/http"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/prometheus/prometheus/prompb"
	"github.com/stretchr/testify/require"
)

// recordFirstPaint records the range queries of a page, and the time from the first one until 30 charts are painted.
const recordFirstPaint = `{
	const send = fetch
	window.rangeQueries = []
	window.fetch = (url, init) => {
		if (String(url).endsWith('/query_range') && String(init.body).includes('requests_total')) {
			window.firstQuery ??= performance.now()
			rangeQueries.push(String(init.body))
		}
		return send(url, init)
	}
	new MutationObserver((_, observer) => {
		if (document.querySelectorAll('.u-over').length < 30) return
		observer.disconnect()
		requestAnimationFrame(() => setTimeout(() => window.elapsed = performance.now() - firstQuery))
	}).observe(document, {childList: true, subtree: true})
}`

// replayRangeQueries times the requests in a JSON array, including the parsing of their responses.
const replayRangeQueries = `{
	const begun = performance.now()
	const run = async body => {
		const response = await (await fetch('/api/v1/query_range', {method: 'POST', body: new URLSearchParams(body)})).json()
		if (response.status !== 'success') throw new Error(response.error)
	}
	Promise.all(%s.map(run)).then(() => window.elapsed = performance.now() - begun)
}`

// firstPaint compares the first paint of a live dashboard of 30 charts with that of a paused one, which uses only range
// queries, and with those queries on an empty page. Each chart aggregates 5,000 series over an hour, without the query cache.
func firstPaint(t *testing.T) {
	dashboards := t.TempDir()
	text := "title: Charts\nrange: 1h\ninterval: 15s\nrows:\n- panels:\n"
	for i := range 30 {
		text += fmt.Sprintf("  - {type: graph, width: 4, height: 6, queries: [{expr: 'sum by (route) (rate(requests_total[%ds]))'}]}\n", 300+i)
	}
	write(t, filepath.Join(dashboards, "charts.yaml"), text)
	s := serve(t, t.TempDir(), "--dashboards", dashboards, "--query-cache-bytes", "0")
	writeRouteCounters(t, s.base, 5000)

	p := newSignedOutTab(t)
	p.resize(1920, 1400)
	p.call("Page.addScriptToEvaluateOnNewDocument", map[string]any{"source": recordFirstPaint})
	elapsed := func() float64 {
		p.await("the measurement", `window.elapsed > 0`)
		ms, err := strconv.ParseFloat(p.read(`elapsed`), 64)
		require.NoError(t, err)
		return ms
	}

	paint := func(params string) float64 {
		p.awaitReload(func() { p.open(s.base + "/dashboards?id=charts" + params) })
		return elapsed()
	}

	const rounds = 5
	var toPaused, toQueries []float64
	for range rounds {
		paused := paint(fmt.Sprint("&range=1h&end=", time.Now().Unix()/15*15))
		requests := p.read(`JSON.stringify(rangeQueries.slice(0, 30))`)

		p.awaitReload(func() { p.open(s.base + "/-/healthy") })
		p.read(strings.Replace(replayRangeQueries, "%s", requests, 1))
		queries := elapsed()

		live := paint("")
		fmt.Printf("30 charts: live in %.0f ms, paused in %.0f ms, only the range queries in %.0f ms\n", live, paused, queries)
		toPaused = append(toPaused, live/paused)
		toQueries = append(toQueries, live/queries)
	}

	slices.Sort(toPaused)
	slices.Sort(toQueries)
	fmt.Printf("30 live charts: %.2f times as long as paused ones, and %.2f times as long as the range queries (medians)\n", toPaused[rounds/2], toQueries[rounds/2])
}

// writeRouteCounters writes 70 minutes of counters for five routes, with a sample every 15 seconds.
func writeRouteCounters(t *testing.T, base string, count int) {
	const samples = 280
	now := time.Now()
	var all []prompb.TimeSeries
	for i := range count {
		series := prompb.TimeSeries{Labels: []prompb.Label{
			{Name: "__name__", Value: "requests_total"}, {Name: "pod", Value: strconv.Itoa(i)}, {Name: "route", Value: strconv.Itoa(i % 5)},
		}}
		for k := range samples {
			at := now.Add(time.Duration(k-samples) * 15 * time.Second)
			series.Samples = append(series.Samples, prompb.Sample{Timestamp: at.UnixMilli(), Value: float64(100*k + k*i%97)})
		}
		all = append(all, series)
	}

	for batch := range slices.Chunk(all, 500) {
		status, text := sendV1(t, base, &prompb.WriteRequest{Timeseries: batch})
		require.Equal(t, http.StatusNoContent, status, text)
	}
}
