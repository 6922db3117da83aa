package e2e

import (
	"encoding/json"
	"fmt"
	"net/http"
	"net/url"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/prometheus/prometheus/prompb"
	"github.com/stretchr/testify/require"
)

// graphPoint returns the position at a fraction of the width of the first graph.
func (p *tab) graphPoint(fraction float64) map[string]any {
	p.t.Helper()
	p.await("the graph", `document.querySelector('.u-over') !== null`)
	var at map[string]any
	text := p.read(fmt.Sprintf(`(r => JSON.stringify({ x: r.left + %g * r.width, y: r.top + r.height / 2 }))(document.querySelector('.u-over').getBoundingClientRect())`, fraction))
	require.NoError(p.t, json.Unmarshal([]byte(text), &at))
	return at
}

func (p *tab) mouse(kind string, at map[string]any, clicks int) {
	p.t.Helper()
	p.call("Input.dispatchMouseEvent", map[string]any{"type": kind, "x": at["x"], "y": at["y"], "button": "left", "clickCount": clicks})
}

// drag drags across the first graph, between two fractions of its width. The device is "mouse" or "touch".
func (p *tab) drag(device string, from, to float64) {
	p.t.Helper()
	start, middle, end := p.graphPoint(from), p.graphPoint((from+to)/2), p.graphPoint(to)
	if device == "mouse" {
		p.mouse("mouseMoved", start, 0)
		p.mouse("mousePressed", start, 1)
		p.mouse("mouseMoved", middle, 0)
		p.mouse("mouseMoved", end, 0)
		p.mouse("mouseReleased", end, 1)
		return
	}

	p.call("Input.dispatchTouchEvent", map[string]any{"type": "touchStart", "touchPoints": []any{start}})
	p.call("Input.dispatchTouchEvent", map[string]any{"type": "touchMove", "touchPoints": []any{middle}})
	p.call("Input.dispatchTouchEvent", map[string]any{"type": "touchMove", "touchPoints": []any{end}})
	p.call("Input.dispatchTouchEvent", map[string]any{"type": "touchEnd", "touchPoints": []any{}})
}

func (p *tab) doubleClickGraph() {
	p.t.Helper()
	at := p.graphPoint(0.5)
	for clicks := 1; clicks <= 2; clicks++ {
		p.mouse("mousePressed", at, clicks)
		p.mouse("mouseReleased", at, clicks)
	}
}

// seriesBetween returns a series with a sample every 15 seconds between two ages in minutes. labels are names and values.
func seriesBetween(oldest, newest int, value func(age time.Duration) float64, labels ...string) prompb.TimeSeries {
	var s prompb.TimeSeries
	for i := 0; i < len(labels); i += 2 {
		s.Labels = append(s.Labels, prompb.Label{Name: labels[i], Value: labels[i+1]})
	}
	now := time.Now()
	for age := time.Duration(oldest) * time.Minute; age >= time.Duration(newest)*time.Minute; age -= 15 * time.Second {
		s.Samples = append(s.Samples, prompb.Sample{Timestamp: now.Add(-age).UnixMilli(), Value: value(age)})
	}
	return s
}

func constantValue(v float64) func(time.Duration) float64 {
	return func(time.Duration) float64 { return v }
}

func writeRequest(t *testing.T, base string, req *prompb.WriteRequest) {
	t.Helper()
	status, text := sendV1(t, base, req)
	require.Equal(t, http.StatusNoContent, status, text)
}

func parameter(name string) string {
	return `new URLSearchParams(location.search).get(` + quote(name) + `)`
}

