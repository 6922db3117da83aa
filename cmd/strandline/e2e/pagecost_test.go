package e2e

import (
	"encoding/json"
	"flag"
	"fmt"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/fasthttp/websocket"
	"github.com/prometheus/prometheus/prompb"
)

var pageCost = flag.Duration("page-cost", 0, "how long TestPageCost looks at what is live")

// TestPageCost prints what the page costs browser and server, on an idle machine:
// go test ./cmd/strandline/e2e -run TestPageCost -v -args -page-cost 1m
//
//tier:browser
func TestPageCost(t *testing.T) {
	if *pageCost == 0 {
		t.Skip("needs -args -page-cost TIME")
	}
	t.Run("first view", firstView)
	t.Run("first paint", firstPaint)
	t.Run("many series", manySeries)
	t.Run("live panels", livePanels)
	t.Run("viewers", manyViewers)
}

// firstView measures the first load of Explore with an empty cache.
func firstView(t *testing.T) {
	s := serve(t, t.TempDir())
	p := newSignedOutTab(t)
	p.call("Performance.enable", map[string]any{"timeDomain": "threadTicks"})
	// The page records the time itself, because polling would delay it.
	p.call("Page.addScriptToEvaluateOnNewDocument", map[string]any{"source": `new MutationObserver((_, observer) => {
		if (document.querySelector('.cm-content')) { window.hasEditor = performance.now(); observer.disconnect() }
	}).observe(document, {childList: true, subtree: true})`})
	p.open(s.base + "/graph")
	time.Sleep(2 * time.Second)
	p.await("the editor", `document.activeElement.matches('.cm-content')`)
	p.await("the first paint", `performance.getEntriesByName('first-contentful-paint').length === 1`)
	fmt.Printf("first page load: first paint after %s ms, autocompletion after %s ms; %.0f ms of the main thread in total\n",
		p.read(`Math.round(performance.getEntriesByName('first-contentful-paint')[0].startTime)`), p.read(`Math.round(window.hasEditor ?? NaN)`), 1000*busy(t, p))
}

// manySeries: a graph of 1,000 series with 500 points each.
func manySeries(t *testing.T) {
	s := serve(t, t.TempDir())
	now := time.Now()
	req := &prompb.WriteRequest{}
	for i := range 1000 {
		ts := prompb.TimeSeries{Labels: []prompb.Label{{Name: "__name__", Value: "many"}, {Name: "i", Value: fmt.Sprintf("%03d", i)}}}
		for ago := 1000; ago >= 0; ago -= 10 {
			ts.Samples = append(ts.Samples, prompb.Sample{Value: float64(i + (ago*i)%97), Timestamp: now.Add(-time.Duration(ago) * time.Second).UnixMilli()})
		}
		req.Timeseries = append(req.Timeseries, ts)
	}
	if status, body := sendV1(t, s.base, req); status/100 != 2 {
		t.Fatal(status, body)
	}
	p := newSignedOutTab(t)
	p.call("Performance.enable", map[string]any{"timeDomain": "threadTicks"})
	p.open(s.base + "/graph?g0.expr=none")
	p.click(".tabs button", "Values")
	tab := p.read(`new URLSearchParams(location.search).get('g0.tab')`) // differs between releases
	p.open(s.base + "/graph?g0.expr=many&g0.range_input=1000s&g0.tab=" + tab + "&g0.end_input=" + now.UTC().Format("2006-01-02T15:04:05"))
	p.await("the series", `document.querySelector('.legend th').innerText.startsWith('1,000 series')`)
	time.Sleep(time.Second)
	before := busy(t, p)
	p.read(`[...document.querySelectorAll('.tabs button')].find(b => b.innerText === 'Graph').click()`)
	p.await("the graph", `document.querySelector('.u-over') !== null`)
	time.Sleep(time.Second)
	fmt.Printf("1,000 series of 500 points: drawn in %.0f ms of the main thread\n", 1000*(busy(t, p)-before))
}

// manyViewers: the server's CPU time for 50 who follow the 30 queries of a dashboard, to that for one.
func manyViewers(t *testing.T) {
	s := serve(t, t.TempDir())
	go func() {
		for n := 0; t.Context().Err() == nil; n++ {
			sendV1(t, s.base, loadSamples(n, 1))
			time.Sleep(time.Second)
		}
	}()
	cost := func() float64 {
		time.Sleep(5 * time.Second)
		before := cpuSeconds(t, s.cmd.Process.Pid)
		time.Sleep(*pageCost)
		return cpuSeconds(t, s.cmd.Process.Pid) - before
	}
	watchBoard(t, s.base)
	one := cost()
	for range 49 {
		watchBoard(t, s.base)
	}
	fmt.Printf("50 viewers of a live dashboard of 30 panels: %.2f times the server's CPU time for one\n", cost()/one)
}

