package e2e

import (
	"encoding/json"
	"fmt"
	"net/url"
	"os"
	"path/filepath"
	"strconv"
	"testing"
	"time"

	"github.com/prometheus/prometheus/prompb"
	"github.com/stretchr/testify/require"
)

// lastTenMinutes returns a series with one sample per minute until now. pairs are label names and values, sorted by name.
func lastTenMinutes(value func(minute int) float64, pairs ...string) prompb.TimeSeries {
	var s prompb.TimeSeries
	for i := 0; i < len(pairs); i += 2 {
		s.Labels = append(s.Labels, prompb.Label{Name: pairs[i], Value: pairs[i+1]})
	}
	now := time.Now().Truncate(time.Second)
	for minute := range 11 {
		s.Samples = append(s.Samples, prompb.Sample{Value: value(minute), Timestamp: now.Add(time.Duration(minute-10) * time.Minute).UnixMilli()})
	}
	return s
}

// serveHosts starts a server with the load of three hosts, a metric with a dotted name, and a restart of three services.
func serveHosts(t *testing.T) *strandline {
	t.Helper()
	s, req := servePage(t, t.TempDir()), &prompb.WriteRequest{}
	for instance, load := range map[string]float64{"web-1:9100": 1, "web-2:9100": 2, "db:9187": 40} {
		req.Timeseries = append(req.Timeseries, lastTenMinutes(func(int) float64 { return load }, "__name__", "host_load", "instance", instance))
	}
	req.Timeseries = append(req.Timeseries, lastTenMinutes(func(int) float64 { return 77 }, "__name__", "my.dotted.metric", "my.label", "x"))
	for _, service := range []string{"cart", "checkout", "search"} {
		req.Timeseries = append(req.Timeseries, lastTenMinutes(func(minute int) float64 { return float64(1 + minute/4) }, "__name__", "process_start_time_seconds", "service", service))
	}
	status, text := sendV1(t, s.base, req)
	require.Equal(t, 2, status/100, text)
	return s
}

// awaitStat waits until a number panel shows the value that the HTTP API returns for an expression.
func (p *tab) awaitStat(base, title, expr string) {
	p.t.Helper()
	var result []struct{ Value [2]any }
	require.NoError(p.t, query(p.t.Context(), base, "query", url.Values{"query": {expr}}, &result))
	require.Len(p.t, result, 1)
	want := fmt.Sprint(result[0].Value[1])
	p.await(title+" to show "+want, panelText(title)+`.split('\n').includes(`+quote(want)+`)`)
}

// acceptCompletion types text, waits until a suggestion is the selected one, and accepts it.
func (p *tab) acceptCompletion(text, suggestion string) {
	p.t.Helper()
	p.fill(text)
	const selected = `document.querySelector('.cm-tooltip-autocomplete:not(.cm-tooltip-autocomplete-disabled) [aria-selected] .cm-completionLabel')`
	p.await("the suggestion "+suggestion, selected+`.innerText === `+quote(suggestion))
	p.read(`window.suggestedAt = performance.now()`)
	p.await("the end of the editor's interaction delay", `performance.now() - suggestedAt > 200`)
	p.press("Tab", 9, "")
}

// colorsAt returns an expression for the number of distinct fill colors in the upper and the lower half of a graph.
func colorsAt(title string) string {
	return `(c => [0, 0.45].map(top => {
		const rows = new Map(), pixels = new Uint32Array(c.getContext('2d').getImageData(c.width * 0.71, c.height * top, 1, c.height * 0.4).data.buffer)
		for (const p of pixels) if (p) rows.set(p, (rows.get(p) ?? 0) + 1)
		return [...rows.values()].filter(n => n > 5).length
	}).join())(document.querySelector('[aria-label=` + quote(title) + `].panel canvas'))`
}