// TestPageExploreShowsWhatWasAsked checks the editor, the CSV file, zooming and the theme.
//
//tier:browser
func TestPageExploreShowsWhatWasAsked(t *testing.T) {
	t.Parallel()
	s := servePage(t, t.TempDir())
	spike := func(usual, during float64) func(time.Duration) float64 {
		return func(age time.Duration) float64 {
			if age < 4*time.Minute {
				return during
			}
			return usual
		}
	}
	writeRequest(t, s.base, &prompb.WriteRequest{Timeseries: []prompb.TimeSeries{
		seriesBetween(90, 0, spike(1, 9), "__name__", "symptom", "job", "a"),
		seriesBetween(90, 0, spike(1e6, 5e8), "__name__", "cause", "job", "a"),
		seriesBetween(90, 0, constantValue(5), "__name__", "cause_limit", "job", "a"),
	}})
	p := newTab(t)
	p.resize(1280, 800)

	// A complete name runs while its suggestions are open. An incomplete query dims the graph, and Share uses it.
	p.open(s.base + "/graph?g0.expr=symptom")
	p.awaitText(".legend", "symptom")
	p.editAll(".cm-content")
	p.fill("cause")
	p.await("the typed metric", parameter("g0.expr")+` === 'cause' && document.querySelector('.legend').innerText.includes('cause')`)
	p.fill("_li")
	p.awaitText(".query .facts", "Press Enter to run")
	p.await("a dimmed graph", `getComputedStyle(document.querySelector('.graph')).opacity < 1`)
	p.click(".tools button", "Share")
	p.await("the link", `document.querySelector('.share-link input').value.includes('g0.expr=cause_li&')`)

	// Leaving the view with an edit that has not run must not lead back to it.
	p.click("header nav a", "Targets")
	p.awaitText("main", "no scrape jobs")
	p.click("header nav a", "Explore")
	p.await("the editor", `document.activeElement.matches('.cm-content')`)
	p.paste("1 +") // Typed slowly, the complete query "1" would run and add a history entry.
	p.awaitText(".query .facts", "Press Enter to run")
	p.read(`history.back()`)
	p.await("the previous view", `location.pathname.endsWith('/targets') && document.querySelector('.no-targets') !== null`)

	// Two queries have the same labels, and are compared with the past.
	p.open(s.base + "/graph?before=1h&g0.expr=" + url.QueryEscape("symptom*2") + "&g1.expr=" + url.QueryEscape("symptom*3"))
	p.await("the earlier values", `[...document.querySelectorAll('.legend tbody td:last-child')].map(d => d.innerText).join() === '2,3'`)
	lines := p.downloadCSV(".tools button", "Explore.csv")
	require.Equal(t, `Time,"A: {job=""a""}","A: {job=""a""} (1 hour earlier)","B: {job=""a""}","B: {job=""a""} (1 hour earlier)"`, lines[0])
	require.True(t, strings.HasSuffix(lines[len(lines)-10], "Z,18,2,27,3"), lines[len(lines)-10])

	// The spike is ongoing, so the zoomed view is still live.
	p.open(s.base + "/graph?g0.expr=symptom&g0.range_input=20m")
	p.awaitText(".legend", "symptom")
	p.drag("mouse", 0.78, 1.01)
	p.await("the zoom", parameter("g0.range_input")+` !== '20m' && !`+parameter("g0.end_input"))
	p.click(".tools button", "What else changed?")
	p.click(".changes tbody a", "cause")
	p.await("two axes", `document.querySelectorAll('.legend tbody tr').length === 2 && document.querySelectorAll('.u-axis').length === 3`)
	if *screenshots != "" {
		p.screenshot(*screenshots + "/own-axis.png")
	}
	p.doubleClickGraph()
	p.await("the range before the zoom, with both queries", parameter("g0.range_input")+` === '20m' && `+parameter("g1.axis")+` === 'own'`)

	// A fixed range stays fixed, however often it is double-clicked.
	end := time.Now().UTC().Add(-time.Minute).Format(time.DateTime)
	p.call("Emulation.setTouchEmulationEnabled", map[string]any{"enabled": true})
	p.awaitReload(func() {
		p.open(s.base + "/graph?g0.expr=symptom&g0.range_input=20m&g0.end_input=" + url.QueryEscape(end))
	})
	p.awaitText(".legend", "symptom")
	p.drag("touch", 0.25, 0.75)
	p.await("half of the range", `/^(10m|9m59s|10m1s)$/.test(`+parameter("g0.range_input")+`)`)
	p.click(".tools button", "Events")
	p.awaitText("main", "No alerts, restarts")
	for range 2 {
		p.doubleClickGraph()
		p.await("the original range", parameter("g0.range_input")+` === '20m' && `+parameter("g0.end_input")+` === `+quote(end)+` && `+parameter("events")+` === '1'`)
	}

	const dark, light = "rgb(22, 24, 28)", "rgb(255, 255, 255)"
	for _, system := range []struct{ scheme, color string }{{"light", light}, {"dark", dark}} {
		p.call("Emulation.setEmulatedMedia", map[string]any{"features": []map[string]string{{"name": "prefers-color-scheme", "value": system.scheme}}})
		for _, want := range []string{dark, light, system.color} {
			p.click("header .theme", "")
			p.await("the background "+want, `getComputedStyle(document.body).backgroundColor === `+quote(want))
		}
	}
	require.Empty(t, p.read(`faults.join()`))
}