// watchBoard follows 30 queries on one connection, which is compressed, as a browser's is.
func watchBoard(t *testing.T, base string) {
	t.Helper()
	ws, _, err := (&websocket.Dialer{EnableCompression: true}).DialContext(t.Context(), "ws"+strings.TrimPrefix(base, "http")+"/api/v1/live", nil)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = ws.Close() })
	for i := range 30 {
		msg := fmt.Sprintf(`{"op":"subscribe","id":"%d","query":"sum by (core) (rate(load[%ds]))","step":"5s"}`, i, 60+i)
		if err := ws.WriteMessage(websocket.TextMessage, []byte(msg)); err != nil {
			t.Fatal(err)
		}
	}
	go func() {
		for {
			if _, _, err := ws.ReadMessage(); err != nil {
				return
			}
		}
	}()
}

// cpuSeconds returns what a process has used, to the nanosecond: it is little.
func cpuSeconds(t *testing.T, pid int) (sum float64) {
	t.Helper()
	threads, err := filepath.Glob(fmt.Sprintf("/proc/%d/task/*/schedstat", pid))
	if err != nil || len(threads) == 0 {
		t.Fatal("the system does not tell the server's CPU time", err)
	}
	for _, name := range threads {
		b, err := os.ReadFile(name)
		if err != nil {
			t.Fatal(err)
		}
		used, _, _ := strings.Cut(string(b), " ")
		ns, err := strconv.ParseFloat(used, 64)
		if err != nil {
			t.Fatal(err)
		}
		sum += ns / 1e9
	}
	return sum
}

// livePanels: how much of a core the browser's main thread needs for 30 live graphs of 20 series
// each, all on the screen.
func livePanels(t *testing.T) {
	folder := t.TempDir()
	ranges := map[string]string{"15s": "1h", "1s": "5m"} // by the distance of their points
	for step, span := range ranges {
		text := "title: Many\nrange: " + span + "\ninterval: " + step + "\nrows:\n- panels:\n" + strings.Repeat("  - {type: graph, width: 4, height: 6, queries: [{expr: 'load'}]}\n", 30)
		if err := os.WriteFile(filepath.Join(folder, step+".yaml"), []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	s := serve(t, t.TempDir(), "--dashboards", folder)
	go func() { // a sample of each series a second
		for n := 0; t.Context().Err() == nil; n++ {
			sendV1(t, s.base, loadSamples(n, 1))
			time.Sleep(time.Second)
		}
	}()
	if status, body := sendV1(t, s.base, loadSamples(0, 900)); status/100 != 2 {
		t.Fatal(status, body)
	}
	p := newSignedOutTab(t)
	p.resize(1920, 1400)
	p.call("Performance.enable", map[string]any{"timeDomain": "threadTicks"}) // CPU time: other processes don't count
	for step, span := range ranges {
		p.open(s.base + "/dashboards?id=" + step)
		p.await("30 graphs", `document.querySelectorAll('.u-over').length === 30`)
		first := p.read(until)
		p.await("the next step", until+` !== `+quote(first))
		begun, before := time.Now(), busy(t, p)
		time.Sleep(*pageCost)
		share := (busy(t, p) - before) / time.Since(begun).Seconds()
		fmt.Printf("30 panels of 20 series, %s with a new point each %s: %.1f %% of a core in the main thread\n", span, step, 100*share)
	}
}

// loadSamples has the newest samples of 20 series, a second apart.
func loadSamples(seed, samples int) *prompb.WriteRequest {
	req := &prompb.WriteRequest{}
	now := time.Now()
	for i := range 20 {
		ts := prompb.TimeSeries{Labels: []prompb.Label{{Name: "__name__", Value: "load"}, {Name: "core", Value: fmt.Sprintf("%02d", i)}}}
		for k := samples - 1; k >= 0; k-- {
			ts.Samples = append(ts.Samples, prompb.Sample{Value: float64((seed + k*i) % 97), Timestamp: now.Add(-time.Duration(k) * time.Second).UnixMilli()})
		}
		req.Timeseries = append(req.Timeseries, ts)
	}
	return req
}

// busy returns the seconds that the page's main thread has worked. TaskDuration would lack what it
// takes to draw canvases.
func busy(t *testing.T, p *tab) float64 {
	t.Helper()
	var got struct {
		Metrics []struct {
			Name  string
			Value float64
		}
	}
	if err := json.Unmarshal(p.call("Performance.getMetrics", nil), &got); err != nil {
		t.Fatal(err)
	}
	for _, m := range got.Metrics {
		if m.Name == "ThreadTime" {
			return m.Value
		}
	}
	t.Fatal("the browser does not tell ThreadTime")
	return 0
}
