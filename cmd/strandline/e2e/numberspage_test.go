package e2e

import (
	"fmt"
	"net/url"
	"os"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/prometheus/prometheus/prompb"
	"github.com/stretchr/testify/require"
)

const numbersDashboard = `title: Numbers
variables:
- {name: worker, label: worker, regex: '[a-z]', sort: descending}
rows:
- panels:
  - {title: Availability, type: number, width: 8, height: 6, unit: ratio, queries: [{expr: availability_ratio}]}
  - {title: Expiry, type: number, unit: date, queries: [{expr: vector(1830000000)}]}
  - {title: Port, type: number, unit: none, queries: [{expr: vector(8443)}]}
  - title: Workers
    type: number
    mappings: [{value: 1, text: UP, color: green}, {empty: true, text: DOWN, color: red}]
    queries: [{expr: worker_healthy, legend: 'worker-{{worker}}'}]
  - {title: Old, type: number, calculation: lastNotNull, queries: [{expr: 'worker_healthy{worker="b"}'}]}
  - {title: Peaks, type: graph, range: 30d, legendValues: [max], queries: [{expr: queue_length}]}
  - {title: Daily, type: graph, draw: bars, range: 7d, minStep: 1d, legendValues: [first], unit: date, queries: [{expr: vector(time())}]}
  - {title: Table of $worker, type: table, width: 8, queries: [{expr: bytes_sent}]}
  - {title: Total, type: number, calculation: sum, range: 1h, minStep: 1m, queries: [{expr: vector(1)}]}
  - {title: Instant total, type: number, calculation: sum, queries: [{expr: vector(21), instant: true}]}
  - {title: Short steps, type: number, calculation: max, range: 1h, minStep: 30s, queries: [{expr: spike}]}
  - {title: Today, type: number, calculation: first, unit: date, from: now/d, queries: [{expr: vector(time())}]}
  - {title: Clock, type: graph, range: 15m, queries: [{expr: clock}]}
  - {title: Narrow, type: number, width: 3, height: 8, queries: [{expr: worker_healthy, legend: 'checkout-worker-{{worker}}'}]}
  - {title: Narrow bars, type: bar, width: 3, height: 8, queries: [{expr: worker_healthy, legend: 'checkout-worker-{{worker}}'}]}
  - {title: Narrow timeline, type: timeline, width: 3, height: 8, queries: [{expr: worker_healthy, legend: 'checkout-worker-{{worker}}'}]}
  - {title: Narrow graph, type: graph, width: 3, height: 8, queries: [{expr: worker_healthy, legend: 'checkout-worker-{{worker}}'}]}
`

const backtrackingDashboard = `title: Backtracking
variables: [{name: v, query: vector(1), grafanaRegex: '/^(.|.|.|.|.|.)*!/'}]
`

const anchoredDashboard = `title: Anchored
from: now-2m/m
interval: 1s
rows: [{panels: [{type: graph, width: 24, legendValues: [first, last], queries: [{expr: vector(time())}]}]}]
`

const panelRegexDashboard = `title: Panel regexes
rows:
- panels:
  - {title: Mapping, type: number, mappings: [{regex: '(.|.|.|.|.|.)*!', text: x}], queries: [{expr: vector(1/3)}]}
  - {title: Override, type: graph, overrides: [{regex: '(.|.|.|.|.|.)*!', hidden: true}], queries: [{expr: vector(1), legend: a name that is long enough}]}
  - title: Matching
    type: number
    overrides: [{regex: '(\w+ ?)+', mappings: [{regex: '(\d)+', text: ends with $1}]}]
    queries: [{expr: vector(123), legend: two words}]
`

// checkTooltip points at the first graph, which must show the metric clock, and compares the tooltip with the HTTP API.
func (p *tab) checkTooltip(base string) {
	p.t.Helper()
	// The graph is live, so the value and the time must come from the same reading of the tooltip.
	const number = `\d,\d{3},\d{3},\d{3}\.\d+`
	tip := p.awaitTooltip("a value in the tooltip", "/"+number+"/.test(tip)")
	value := strings.ReplaceAll(regexp.MustCompile(number).FindString(tip), ",", "")
	var result []struct{ Value [2]any }
	require.NoError(p.t, query(p.t.Context(), base, "query", url.Values{"query": {"clock"}, "time": {value}}, &result))
	require.Len(p.t, result, 1)
	require.Equal(p.t, result[0].Value[1], value)
	seconds, err := strconv.ParseFloat(value, 64)
	require.NoError(p.t, err)
	require.Contains(p.t, tip, time.Unix(int64(seconds), 0).In(tokyo).Format("15:04:05"), "the time of the value")
}