// TestPageMetricKinds checks the graph of each kind of metric, and metrics that have ended.
//
//tier:browser
func TestPageMetricKinds(t *testing.T) {
	t.Parallel()
	s := servePage(t, t.TempDir())
	rising := func(age time.Duration) float64 { return 1e4 - age.Seconds() }
	req := &prompb.WriteRequest{
		Timeseries: []prompb.TimeSeries{
			seriesBetween(20, 0, constantValue(8), "__name__", "worker_thread_count"),
			seriesBetween(20, 0, constantValue(8), "__name__", "declared_count"),
			seriesBetween(20, 0, rising, "__name__", "pause_count"),
			seriesBetween(20, 0, rising, "__name__", "pause_sum"),
			seriesBetween(320, 300, constantValue(3), "__name__", "nightly_rows", "table", "orders"),
		},
		Metadata: []prompb.MetricMetadata{
			{Type: prompb.MetricMetadata_GAUGE, MetricFamilyName: "declared_count"},
			{Type: prompb.MetricMetadata_HISTOGRAM, MetricFamilyName: "declared_seconds"},
			{Type: prompb.MetricMetadata_SUMMARY, MetricFamilyName: "pause", Help: "Stalls of the collector."},
		},
	}
	for _, name := range []string{"declared_seconds", "undeclared_seconds"} {
		native := seriesBetween(20, 0, rising, "__name__", name)
		for _, sample := range native.Samples {
			native.Histograms = append(native.Histograms, prompb.Histogram{
				Timestamp: sample.Timestamp, Sum: sample.Value, Count: &prompb.Histogram_CountInt{CountInt: uint64(sample.Value)},
				PositiveSpans: []prompb.BucketSpan{{Length: 1}}, PositiveDeltas: []int64{int64(sample.Value)},
			})
		}
		native.Samples = nil
		req.Timeseries = append(req.Timeseries, native)
	}
	for i := range 30 {
		req.Timeseries = append(req.Timeseries, seriesBetween(9, 6, constantValue(1), "__name__", "burst", "job", "batch", "id", fmt.Sprint(i)))
	}
	for i := range 60 {
		req.Timeseries = append(req.Timeseries, seriesBetween(70, 0, constantValue(1), "__name__", "steady", "id", fmt.Sprint(i)))
	}
	writeRequest(t, s.base, req)

	p := newTab(t)
	p.resize(1280, 800)
	for name, query := range map[string]string{
		"worker_thread_count": "avg(worker_thread_count)",
		"declared_count":      "avg(declared_count)",
		"pause_count":         "sum(rate(pause_count[5m]))",
		"declared_seconds":    "histogram_quantile(0.99, sum(rate(declared_seconds[5m])))",
		"undeclared_seconds":  "histogram_quantile(0.99, sum(rate(undeclared_seconds[5m])))",
	} {
		p.open(s.base + "/browse?metric=" + name)
		p.await(query, `document.querySelector('.metric code').innerText === `+quote(query)+` && document.querySelector('.graph').ariaLabel.startsWith('Graph of 1 series')`)
	}

	p.open(s.base + "/browse?q=declared_seconds")
	p.await("the sparklines of native histograms", `document.querySelectorAll('.metrics .spark path[d^=M]').length === 2`)
	p.click("input.search", "")
	p.retype("stalls collector")
	p.await("a series of the family", parameter("metric")+` === 'pause_count'`)
	p.click("input.search", "")
	p.retype("nightly")
	p.awaitText(".metric", "nightly_rows", "The last sample is from about", "0 active series", "orders")
	p.await("its last hour", `document.querySelector('.graph').ariaLabel.startsWith('Graph of 1 series')`)

	const first = `document.querySelector('.growth tbody tr').innerText`
	p.open(s.base + "/browse?show=size&range=1h")
	p.await("the explosion that has ended", first+`.startsWith('burst\t0\tno change\t30')`)
	p.awaitText(".growth", "steady\t60\tno change\t0")
	if *screenshots != "" {
		p.screenshot(*screenshots + "/ended-explosion.png")
	}
	p.click(".growth a", "burst")
	p.await("its label", first+`.startsWith('id\t0\tno change\t30')`)
	p.click(".growth a", "job")
	p.await("its source", first+`.startsWith('batch\t0\tno change\t30')`)
	require.Empty(t, p.read(`faults.join() + `+refusedRequests))
}

