package e2e

import (
	"fmt"
	"net/http"
	"net/url"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/prometheus/prometheus/prompb"
	"github.com/stretchr/testify/require"
)

// slowScrapes returns the last 20 minutes of two services that are scraped once per minute. The error
// counter of checkout increases by 2 per second, and that of search by 1.
func slowScrapes(now time.Time) *prompb.WriteRequest {
	req := &prompb.WriteRequest{}
	for service, rate := range map[string]float64{"checkout": 2, "search": 1} {
		for _, name := range []string{"up", "http_errors_total"} {
			ts := prompb.TimeSeries{Labels: []prompb.Label{{Name: "__name__", Value: name}, {Name: "job", Value: service}}}
			for minute := range 21 {
				s := prompb.Sample{Value: 1, Timestamp: now.Add(time.Duration(minute-20)*time.Minute - 5*time.Second).UnixMilli()}
				if name != "up" {
					s.Value = 1000 + 60*rate*float64(minute)
				}
				ts.Samples = append(ts.Samples, s)
			}
			if name != "up" && service == "checkout" {
				ts.Exemplars = []prompb.Exemplar{{Labels: []prompb.Label{{Name: "trace_id", Value: "abc123"}}, Value: 1.5, Timestamp: now.Add(-5 * time.Minute).UnixMilli()}}
			}
			req.Timeseries = append(req.Timeseries, ts)
		}
	}
	req.Timeseries = append(req.Timeseries, prompb.TimeSeries{
		Labels:  []prompb.Label{{Name: "__name__", Value: "just_started"}},
		Samples: []prompb.Sample{{Value: 77, Timestamp: now.Add(-2 * time.Second).UnixMilli()}},
	}, gaugeSeries(now, 1, func(int) float64 { return 1 }, "node_MemFree"))
	return req
}

const slowScrapesDashboard = `title: Slow
annotations:
- {name: Errors, query: 'count(rate(http_errors_total[$__rate_interval])) and on () http_errors_total > 3000'}
rows:
- panels:
  - {title: Rate, type: number, unit: rps, queries: [{expr: 'sum(rate(http_errors_total[$__rate_interval]))'}]}
  - {title: New, type: number, unit: x, queries: [{expr: just_started}]}
  - {title: Odd, type: number, queries: [{expr: 'quantile(2, up)'}]}
`

const (
	editorText = `document.querySelector('.cm-content').innerText`
	legendText = `document.querySelector('.legend tbody').innerText`
)

// urlParam returns an expression for a parameter of the page's URL.
func urlParam(name string) string {
	return `new URLSearchParams(location.search).get(` + quote(name) + `)`
}

// TestExploreTools runs its cases in one browser, whose clock is 20 minutes ahead of the server's. Each case has its
// own server, because the samples are current for only four minutes.
//
//tier:browser
func TestExploreTools(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	if err := os.WriteFile(filepath.Join(dir, "slow.yaml"), []byte(slowScrapesDashboard), 0o600); err != nil {
		t.Fatal(err)
	}
	browser := newTab(t)
	browser.resize(1280, 800)
	browser.call("Page.addScriptToEvaluateOnNewDocument", map[string]any{"source": `{ const now = Date.now; Date.now = () => now() + 1200000 }`})
	for _, c := range []struct {
		name string
		run  func(p *tab, base string)
	}{
		{"CurrentValues", checkCurrentValues}, {"Enter", checkEnter}, {"PanelEditor", checkPanelEditor},
		{"Table", checkInstantTable}, {"StepAndExemplars", checkStepAndExemplars}, {"TimePicker", checkTimePicker},
		{"FindMetric", checkFindMetric}, {"RecentFailure", checkRecentFailure}, {"MovingTarget", checkMovingTarget},
		{"TableRetry", checkTableRetry},
	} {
		t.Run(c.name, func(t *testing.T) {
			s := servePage(t, t.TempDir(), "--dashboards", dir, "--self-scrape-interval=1h") // the server is the third target in up
			if status, text := sendV1(t, s.base, slowScrapes(time.Now())); status/100 != 2 {
				t.Fatal(status, text)
			}
			browser.t = t
			c.run(browser, s.base)
			if got := browser.read(`faults.join()`); got != "" {
				t.Errorf("script errors: %s", got)
			}
		})
	}
}

func checkCurrentValues(p *tab, base string) {
	p.open(base + "/dashboards?id=slow&range=15m")
	p.await("a rate at a scrape interval of 1m", panelText("Rate")+`.includes('3 rps')`)
	p.await("the warning of a live panel", panelText("Odd")+`.includes('quantile value should be between 0 and 1')`)
	p.awaitText(".annotations", "1 event")
	p.open(base + "/dashboards?id=slow&range=30d")
	p.await("a value that is newer than the last step", panelText("New")+`.includes('77 x')`)
	p.open(base + "/graph?g0.range_input=30d&g0.expr=just_started&g1.expr=" + url.QueryEscape("rate(up[5m])"))
	p.await("a series that is newer than the last step", legendText+`.includes('77') && `+state+` === 'live'`)
	p.await("the info of a live query", `document.querySelector('.warning').innerText.includes('might not be a counter')`)
}

