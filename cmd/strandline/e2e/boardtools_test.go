package e2e

import (
	"fmt"
	"math"
	"os"
	"path/filepath"
	"testing"
	"time"

	promvalue "github.com/prometheus/prometheus/model/value"
	"github.com/prometheus/prometheus/prompb"
)

const variablesDashboard = `title: Variables
range: 5m
interval: 1s
variables:
- {name: pod, label: pod, match: roll, multi: true, all: true}
- {name: many, label: pod, match: many_up, multi: true, all: true}
- {name: last, label: pod, match: 'many_other{pod=~"$many",pod=~".*1499"}'}
- {name: cl, label: cl, match: chain}
- {name: ns, label: ns, match: 'chain{cl="$cl"}'}
- {name: p, label: pod, match: 'chain{ns="$ns"}'}
- {name: search, textbox: .*}
- {name: Filters, filters: true}
annotations:
- {name: Deploys, query: deploy, text: 'deploy {{version}}'}
rows:
- panels:
  - {title: Rollout, type: number, queries: [{expr: 'sum(roll{pod=~"$pod"})', instant: true}]}
  - {title: Other metric, type: number, queries: [{expr: 'sum(roll_other{pod=~"$pod"})', instant: true}]}
  - {title: Many, type: number, unit: integer, queries: [{expr: 'sum(many_up{pod=~"$many"})', instant: true}]}
  - {title: Many $last, type: number, unit: integer, queries: [{expr: 'sum(many_other{pod=~"$many"})', instant: true}]}
  - {title: Chain $p, type: number, queries: [{expr: 'sum(chain{cl="$cl",ns="$ns",pod="$p"})', instant: true}]}
  - {title: Filtered, type: number, queries: [{expr: 'sum(chain{pod=~"$search"})', instant: true}]}
  - {title: Graph, type: graph, queries: [{expr: sum(roll)}]}
`

// gaugeWriter collects single samples for one write request.
type gaugeWriter struct{ prompb.WriteRequest }

func (w *gaugeWriter) add(name string, ago time.Duration, v float64, labels ...string) {
	ts := prompb.TimeSeries{Labels: []prompb.Label{{Name: "__name__", Value: name}},
		Samples: []prompb.Sample{{Value: v, Timestamp: time.Now().Add(-ago).UnixMilli()}}}
	for i := 0; i < len(labels); i += 2 {
		ts.Labels = append(ts.Labels, prompb.Label{Name: labels[i], Value: labels[i+1]})
	}
	w.Timeseries = append(w.Timeseries, ts)
}

func (w *gaugeWriter) send(t *testing.T, base string) {
	t.Helper()
	if status, text := sendV1(t, base, &w.WriteRequest); status/100 != 2 {
		t.Fatal(status, text)
	}
}

// awaitNumber waits until a number panel shows a value, ignoring digit grouping.
func (p *tab) awaitNumber(title, want string) {
	p.t.Helper()
	p.await(title+" = "+want, `document.querySelector('[aria-label=`+quote(title)+`].panel b')?.innerText.replace(/\D/g, '') === `+quote(want))
}

// longTimers defines runLongTimers, which immediately runs the page's pending timers of 5 seconds or more. It does
// nothing while a request is in flight, because it would make that miss its deadline.
const longTimers = `{ const pending = new Map(), set = setTimeout, clear = clearTimeout
	window.clearTimeout = id => { pending.delete(id); clear(id) }
	window.setTimeout = (f, ms) => {
		const id = set(() => { pending.delete(id); f() }, ms)
		if (ms >= 5000) pending.set(id, f)
		return id
	}
	let requests = 0
	const send = fetch
	window.fetch = async (...args) => {
		requests++
		try {
			const response = await send(...args)
			await response.clone().arrayBuffer()
			return response
		} finally {
			requests--
		}
	}
	window.runLongTimers = () => { if (requests === 0) for (const [id, f] of [...pending]) { clearTimeout(id); f() } } }`

// TestDashboardTools covers variables, annotations, kiosk mode, undo, sharing and version history.
//
//tier:browser
func TestDashboardTools(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	if err := os.WriteFile(filepath.Join(dir, "variables.yaml"), []byte(variablesDashboard), 0o600); err != nil {
		t.Fatal(err)
	}
	s := servePage(t, t.TempDir(), "--dashboards", dir)
	p := newTab(t)
	p.resize(1280, 900)
	p.call("Page.addScriptToEvaluateOnNewDocument", map[string]any{"source": longTimers})
	var w gaugeWriter
	for i := range 1500 {
		pod := fmt.Sprintf("a-long-pod-name-%d", i) // the list exceeds the size of a URL and of a live query
		w.add("many_up", 10*time.Second, 1, "pod", pod)
		w.add("many_other", 10*time.Second, 1, "pod", pod)
	}
	for i, pod := range []string{"a1x", "a2x", "b1x", "b1y"} {
		w.add("chain", 10*time.Second, float64(int(1)<<i), "cl", pod[:1], "ns", pod[:2], "pod", pod)
	}
	w.add("roll", 10*time.Second, 30, "pod", "old")
	w.add("roll_other", 10*time.Second, 30, "pod", "old")
	w.add("roll_other", 10*time.Second, 500, "pod", "unrelated")
	w.add("deploy", time.Minute, 1, "version", "v2")
	w.add("ALERTS", 30*time.Second, 1, "alertname", "Slow", "alertstate", "firing")
	w.send(t, s.base)

	checkVariables(p, s.base)
	checkAnnotationsAndKiosk(p)
	buildAndShare(p, s.base)
	checkVersionHistory(p)
	if got := p.read(`faults.join()`); got != "" {
		t.Errorf("page errors: %s", got)
	}
}