// TestPageSearchAndDismiss presses Enter before the results of a search arrive, and double-clicks the dismissal of a sender.
//
//tier:browser
func TestPageSearchAndDismiss(t *testing.T) {
	t.Parallel()
	var delaying atomic.Bool
	var dismissals atomic.Int32
	release := make(chan struct{})
	base := proxyWith(t, serve(t, t.TempDir(), withAdmin(t)...), func(server http.Handler) *http.ServeMux {
		mux := http.NewServeMux()
		delay := func(w http.ResponseWriter, r *http.Request) {
			if delaying.Load() {
				select {
				case <-release:
				case <-t.Context().Done():
				}
			}
			server.ServeHTTP(w, r)
		}
		mux.HandleFunc("/api/v1/search/metric_names", delay)
		mux.HandleFunc("/api/v1/manual/search", delay)
		mux.HandleFunc("/api/v1/status/silent_senders", func(w http.ResponseWriter, r *http.Request) {
			if r.Method == http.MethodDelete {
				dismissals.Add(1)
			}
			var senders []any
			for _, id := range []string{"eu", "us", "ap"}[min(dismissals.Load(), 2):] {
				senders = append(senders, map[string]any{"id": id, "labels": map[string]string{"region": id}, "targets": 1, "since": time.Now(), "until": time.Now()})
			}
			_ = json.NewEncoder(w).Encode(map[string]any{"status": "success", "data": map[string]any{"senders": senders, "targets": 3}}) // the browser may be gone
		})
		return mux
	})
	writeRequest(t, base, &prompb.WriteRequest{Timeseries: []prompb.TimeSeries{seriesBetween(130, 125, constantValue(1), "__name__", "nightly_rows")}})

	p := newTab(t)
	p.resize(1280, 800)
	p.open(base + "/")
	p.doubleClick(".silent-senders button", "Dismiss sender", `document.querySelector('dialog.confirm') !== null`)
	require.Zero(t, dismissals.Load())
	p.doubleClick("dialog.confirm button", "Dismiss sender", `!document.querySelector('.silent-senders').innerText.includes('"eu"')`)

	p.ctrlKey("k")
	p.fill("why is my query slow")
	p.awaitText("#found", "Querying › Investigating slow queries", "execution tree")
	if *screenshots != "" {
		p.screenshot(*screenshots + "/search.png")
	}
	p.ctrlKey("a")
	p.fill("nightly")
	p.awaitText("#found li", "nightly_rows")

	delaying.Store(true)
	p.retype("restore a backup")
	p.awaitText("dialog[open]", "Searching…")
	close(release)
	p.await("the section", `location.search === '?page=backup&at=restoring-a-backup' && document.getElementById('restoring-a-backup') !== null`)
	require.EqualValues(t, 1, dismissals.Load())
	require.Empty(t, p.read(`faults.join()`))
}