// TestPageGrafanaImport imports a dashboard in the UI, opens it by a link in Grafana's format, and compares its values with the HTTP API.
//
//tier:browser
func TestPageGrafanaImport(t *testing.T) {
	t.Parallel()
	s := serveHosts(t)
	file, err := os.ReadFile("testdata/grafana-hosts.json")
	require.NoError(t, err)
	p := newTab(t)
	p.resize(1280, 1000)
	p.open(s.base + "/dashboards")
	p.await("the imported dashboard", `{ const files = new DataTransfer(); files.items.add(new File([`+quote(string(file))+`], 'hosts.json'))
		if (document.querySelector('.dashboards li')) dispatchEvent(new DragEvent('drop', { dataTransfer: files, cancelable: true }))
		document.querySelector('.taken') !== null }`)
	require.Equal(t, "1", p.read(`document.querySelector('.taken').innerText.split('query.exemplar=true').length - 1`))
	p.click("button", "Save")
	p.await("the saved dashboard", `!document.querySelector('.editbar')`)

	p.open(s.base + "/d/hosts/host-load?orgId=1&from=now-8m&to=now&var-web=All")
	p.await("the time range of the link", `location.pathname === '`+pagePrefix+`/dashboards' && new URLSearchParams(location.search).get('range') === '8m'`)
	p.awaitStat(s.base, "Web", `sum(host_load{instance=~"web.*"})`)
	p.awaitStat(s.base, "Any case", `sum(host_load{instance=~"web.*"})`)
	p.awaitStat(s.base, "Host db", `host_load{instance="db:9187"}`)
	p.awaitStat(s.base, "Port of db", `vector(9187)`)
	p.await("only the series that is not excluded", `document.querySelector('[aria-label=Except] .key').innerText.replace(/\s+/g, ' ').trim() === 'web-2:9100 2'`)
	p.await("two areas above zero and two below", colorsAt("Percent")+` === '2,2'`)
	p.await("a legend without web-2", `document.querySelectorAll('[aria-label=Hidden] .key li').length === 2 && !`+panelText("Hidden")+`.includes('web-2')`)
	p.awaitTooltip("a tooltip without db", `/web-2.*web-1/s.test(tip) && !tip.includes('db')`)

	// A link and a panel use $__to.
	const to = `Number(new URL(document.querySelector('a[href*=logs]').href).searchParams.get('until'))`
	const shownTo = `Number(document.querySelector('[aria-label=To].panel .one b').innerText.replace(/\D/g, ''))`
	p.await("$__to", `(window.first = [`+to+`, `+shownTo+`]).every(x => x > 1e9)`)

	p.click(".variables button", "host")
	p.await("the search field", `document.activeElement.type === 'search'`)
	p.enter("web-2")
	p.awaitStat(s.base, "Host web-2", `host_load{instance="web-2:9100"}`)
	p.await("the closed menu", `!document.querySelector('.choices')`)
	p.click(".variables button", "web All")
	p.await("the options", `document.querySelectorAll('.choices label').length === 3`)
	p.press("ArrowDown", 40, "")
	p.press("ArrowDown", 40, "")
	p.press("Enter", 13, "\r")
	p.awaitStat(s.base, "Web", `host_load{instance="web-1:9100"}`)
	p.press("Escape", 27, "")
	p.read(`window.first = [` + to + `, ` + shownTo + `]`)
	p.await("$__to to advance", to+` > first[0] && `+shownTo+` > first[1]`)

	p.click("button", "Edit")
	p.click("button", "Add panel")
	p.editAll(".cm-content")
	p.acceptCompletion(`sum(host_load{instance=~"$an`, "$anycase")
	p.await("the variable in the query", `document.querySelector('.cm-content').innerText === 'sum(host_load{instance=~"$anycase"})'`)

	p.open(s.base + "/d/hosts?from=yesterday")
	p.awaitText("main", "The time range of the link is ignored")
	require.Empty(t, p.read(`faults.join()`))
}