func checkEnter(p *tab, base string) {
	p.open(base + "/graph")
	p.await("the editor", `document.activeElement.matches('.cm-content')`)
	for i, c := range []struct{ query, want string }{{"sum(up)", "3"}, {"sum(up) * 21", "63"}, {"up", "checkout"}} {
		if i > 0 {
			p.editAll(`.cm-content`)
		}
		p.fill(c.query)
		if c.query == "up" {
			p.await("suggestions", `document.querySelector('.cm-tooltip-autocomplete:not(.cm-tooltip-autocomplete-disabled)') !== null`)
		}
		time.Sleep(200 * time.Millisecond) // a suggestion list opens after 100 ms, and ignores Enter for another 75 ms
		p.enter("")
		p.await(c.query, editorText+` === `+quote(c.query)+` && `+urlParam("g0.expr")+` === `+quote(c.query)+
			` && history.state.way === 'push' && `+legendText+`.includes(`+quote(c.want)+`)`)
	}
	p.click(".tools button", "History")
	p.await("the history", `[...document.querySelectorAll('.query-history li')].slice(0, 3).map(l => l.innerText).join() === 'up,sum(up) * 21,sum(up)'`)
	p.enter("21")
	p.await("the query from the history", editorText+` === 'sum(up) * 21' && `+legendText+`.includes('63')`)

	p.ctrlKey("k")
	p.enter("cardinality")
	p.await("the cardinality view", `location.search === '?show=size'`)
}

// checkFindMetric finds the service with the most errors from a half-remembered metric name, without typing PromQL.
func checkFindMetric(p *tab, base string) {
	p.open(base + "/browse")
	p.awaitText(".metrics", "just_started")
	p.fill("errors http")
	p.await("the only match", `document.querySelectorAll('.metrics a').length === 1`)
	p.enter("")
	p.awaitText(".metric", "sum(rate(http_errors_total[5m]))")
	p.click(".metric th a", "job")
	p.await("a maximum rate of 2 for checkout", editorText+` === 'sum by (job) (rate(http_errors_total[5m]))' && /checkout(\s+\S+){2}\s+2\s/.test(`+legendText+`)`)
	p.ctrlKey("k")
	p.fill("free mem")
	p.awaitText("#found", "node_MemFree")

	p.open(base + "/graph?g0.expr=" + url.QueryEscape("rate(http_errors_total[1m])"))
	p.awaitText(".query .note", "The scrape interval is 1m")
	p.click(".query .note button", "[4m]")
	p.awaitText(".legend", "checkout")
}

// checkRecentFailure requires the server's clock: by the browser's, the server started more than 15 minutes ago.
func checkRecentFailure(p *tab, base string) {
	status, text := sendV1(p.t, base, &prompb.WriteRequest{Timeseries: []prompb.TimeSeries{gaugeSeries(time.Now(), 0, func(int) float64 { return 1 }, "")}})
	require.Equal(p.t, http.StatusBadRequest, status, text)
	p.open(base + "/cluster")
	p.awaitText(".problems", "were rejected (invalid labels) since startup")
}

// checkMovingTarget checks that click follows an element that another one displaces as the pointer arrives.
func checkMovingTarget(p *tab, _ string) {
	p.open(`data:text/html,<body onmouseover="a.hidden = false"><button id=a hidden onclick="document.title += 'a'">other button</button><button onclick="document.title += 'b'">target</button>`)
	p.click("button", "target")
	require.Equal(p.t, "b", p.read(`document.title`))
}

func checkPanelEditor(p *tab, base string) {
	const editor = `[aria-label="Panel"] .cm-content`
	p.open(base + "/dashboards")
	p.click("button", "New")
	p.click("button", "Add panel")
	p.await("the panel editor", `document.activeElement.matches(`+quote(editor)+`)`)
	p.fill("sum(up * 21)")
	time.Sleep(200 * time.Millisecond) // as in checkEnter
	p.enter("")
	p.await("the result", editorText+` === 'sum(up * 21)' && document.querySelector('.panel .key').innerText.includes('63')`)
	p.editAll(editor)
	p.fill("vector($__range_s / 60)")
	p.click("form.edit label", "Title")
	p.await("an edit that is applied by leaving the editor", `document.querySelector('.panel .key').innerText.includes('60')`)
}

// checkTableRetry uses a live view whose queries have a fixed time because of $__range.
func checkTableRetry(p *tab, base string) {
	p.call("Network.enable", map[string]any{})
	p.call("Network.setBlockedURLs", map[string]any{"urls": []string{"*/api/v1/query"}})
	p.open(base + "/graph?from=now-1w/w&g0.tab=table&g0.expr=" + url.QueryEscape("vector($__range_s > bool 86400) * 42"))
	p.await("the error", `document.querySelector('.result .error') !== null`)
	p.call("Network.setBlockedURLs", map[string]any{"urls": []string{}})
	p.awaitText(".instant tbody", "42")
}