func checkVariables(p *tab, base string) {
	p.open(base + "/dashboards?id=variables&var-ns=a2&var-p=a2x")
	p.awaitNumber("Many", "1500")
	p.awaitNumber("Many a-long-pod-name-1499", "1500")
	p.awaitNumber("Other metric", "30")
	var w gaugeWriter
	for _, name := range []string{"roll", "roll_other"} {
		w.add(name, 0, math.Float64frombits(promvalue.StaleNaN), "pod", "old")
		w.add(name, 0, 31, "pod", "new")
	}
	w.send(p.t, base)
	p.awaitNumber("Rollout", "31")
	p.await("the refreshed variable", `runLongTimers(), `+panelText("Other metric")+`.includes('31')`)

	p.awaitNumber("Chain a2x", "2")
	p.click(".variables button", "cl")
	p.click(".choices label", "b")
	p.awaitNumber("Chain b1x", "4")

	p.click(".variables label .what", "search")
	p.retype(".*x")
	p.awaitNumber("Filtered", "7")
	p.click(".filters button", "Add filter")
	p.await("the filter form", `document.activeElement.matches('.filters input')`)
	p.fill("cl")
	p.click(".filters label .what", "Value")
	p.enter("a")
	p.awaitNumber("Filtered", "3")
	p.click(".filters button", "cl = a")
	p.awaitNumber("Filtered", "7")
}

func checkAnnotationsAndKiosk(p *tab) {
	p.read(`{ window.captions = new Set(); const fill = CanvasRenderingContext2D.prototype.fillText
		CanvasRenderingContext2D.prototype.fillText = function (text, ...at) { captions.add(text); fill.call(this, text, ...at) } }`)
	p.await("the query annotation on the graph", `captions.has('deploy v2')`)
	p.click(".annotations label", "Alerts")
	p.click(".annotations button", "2 events")
	p.await("the alert", `document.querySelector('.events').innerText.includes('Slow')`)

	const navigation = `document.querySelector('nav').checkVisibility()`
	p.click("button", "Kiosk mode")
	p.await("only the live status", `!`+navigation+` && document.querySelector('.state').checkVisibility()`)
	p.press("Escape", 27, "")
	p.await("the navigation after Escape", navigation)
}

// buildAndShare creates a dashboard with three panels and opens its shared link.
func buildAndShare(p *tab, base string) {
	p.open(base + "/dashboards")
	p.click("button", "New dashboard")
	p.click(".editbar label .what", "Dashboard title")
	p.retype("My shop")
	for _, function := range []string{"sum", "min", "max"} {
		p.click(".editbar button", "Add panel")
		p.await("the selected query of the new panel", `document.activeElement.matches('.cm-content') && String(getSelection()) === 'up'`)
		p.enter(function + "(chain)")
		p.click(`[aria-label="Panel"] label .what`, "Title")
		p.retype(function)
	}
	p.click(".editbar button", "Back to dashboard")
	const panels = `document.querySelectorAll('.panel').length`
	p.click("button", "Delete row and 3 panels")
	p.await("no panels", panels+` === 0`)
	p.ctrlKey("z")
	p.await("the panels after undo", panels+` === 3`)
	p.click("button", "Redo")
	p.await("no panels after redo", panels+` === 0`)
	p.click("button", "Undo")
	p.click(".editbar button", "Save")
	p.await("an ID from the title", `location.search.includes('id=my-shop-') && `+panelText("sum")+`.includes('15')`)
	p.click("button", "Share")
	p.click(".share-link label", "Lock time range")
	p.await("a fixed link", `document.querySelector('.share-link input').value.includes('end=')`)
	p.open(p.read(`document.querySelector('.share-link input').value`))
	p.await("the shared view", panels+` === 3 && `+state+`.startsWith('paused')`)
}

func checkVersionHistory(p *tab) {
	title := func(want string) {
		p.t.Helper()
		p.await("the title "+want, `!document.querySelector('.editbar') && document.querySelector('h1').innerText.endsWith(`+quote(want)+`)`)
	}
	p.click(".title button", "Edit")
	p.click(".editbar label .what", "Dashboard title")
	p.retype("Oops")
	p.click(".editbar button", "Save")
	title("Oops")
	p.click("button", "Version history")
	p.click(".versions button", "View and restore")
	p.click("button", "Restore this version")
	title("My shop")

	p.click(".title button", "Edit")
	p.click("button", "Delete dashboard")
	p.click("dialog.confirm button", "Delete dashboard")
	p.click("summary", "Recently deleted")
	p.click(".versions button", "View and restore")
	p.click("button", "Restore this version")
	title("My shop")
}