// TestPageDottedNamesAndEvents completes names that require quotes, and lists the restarts in the time range of a link.
//
//tier:browser
func TestPageDottedNamesAndEvents(t *testing.T) {
	t.Parallel()
	s := serveHosts(t)
	p := newTab(t)
	p.open(s.base + "/graph")
	p.await("the editor", `document.activeElement.matches('.cm-content')`)
	p.acceptCompletion("sum by (my.l", "my.label")
	p.acceptCompletion(") (my.dot", "my.dotted.metric")
	const expr = `sum by ("my.label") ({"my.dotted.metric"})`
	p.await("the quoted names", `document.querySelector('.cm-content').innerText === `+quote(expr))
	p.enter(")")
	awaitValue(t, s.base, expr, "77")
	p.awaitText(".legend tbody", "77")

	end := time.Now().Unix()
	p.open(fmt.Sprintf("%s/graph?g0.expr=host_load&events=1&from=%d000&to=%d000", s.base, end-540, end))
	p.await("the time range of the link", `new URLSearchParams(location.search).get('g0.range_input') === '9m' && `+state+`.includes('paused')`)
	p.await("two restarts with their services", `[...document.querySelectorAll('.events th')].map(x => x.innerText).join(';') ===
		'restart service=cart, checkout, search;restart service=cart, checkout, search'`)
	require.Empty(t, p.read(`faults.join()`))
}

// TestPageAlertsAfterRestart has the series that a restart leaves behind: those of an alert that no longer fires, and
// those of an alert whose first sample is minutes after its start.
//
//tier:browser
func TestPageAlertsAfterRestart(t *testing.T) {
	t.Parallel()
	rules := filepath.Join(t.TempDir(), "rules.yml")
	require.NoError(t, os.WriteFile(rules, []byte("groups:\n- name: g\n  interval: 1s\n  rules:\n"+
		"  - {alert: Old, expr: old > 0}\n  - {alert: New, expr: new > 0}\n"), 0o600))
	s := servePage(t, t.TempDir(), "--rule-files", rules)
	activeAt := time.Now().Add(-15 * time.Minute).Unix()
	one := func(int) float64 { return 1 }
	write := func(series ...prompb.TimeSeries) {
		status, text := sendV1(t, s.base, &prompb.WriteRequest{Timeseries: series})
		require.Equal(t, 2, status/100, text)
	}
	write(lastTenMinutes(one, "__name__", "ALERTS", "alertname", "Old", "alertstate", "firing"),
		lastTenMinutes(func(int) float64 { return float64(activeAt) }, "__name__", "ALERTS_FOR_STATE", "alertname", "Old"))

	past := lastTenMinutes(one, "__name__", "ALERTS", "alertname", "Past", "alertstate", "firing")
	past.Samples = past.Samples[:4]
	write(past)

	p := newTab(t)
	p.open(s.base + "/alerts")
	// Without a rule, the UI assumes an interval of 15 seconds. It rounds up to the end of a step that is at most 24 seconds later.
	p.await("the end of the resolved alert", fmt.Sprintf(`(after => after >= 15000 && after <= 39000)(Date.parse(%s.querySelector('.since span').title) - %d)`,
		elementWithText(".row", "Past"), past.Samples[3].Timestamp))
	const start = `Date.parse(document.querySelector('.details time').dateTime) / 1000`
	p.click(".row", "Old")
	p.await("the start of the old alert", start+` === `+strconv.FormatInt(activeAt, 10))

	write(lastTenMinutes(one, "__name__", "new"))
	awaitValue(t, s.base, `count(ALERTS{alertstate="firing"})`, "2")
	text, err := get(t.Context(), s.base+"/api/v1/alerts")
	require.NoError(t, err)
	var response struct {
		Data struct {
			Alerts []struct{ ActiveAt time.Time }
		}
	}
	require.NoError(t, json.Unmarshal([]byte(text), &response))
	require.Len(t, response.Data.Alerts, 1)
	p.await("the new alert in the history", elementWithText(".row.firing", "New")+`.querySelector('.strip').ariaLabel.endsWith('to now')`)
	p.click(".row", "New")
	p.await("the start of the new alert", start+` === `+strconv.FormatInt(response.Data.Alerts[0].ActiveAt.Unix(), 10))
	p.open("about:blank")
	p.open(s.base + "/alerts") // the first count of ALERTS is now 2
	p.await("a badge for only the new alert", `document.querySelector('nav .count').innerText === '1'`)
	require.Empty(t, p.read(`faults.join()`))

	p.call("Network.enable", map[string]any{})
	p.call("Network.setBlockedURLs", map[string]any{"urls": []string{"*/api/v1/alerts*"}})
	p.open(s.base + "/graph")
	p.await("a badge for an unknown number", `document.querySelector('nav .count').innerText === '?'`)
}