func checkInstantTable(p *tab, base string) {
	const rows = `[...document.querySelectorAll('.instant tbody tr')].map(r => r.innerText).join()`
	p.open(base + "/graph?g0.tab=table&g0.expr=sort_desc(http_errors_total)&g1.expr=1%2B1")
	p.await("the rows in the query's order", rows+` === 'http_errors_total\tcheckout\t3400,http_errors_total\tsearch\t2200,2'`)
	p.click(".instant th button", "job")
	p.click(".instant th button", "job ↑")
	p.await("the rows sorted by a label", rows+`.startsWith('http_errors_total\tsearch')`)
	require.Equal(p.t, "true", p.read(`document.querySelector('.tabs').offsetTop < document.querySelector('.instant').offsetTop`), "the tabs are above the table")
	require.Regexp(p.t, `^Time,Metric,job,Value \S+Z,http_errors_total,search,2200 \S+Z,http_errors_total,checkout,3400$`, strings.Join(p.downloadCSV(".instant button", "Explore.csv"), " "))
}

func checkStepAndExemplars(p *tab, base string) {
	p.open(base + "/graph?g0.range_input=10m&g0.step_input=60&g0.tab=values&g0.expr=" + url.QueryEscape("rate(http_errors_total[5m])"))
	const points = `document.querySelectorAll('.values tbody tr').length`
	p.await("a point per minute", `[10, 11].includes(`+points+`)`)
	lines := p.downloadCSV(".tools button", "Explore.csv")
	require.Contains(p.t, []int{11, 12}, len(lines))
	require.Equal(p.t, `Time,"{job=""checkout""}","{job=""search""}"`, lines[0])
	var at string
	var checkout, search float64
	_, err := fmt.Sscan(strings.ReplaceAll(lines[2], ",", " "), &at, &checkout, &search)
	require.NoError(p.t, err, lines[2])
	require.Regexp(p.t, `:00.000Z$`, at)
	// The rounding error of rate depends on the offset of the samples from the step.
	require.InDeltaSlice(p.t, []float64{2, 1}, []float64{checkout, search}, 1e-9)
	p.read(`document.querySelector('[aria-label=Step]').focus()`)
	p.press("ArrowUp", 38, "")
	p.await("a point per 30 seconds", `[20, 21].includes(`+points+`) && `+urlParam("g0.res_step")+` === '30'`)
	p.click(".tabs button", "Graph")
	p.click(".tools button", "Exemplars")
	p.click(".u-over .exemplar", "")
	p.await("the trace ID", `document.querySelector('.exemplar-details').innerText.includes('trace_id=abc123')`)
}

func checkTimePicker(p *tab, base string) {
	awaitRange := func(length, end string) {
		p.t.Helper()
		p.await(fmt.Sprintf("a range of %s until %q", length, end), urlParam("g0.range_input")+` === `+quote(length)+` && (`+urlParam("g0.end_input")+` ?? '') === `+quote(end)+
			` && document.querySelector('header select').selectedOptions[0].text === `+quote(length)+` && !document.querySelector('.popover')`)
	}
	const picker = `document.activeElement.name === 'from'`
	p.open(base + "/graph?g0.expr=up")
	p.click(".zone", "Local")
	p.await("the time zone form", `document.activeElement.matches('.popover input')`)
	p.enter("new york")
	p.await("the time zone", `document.querySelector('footer').innerText.includes('America/New_York')`)

	p.click(".from-to", "")
	p.await("the picker", picker)
	p.enter("6h ago")
	p.await("the error", `document.querySelector('.popover .error').innerText.includes('From is not a valid time')`)
	p.retype("now-6h")
	awaitRange("6h", "")

	// 01:10 occurs twice in New York on this day, and 06:10 UTC is the second time.
	p.fill("tt")
	p.await("the picker", picker)
	p.paste("1762056600000")
	p.press("Tab", 9, "")
	p.paste("2025-11-02T06:10:00Z")
	p.enter("")
	awaitRange("2h", "2025-11-02 06:10:00")
	p.fill("tt")
	p.await("the picker", picker+` && document.querySelector('[name=to]').value === '2025-11-02 01:10:00'`)
	p.press("Tab", 9, "")
	p.enter("2025-11-02 01:40")
	awaitRange("2h30m", "2025-11-02 06:40:00")

	p.fill("t")
	p.press("ArrowLeft", 37, "")
	awaitRange("2h30m", "2025-11-02 05:25:00")
	p.await("the shifted range", `document.querySelector('.from-to').innerText.endsWith('01:25')`)
	p.fill("t-")
	awaitRange("5h", "2025-11-02 06:40:00")
	require.Equal(p.t, "true", p.read(`document.querySelector('header').offsetHeight < 60`), "the navigation bar has one line")
}