var tokyo = time.FixedZone("Asia/Tokyo", 9*3600)

// checkTimeRanges selects the longest preset and enters calendar ranges in Explore.
func (p *tab) checkTimeRanges() {
	p.t.Helper()
	const rangeInSeconds = `document.querySelector('header select').value`
	p.read(`document.querySelector('header select').focus()`)
	p.press("End", 35, "")
	p.await("a range of two years", urlParam("g0.range_input")+` === '2y'`)
	for from, start := range map[string]func(now time.Time) time.Time{
		"now/M": func(now time.Time) time.Time { return time.Date(now.Year(), now.Month(), 1, 0, 0, 0, 0, tokyo) },
		"now/w": func(now time.Time) time.Time {
			return time.Date(now.Year(), now.Month(), now.Day()-(int(now.Weekday())+6)%7, 0, 0, 0, 0, tokyo)
		},
		"now-6M/M": func(now time.Time) time.Time { return time.Date(now.Year(), now.Month()-6, 1, 0, 0, 0, 0, tokyo) },
	} {
		before := time.Now().In(tokyo)
		p.click(".from-to", "")
		p.await("the time picker", `document.activeElement.name === 'from'`)
		p.retype(from)
		p.await("the closed time picker", `!document.querySelector('.popover')`)
		await(p.t, "the range from "+from, func() error {
			got, err := strconv.ParseFloat(p.read(rangeInSeconds), 64)
			if want := before.Sub(start(before)).Seconds(); err != nil || got < want-305 || got > want+10+time.Since(before).Seconds() { // it grows every 5 minutes
				return fmt.Errorf("the range is %v seconds, want %v", got, want)
			}
			return nil
		})
		require.Equal(p.t, from, p.read(urlParam("from")))
	}
}

