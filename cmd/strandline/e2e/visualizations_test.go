package e2e

import (
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/prometheus/prometheus/prompb"
)

const importedPanels = `{"uid": "imported", "title": "Imported", "time": {"from": "now-10m"},
"templating": {"list": [{"name": "step", "type": "interval", "query": "2m"}]}, "panels": [
{"type": "timeseries", "title": "Pods", "targets": [{"expr": "load", "interval": "$step"}], "options": {"legend": {"calcs": ["min", "max"]}}},
{"type": "table", "title": "Top", "targets": [{"expr": "sort_desc(load)", "instant": true}]},
{"type": "timeseries", "title": "One", "targets": [{"expr": "load{pod='007'}"}]},
{"type": "state-timeline", "title": "States", "targets": [{"expr": "load{pod='001'}"}],
 "fieldConfig": {"defaults": {"mappings": [{"type": "regex", "options": {"pattern": "(.+)", "result": {"text": "level $1"}}}]}}},
{"type": "stat", "title": "Name", "targets": [{"expr": "load{pod='003'}", "format": "table"}], "options": {"reduceOptions": {"fields": "/^pod$/"}}},
{"type": "stat", "title": "Absent", "targets": [{"expr": "missing"}], "fieldConfig": {"defaults": {"noValue": "DOWN"}}}]}`

// clickElement presses and releases the mouse button on the element that an expression returns.
func (p *tab) clickElement(js string) {
	p.t.Helper()
	p.await("the element "+js, `Boolean(`+js+`)`)
	var at struct{ X, Y float64 }
	position := p.read(`{ const e = ` + js + `; e.scrollIntoView({ block: 'center' }); const r = e.getBoundingClientRect()
		JSON.stringify({ x: r.x + r.width / 2, y: r.y + r.height / 2 }) }`)
	if err := json.Unmarshal([]byte(position), &at); err != nil {
		p.t.Fatal(err)
	}
	for _, event := range []string{"mouseMoved", "mousePressed", "mouseReleased"} {
		p.call("Input.dispatchMouseEvent", map[string]any{"type": event, "x": at.X, "y": at.Y, "button": "left", "clickCount": 1})
	}
}

// elementWithText returns an expression for the first element that matches a selector and contains a text.
func elementWithText(selector, text string) string {
	return `[...document.querySelectorAll(` + quote(selector) + `)].find(x => x.innerText.includes(` + quote(text) + `))`
}

// writePodLoad writes 150 constant series. The last is an outlier, and its name is a spreadsheet formula.
func writePodLoad(t *testing.T, base string, end time.Time) {
	t.Helper()
	req := &prompb.WriteRequest{}
	for i := range 150 {
		pod, value := fmt.Sprintf("%03d", i), float64(i)
		if i == 149 {
			pod, value = "=outlier", 9000
		}
		series := prompb.TimeSeries{Labels: []prompb.Label{{Name: "__name__", Value: "load"}, {Name: "pod", Value: pod}}}
		for ago := 10 * time.Minute; ago >= 0; ago -= time.Minute {
			series.Samples = append(series.Samples, prompb.Sample{Value: value, Timestamp: end.Add(-ago).UnixMilli()})
		}
		req.Timeseries = append(req.Timeseries, series)
	}
	if status, text := sendV1(t, base, req); status/100 != 2 {
		t.Fatal(status, text)
	}
}

// TestImportedPanels checks what the panels of a Grafana dashboard display, and uses their controls.
func TestImportedPanels(t *testing.T) {
	t.Parallel()
	s, dir, end := serve(t, t.TempDir()), t.TempDir(), time.Now().Add(-time.Minute)
	writePodLoad(t, s.base, end)
	file := filepath.Join(dir, "imported.json")
	if err := os.WriteFile(file, []byte(importedPanels), 0o600); err != nil {
		t.Fatal(err)
	}
	if out, err := run(t, "dashboard", "import", file, "--server", s.base); err != nil {
		t.Fatalf("%v\n%s", err, out)
	}
	p := newTab(t)
	p.call("Emulation.setDeviceMetricsOverride", map[string]any{"width": 1280, "height": 1200, "deviceScaleFactor": 1, "mobile": false})
	p.call("Page.setDownloadBehavior", map[string]any{"behavior": "allow", "downloadPath": dir})
	p.open(fmt.Sprint(s.base, "/dashboards?id=imported&end=", end.Unix()))
	for _, want := range [][2]string{{"Pods", "=outlier"}, {"Pods", "Max of 50 other series\t49\t49"}, {"One", "load pod=007"},
		{"States", "level 1"}, {"Name", "003"}, {"Absent", "DOWN"}} {
		p.await(want[0]+" to show "+want[1], panelText(want[0])+`.replace(/\s*\t\s*/g, '\t').includes(`+quote(want[1])+`)`)
	}
	p.await("the query's row order", `document.querySelector('.cells tbody td').innerText === '=outlier'`)

	firstInLegend := `document.querySelector('.tabular tbody th').innerText.trim()`
	p.clickElement(elementWithText(".tabular thead button", "Max"))
	p.await("the legend sorted by maximum", firstInLegend+` === '=outlier'`)
	p.read(`document.querySelector('[aria-label="Series to show"]').focus()`)
	p.press("ArrowDown", 40, "")
	p.await("the lowest series", firstInLegend+` === 'Max of 50 other series' && location.search.includes('=lowest')`)

	p.clickElement(`document.querySelector('[aria-label="Menu for Pods"]')`)
	p.clickElement(elementWithText(".items button", "Download CSV"))
	await(t, "a CSV file with all series and a step of two minutes", func() error {
		text, err := os.ReadFile(filepath.Join(dir, "Pods.csv"))
		lines := strings.Split(strings.TrimSpace(string(text)), "\r\n")
		if err == nil && (len(lines) < 6 || len(lines) > 7 || strings.Count(lines[0], ",") != 150 ||
			!strings.HasSuffix(lines[0], ",'=outlier") || !strings.HasSuffix(lines[len(lines)-1], ",148,9000")) {
			err = fmt.Errorf("got %s", text)
		}
		return err
	})

	p.clickElement(elementWithText("button", "Edit"))
	p.await("the edit mode", `document.querySelector('.grip') !== null`)
	p.clickElement(`document.querySelector('[aria-label="Menu for One"]')`)
	p.clickElement(elementWithText(".items a", "Edit"))
	p.clickElement(elementWithText(`[aria-label="Legend values"] label`, "Mean"))
	p.await("a legend with the mean", `/Mean.*pod=007\s+7/s.test(document.querySelector('.tabular').innerText)`)
	for _, label := range []string{"Scale", "Style", "Style"} { // logarithmic, bars, points
		canvas := `document.querySelector('.graph canvas').toDataURL()`
		p.read(`window.previousImage = ` + canvas + `; ` + elementWithText("form label", label) + `.control.focus()`)
		p.press("ArrowDown", 40, "")
		p.await("a different graph after changing "+label, canvas+` !== previousImage`)
	}
	if got := p.read(`faults.join()`); got != "" {
		t.Errorf("browser errors: %s", got)
	}
}
