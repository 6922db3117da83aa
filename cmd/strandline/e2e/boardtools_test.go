package e2e

import (
	"encoding/json"
	"fmt"
	"math"
	"os"
	"path/filepath"
	"strings"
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

// ctrlKey presses Ctrl and a letter.
func (p *tab) ctrlKey(letter string) {
	p.t.Helper()
	for _, kind := range []string{"keyDown", "keyUp"} {
		p.call("Input.dispatchKeyEvent", map[string]any{"type": kind, "key": letter, "modifiers": 2, "windowsVirtualKeyCode": strings.ToUpper(letter)[0]})
	}
}

// retype replaces the text of the focused field and presses Enter.
func (p *tab) retype(text string) {
	p.t.Helper()
	p.ctrlKey("a")
	p.enter(text)
}

// TestDashboardTools covers variables, annotations, kiosk mode, undo, sharing and version history.
func TestDashboardTools(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	if err := os.WriteFile(filepath.Join(dir, "variables.yaml"), []byte(variablesDashboard), 0o600); err != nil {
		t.Fatal(err)
	}
	s := serve(t, t.TempDir(), "--dashboards", dir)
	p := newTab(t)
	p.call("Emulation.setDeviceMetricsOverride", map[string]any{"width": 1280, "height": 900, "deviceScaleFactor": 1, "mobile": false})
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
	p.awaitNumber("Other metric", "31")

	p.awaitNumber("Chain a2x", "2")
	p.mouseClick(".variables button", "cl")
	p.mouseClick(".choices label", "b")
	p.awaitNumber("Chain b1x", "4")

	p.mouseClick(".variables label .what", "search")
	p.retype(".*x")
	p.awaitNumber("Filtered", "7")
	p.mouseClick(".filters button", "Add filter")
	p.await("the filter form", `document.activeElement.matches('.filters input')`)
	p.fill("cl")
	p.mouseClick(".filters label .what", "Value")
	p.enter("a")
	p.awaitNumber("Filtered", "3")
	p.mouseClick(".filters button", "cl = a")
	p.awaitNumber("Filtered", "7")
}

func checkAnnotationsAndKiosk(p *tab) {
	p.read(`{ window.captions = new Set(); const fill = CanvasRenderingContext2D.prototype.fillText
		CanvasRenderingContext2D.prototype.fillText = function (text, ...at) { captions.add(text); fill.call(this, text, ...at) } }`)
	p.await("the query annotation on the graph", `captions.has('deploy v2')`)
	p.mouseClick(".annotations label", "Alerts")
	p.mouseClick(".annotations button", "2 events")
	p.await("the alert", `document.querySelector('.events').innerText.includes('Slow')`)

	const navigation = `document.querySelector('nav').checkVisibility()`
	p.mouseClick("button", "Kiosk mode")
	p.await("only the live status", `!`+navigation+` && document.querySelector('.state').checkVisibility()`)
	p.press("Escape", 27, "")
	p.await("the navigation after Escape", navigation)
}

// buildAndShare creates a dashboard with three panels and opens its shared link.
func buildAndShare(p *tab, base string) {
	p.open(base + "/dashboards")
	p.mouseClick("button", "New dashboard")
	p.mouseClick(".editbar label .what", "Dashboard title")
	p.retype("My shop")
	for _, function := range []string{"sum", "min", "max"} {
		p.mouseClick(".editbar button", "Add panel")
		p.mouseClick(`[aria-label="Panel"] label .what`, "Title")
		p.retype(function)
		p.editAll(`[aria-label="Panel"] .cm-content`)
		p.fill(function + "(chain)")
		p.press("Escape", 27, "")
		p.press("Enter", 13, "\r")
		p.mouseClick(".editbar button", "Back to dashboard")
	}
	const panels = `document.querySelectorAll('.panel').length`
	p.mouseClick("button", "Delete row and 3 panels")
	p.await("no panels", panels+` === 0`)
	p.ctrlKey("z")
	p.await("the panels after undo", panels+` === 3`)
	p.mouseClick("button", "Redo")
	p.await("no panels after redo", panels+` === 0`)
	p.mouseClick("button", "Undo")
	p.mouseClick(".editbar button", "Save")
	p.await("an ID from the title", `location.search.includes('id=my-shop-') && `+panelText("sum")+`.includes('15')`)
	p.mouseClick("button", "Share")
	p.mouseClick(".share label", "Lock time range")
	p.await("a fixed link", `document.querySelector('.share input').value.includes('end=')`)
	p.open(p.read(`document.querySelector('.share input').value`))
	p.await("the shared view", panels+` === 3 && `+state+`.startsWith('paused')`)
}

func checkVersionHistory(p *tab) {
	title := func(want string) {
		p.t.Helper()
		p.await("the title "+want, `!document.querySelector('.editbar') && document.querySelector('h1').innerText.endsWith(`+quote(want)+`)`)
	}
	p.mouseClick(".title button", "Edit")
	p.mouseClick(".editbar label .what", "Dashboard title")
	p.retype("Oops")
	p.mouseClick(".editbar button", "Save")
	title("Oops")
	p.mouseClick("button", "Version history")
	p.mouseClick(".versions button", "View and restore")
	p.mouseClick("button", "Restore this version")
	title("My shop")

	p.mouseClick(".title button", "Edit")
	p.mouseClick("button", "Delete dashboard")
	p.await("the list, which moves the next link", `document.body.innerText.includes("Node Exporter") && document.body.innerText.includes("Recently deleted")`)
	p.mouseClick("summary", "Recently deleted")
	p.mouseClick(".versions button", "View and restore")
	p.mouseClick("button", "Restore this version")
	title("My shop")
}

// mouseClick clicks the first element that matches a selector and contains a text.
func (p *tab) mouseClick(selector, text string) {
	p.t.Helper()
	find := `[...document.querySelectorAll(` + quote(selector) + `)].find(x => x.innerText.includes(` + quote(text) + `))`
	p.await(selector+" "+text, find+` !== undefined`)
	var at struct{ X, Y float64 }
	if err := json.Unmarshal([]byte(p.read(`{ const e = `+find+`; e.scrollIntoView({ block: 'nearest' }); const r = e.getBoundingClientRect()
		JSON.stringify({ x: r.left + r.width / 2, y: r.top + r.height / 2 }) }`)), &at); err != nil {
		p.t.Fatal(err)
	}
	for _, kind := range []string{"mouseMoved", "mousePressed", "mouseReleased"} {
		p.call("Input.dispatchMouseEvent", map[string]any{"type": kind, "x": at.X, "y": at.Y, "button": "left", "clickCount": 1})
	}
}