// TestPageNumbers checks rounding, ended series, peaks between steps, time ranges, variables and daily bars.
//
//tier:browser
func TestPageNumbers(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	for id, text := range map[string]string{"numbers": numbersDashboard, "backtracking": backtrackingDashboard, "regexes": panelRegexDashboard, "anchored": anchoredDashboard} {
		require.NoError(t, os.WriteFile(filepath.Join(dir, id+".yaml"), []byte(text), 0o600))
	}
	s := servePage(t, t.TempDir(), "--dashboards", dir)
	var w gaugeWriter
	for ago := 48 * time.Hour; ago > 0; ago -= 5 * time.Minute {
		w.add("queue_length", ago, 1000)
		if ago == 24*time.Hour {
			w.add("queue_length", ago-time.Millisecond*100, 9000)
			w.add("queue_length", ago-time.Millisecond*200, 1000)
		}
	}
	for ago := time.Hour; ago >= -10*time.Minute; ago -= time.Minute {
		w.add("availability_ratio", ago, 0.99989)
		w.add("bytes_sent", ago, 22_500_000_123)
		w.add("worker_healthy", ago, 1, "worker", "a")
		if ago > 35*time.Minute {
			w.add("worker_healthy", ago, 1, "worker", "b")
		}
	}
	for i, v := range []float64{1, 777, 1} {
		w.add("spike", 10*time.Minute-time.Duration(i)*time.Millisecond, v)
	}
	w.send(t, s.base)
	// The value of clock is its timestamp and a fraction, so each tooltip identifies its own sample.
	clock := prompb.TimeSeries{Labels: []prompb.Label{{Name: "__name__", Value: "clock"}}}
	for at := time.Now().Unix() - 1200; at < time.Now().Unix()+600; at++ {
		clock.Samples = append(clock.Samples, prompb.Sample{Value: float64(at) + 0.125, Timestamp: at * 1000})
	}
	status, text := sendV1(t, s.base, &prompb.WriteRequest{Timeseries: []prompb.TimeSeries{clock}})
	require.Equal(t, 2, status/100, text)
	awaitValue(t, s.base, "max_over_time(queue_length[30d])", "9000")
	awaitValue(t, s.base, "count(worker_healthy)", "1")
	awaitValue(t, s.base, "bytes_sent", "22500000123")

	p := newTab(t)
	p.resize(1280, 1800)
	p.call("Emulation.setTimezoneOverride", map[string]any{"timezoneId": "Asia/Tokyo"})
	shot := func(name string) {
		if *screenshots != "" {
			p.screenshot(filepath.Join(*screenshots, "numbers-"+name+".png"))
		}
	}
	p.open(s.base + "/dashboards?id=numbers")
	for _, want := range [][2]string{{"Availability", `99\.989 %`}, {"Expiry", `2027-12-28`}, {"Port", `8443`},
		{"Workers", `worker-a\s+UP\s+worker-b\s+DOWN\s+ended \d+m ago`}, {"Old", `1\s+ended \d+m ago`}, {"Peaks", `9000`}, {"Daily", `\d 00:00:00`},
		{"Total", `Total: calculated from one point every 1m\.\s+60$`}, {"Instant total", `\b21$`}, {"Short steps", `777`},
		{"Today", `\d 00:00:00`}, {"Table of b", `22,500,000,123`}, {"Narrow", `checkout-worker-a`},
		{"Narrow bars", `worker-a`}, {"Narrow timeline", `worker-a`}, {"Narrow graph", `worker-a`}} {
		p.await(want[0], fmt.Sprintf("/%s/.test(%s)", want[1], panelText(want[0])))
	}
	p.await("a value that fills its panel", `parseFloat(getComputedStyle(document.querySelector('.numbers b')).fontSize) > 40`)
	p.await("names that are not truncated", `[...document.querySelectorAll('[aria-label^=Narrow] :is(.name, .key span)')].every(x => x.clientWidth > 24 && x.scrollWidth <= x.clientWidth)`)
	shot("dashboard")
	p.click(`[aria-label="Menu for Clock"]`, "")
	p.click(".items a", "View full width")
	p.await("only that graph", `document.querySelectorAll('.panel').length === 1 && document.querySelector('.key b').innerText !== ''`)
	p.checkTooltip(s.base)
	p.click("h1 a", "Numbers")
	p.click("button", "Edit")
	p.click(`[aria-label="Menu for Peaks"]`, "")
	p.click(".items a", "Edit")
	p.await("the options next to the preview", `document.querySelector('.options').offsetLeft > document.querySelector('.panel').offsetWidth`)
	shot("editor")

	p.open(s.base + "/graph?g0.expr=queue_length")
	p.click(".from-to", "")
	p.await("the time picker", `document.activeElement.name === 'from'`)
	p.retype("now-1M")
	p.awaitText(".legend", "9000", "Min and Max include every sample, but new peaks can take a minute")
	shot("band")
	p.editAll(".cm-content")
	p.enter("max_over_time(bytes_sent[$__range]) + 0")
	p.awaitText(".legend", "22.5G", "Sampled every")
	require.Contains(t, p.read(urlParam("g0.expr")), "$__range")
	p.click(".tabs button", "Values")
	p.awaitText(".values", "22,500,000,123")
	p.checkTimeRanges()

	// With one sample per second, a count is the length of its window. The queries run without Enter.
	p.open(s.base + "/graph?g0.expr=clock&g0.range_input=10m&g0.step_input=30")
	p.awaitText(".legend tbody", "clock")
	p.checkTooltip(s.base)
	p.call("Input.dispatchMouseEvent", map[string]any{"type": "mouseMoved", "x": 0, "y": 0})
	const last = `document.querySelector('.legend tbody td').title`
	for variable, want := range map[string]string{"$__interval": "30", "$__rate_interval": "60", "$__range": "600"} {
		p.editAll(".cm-content")
		p.fill("count_over_time(clock[" + variable + "])")
		p.await(variable+" to be "+want, last+` === `+quote(want))
	}

	// Even a short step skips samples of this metric.
	p.open(s.base + "/graph?g0.expr=clock&g0.range_input=10m&g0.step_input=5")
	p.awaitText(".legend", "Min and Max include every sample")

	// The last value of a range that ends in the future is the current one, not that of the newest step.
	opened := time.Now().Unix()
	p.open(s.base + "/graph?g0.expr=clock&from=now-1y&to=now%2B1M")
	p.awaitText(".legend", "Min and Max include every sample")
	p.await("the current value", fmt.Sprintf(`%s >= %d && %[1]s <= Date.now() / 1000 + 5`, last, opened-5))
	p.await("one row for the series", `document.querySelectorAll('.legend tbody tr').length === 1`)
	require.Empty(t, p.read(`faults.join()`))

	// The default range starts at a full minute. Its first point stays there while the last one advances.
	p.open(s.base + "/dashboards?id=anchored")
	const growth = `(([first, last]) => first % 60 === 0 && last - first)([...document.querySelectorAll('.key td')].map(td => Number(td.title)))`
	p.await("the start of the range", growth+` > 60`)
	length := p.read(`String(` + growth + `)`)
	p.await("a range of another length", fmt.Sprintf(`%s > 0 && %[1]s !== %s`, growth, length))
	p.click("button.state", "")
	p.click("button.state.paused", "")
	p.await("the same start after resuming", urlParam("end")+` === null && `+urlParam("from")+` === 'now-2m/m'`)

	p.open(s.base + "/dashboards?id=backtracking")
	p.awaitText("main", "variable v: the regex did not finish")
	p.open(s.base + "/dashboards?id=regexes")
	for title, want := range map[string]string{"Mapping": "did not finish[^]*0.333", "Override": "did not finish[^]*long enough", "Matching": "ends with 3"} {
		p.await(title, fmt.Sprintf("/%s/.test(%s)", want, panelText(title)))
	}
	require.Empty(t, p.read(`faults.join()`))
}

const longRangeDashboard = `title: Long range
range: 90d
rows:
- panels:
  - {title: Millions, type: number, width: 3, height: 6, queries: [{expr: vector(250e6)}]}
  - {title: State, type: number, width: 3, height: 6, mappings: [{value: 0, text: DOWN}], queries: [{expr: vector(0)}]}
  - {title: Own range, type: graph, range: 1y, queries: [{expr: vector(1)}]}
  - {title: Empty, type: graph, queries: [{expr: vector(1) > 2}]}
  - {title: Window, type: number, from: now-1w/w, queries: [{expr: 'vector((time() - $__range_s) % 900 + 42)'}]}
  - {title: Instant window, type: number, from: now-1w/w, queries: [{expr: 'vector((time() - $__range_s) % 900 + 42)', instant: true}]}
`

// TestPageLongRange checks the notices, windows and links of a dashboard with long steps, and that wide values fit their panels.
//
//tier:browser
func TestPageLongRange(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	require.NoError(t, os.WriteFile(filepath.Join(dir, "long.yaml"), []byte(longRangeDashboard), 0o600))
	s := servePage(t, t.TempDir(), "--dashboards", dir)
	p := newTab(t)
	p.resize(1280, 1200)
	p.open(s.base + "/dashboards?id=long")
	// Midnight is a multiple of 900 seconds in every time zone.
	for title, want := range map[string]string{"Millions": "250M", "State": "DOWN", "Own range": "Sampled every", "Empty": "Sampled every",
		"Window": `\s42\s*$`, "Instant window": `\s42\s*$`} {
		p.await(title, fmt.Sprintf("/%s/.test(%s)", want, panelText(title)))
	}
	p.await("values that are not truncated", `[...document.querySelectorAll('.numbers b')].every(b => b.scrollWidth <= b.clientWidth)`)

	p.await("the live state", state+`.startsWith('live')`)
	before := time.Now().Unix() - 2 // the UI's estimate of the server's clock can be slightly behind
	p.click("button", "Share")
	p.click(".share-link label", "Lock time range")
	p.await("a link that ends now", fmt.Sprintf(`new URL(document.querySelector('.share-link input').value).searchParams.get('end') >= %d`, before))
	p.click("button", "Share")

	p.click(`[aria-label="Menu for Own range"]`, "")
	p.click(".items a", "Open in Explore")
	p.await("the range of the panel", urlParam("g0.range_input")+` === '1y'`)
	require.Empty(t, p.read(`faults.join()`))
}
