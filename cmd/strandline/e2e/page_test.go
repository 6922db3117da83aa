package e2e

import (
	"encoding/json"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/prometheus/prometheus/prompb"
)

// evil is a label value that would run a script if a page took it for HTML.
const evil = `<img src=x onerror=alert(1)>`

// until is the time up to which the page's graph goes.
const until = `document.querySelector('.graph').ariaLabel.match(/until (.*?);/)[1]`

const state = `document.querySelector('.state').innerText`

// refusedRequests lists the page's requests that got an error, which a browser writes to its console.
const refusedRequests = `performance.getEntriesByType('resource').filter(r => r.responseStatus >= 400).map(r => r.name).join()`

// linked returns an Alertmanager that passes on the link of the first alert it is told.
func linked(t *testing.T) (*httptest.Server, <-chan string) {
	links := make(chan string, 1)
	s := httptest.NewServer(http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
		var alerts []struct{ GeneratorURL string }
		if json.NewDecoder(r.Body).Decode(&alerts) != nil || len(alerts) == 0 {
			return
		}
		select {
		case links <- alerts[0].GeneratorURL:
		default:
		}
	}))
	t.Cleanup(s.Close)
	return s, links
}

// TestPage: in a real browser a typed query is drawn and goes on, also after the server was killed,
// without a gap; late samples change what is there; labels stay text, and the link of an alert shows its expression.
//
//tier:browser
func TestPage(t *testing.T) {
	t.Parallel()
	manager, links := linked(t)
	rules := filepath.Join(t.TempDir(), "rules.yml")
	if err := os.WriteFile(rules, []byte("groups:\n- name: g\n  interval: 1s\n  rules:\n  - alert: Harm\n    expr: harm > 1\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	addr, dir := freeAddr(t), t.TempDir()
	base := prefixProxy(t, addr)
	args := withAdmin(t, "--rule-files", rules, "--alertmanagers", manager.URL, "--external-url", base)
	s := serveAt(t, addr, dir, args...)
	write := func(v float64, ago time.Duration) {
		t.Helper()
		if status, text := sendV1(t, base, &prompb.WriteRequest{Timeseries: []prompb.TimeSeries{{
			Labels:  []prompb.Label{{Name: "__name__", Value: "harm"}, {Name: "text", Value: evil}},
			Samples: []prompb.Sample{{Value: v, Timestamp: time.Now().Add(-ago).UnixMilli()}},
		}}}); status/100 != 2 {
			t.Fatal(status, text)
		}
	}
	write(42, time.Minute)

	p := newTab(t)
	p.open(base + "/graph")
	p.await("the editor", `document.activeElement.matches('.cm-content')`)
	const offered = `document.querySelector('.cm-tooltip-autocomplete')?.innerText ?? ''`
	p.fill("hrm")
	p.await("the metric among those offered", `(`+offered+`).includes('harm')`)
	p.editAll(`.cm-content`)
	p.fill(`harm{text="im`) // the editor closes brackets and quotes
	p.await("the value among those offered", `(`+offered+`).includes(`+quote(evil)+`)`)
	p.editAll(`.cm-content`)
	p.enter("harm")
	p.await("the series", `document.querySelector('.legend tbody').innerText.includes('42')`)
	if got := p.read(`document.querySelector('.legend tbody th').innerText`); !strings.Contains(got, evil) {
		t.Errorf("the legend has %q", got)
	}
	if got := p.read(`document.querySelectorAll('img').length + location.search`); !strings.HasPrefix(got, "0?g0.expr=harm&") {
		t.Errorf("images and address: %s", got)
	}
	goesOn := func() {
		t.Helper()
		p.await("the word live", state+` === 'live'`)
		last := p.read(until)
		p.await("new steps", until+` !== `+quote(last))
	}
	goesOn()

	tab := func(name string) {
		t.Helper()
		p.read(`[...document.querySelectorAll('.tabs button')].find(b => b.innerText === '` + name + `').click()`)
	}
	const olds = `[...document.querySelectorAll('.values tbody td')].filter(d => d.innerText === '42').length`
	tab("Values")
	p.await("the values", olds+` > 10`)
	before := p.read(olds)
	write(43, 20*time.Second)
	p.await("corrected steps", olds+` < `+before)
	tab("Graph")

	s.kill(t)
	p.await("word of the break", state+`.startsWith('reconnecting')`)
	serveAt(t, addr, dir, args...)
	goesOn()
	tab("Values")
	p.await("the values", `document.querySelectorAll('.values tbody td').length > 10`)
	if got := p.read(`[...document.querySelectorAll('.values tbody td')].map(d => d.innerText).join(' ')`); strings.Contains(strings.TrimRight(got, "– "), "–") {
		t.Errorf("there is a gap: %s", got)
	}

	select {
	case link := <-links:
		p.open(link)
	case <-time.After(patience):
		t.Fatal("no alert came")
	}
	p.awaitText(".detail-head", "Harm", "Active since")
	p.click(".detail-page .expression", "harm")
	p.await("what the alert measures", `document.querySelector('.cm-content').innerText === 'harm' && location.search.includes('g0.limit=1&') && document.querySelector('.legend tbody').innerText.includes('43')`)
	p.await("the alert among the events", `document.querySelector('.events').innerText.includes('alert Harm') && document.querySelector('.events').innerText.includes(`+quote(evil)+`)`)
	if got := p.read(`faults.join()`); got != "" {
		t.Errorf("the page did what it must not: %s", got)
	}
}

// quote writes a text as JavaScript does.
func quote(s string) string {
	b, _ := json.Marshal(s) // a string can't fail
	return string(b)
}

// TestPageLinks: a link that Prometheus' page could have made opens with its state; an error stands
// beside its query; back and forward lead through the states.
//
//tier:browser
func TestPageLinks(t *testing.T) {
	t.Parallel()
	addr, dir, args := freeAddr(t), t.TempDir(), withAdmin(t)
	s := behindProxy(t, serveAt(t, addr, dir, args...))
	p := newTab(t)
	p.open(s.base + "/query?g0.expr=vector(2)&g0.range_input=1h&g0.end_input=2020-02-02%2010%3A00%3A00&g0.tab=graph&g1.expr=vector(3&g2.expr=vector(4)")
	const rows = `document.querySelectorAll('.legend tbody tr').length`
	p.await("two series of the past", rows+` === 2 && `+state+`.startsWith('paused') && document.querySelector('header select').value === '3600'`)
	p.await("the error", `document.querySelectorAll('.query')[1].innerText.includes('unclosed left parenthesis')`)
	p.read(`document.querySelector('.state').click()`)
	p.await("live", state+` === 'live' && !location.search.includes('end_input') && `+rows+` === 2`)
	p.read(`document.querySelector('[aria-label="Remove query C"]').click()`)
	p.await("one series less", rows+` === 1`)
	p.read(`history.go(-2)`)
	p.await("the past again", rows+` === 2 && `+state+`.startsWith('paused')`)
	p.read(`history.forward()`)
	p.await("live again", rows+` === 2 && `+state+` === 'live'`)

	p.read(`document.querySelector('.state').click()`)
	p.await("a pause", state+`.startsWith('paused')`)
	s.kill(t) // nothing live is shown, and nothing needs the connection
	serveAt(t, addr, dir, args...)
	p.read(`document.querySelector('.state').click()`)
	p.await("a new connection", rows+` === 2 && `+state+` === 'live'`)
	p.click(".tools button", "Share")
	p.click(".share-link label", "Lock time range")
	p.await("a link with a fixed range", `document.querySelector('.share-link input').value.includes('g0.end_input=')`)
	p.awaitReload(func() { p.open(p.read(`document.querySelector('.share-link input').value`)) })
	p.await("the shared view", rows+` === 2 && `+state+`.startsWith('paused')`)
	if got := p.read(`faults.join()`); got != "" {
		t.Errorf("the page did what it must not: %s", got)
	}
	p.open(s.base + "/graph?g0.expr=vector(2)&g0.end_input=2020-02-02T10:00:00")
	p.await("the button", `document.querySelector('.tools')?.innerText.includes('What else changed?')`)
	p.read(`[...document.querySelectorAll('.tools button')].find(b => b.innerText === 'What else changed?').click()`)
	p.awaitText(".changes", "too little data before the time range")
}

// TestPageDrawsOnce: a graph that comes into view is drawn once. Of a thousand lines, each time counts.
//
//tier:browser
func TestPageDrawsOnce(t *testing.T) {
	t.Parallel()
	s := servePage(t, t.TempDir())
	p := newTab(t)
	p.open(s.base + "/graph?g0.expr=vector(2)&g0.tab=values&g0.end_input=2020-02-02T10:00:00")
	p.await("the values", `document.querySelectorAll('.values tbody td').length > 10`)
	p.read(`{ window.drawn = 0; const clear = CanvasRenderingContext2D.prototype.clearRect
		CanvasRenderingContext2D.prototype.clearRect = function (...at) { drawn++; clear.apply(this, at) } }`)
	p.click(".tabs button", "Graph")
	p.await("the graph", `drawn > 0`)
	p.read(`requestAnimationFrame(() => requestAnimationFrame(() => requestAnimationFrame(() => window.settled = true))); 0`)
	p.await("three frames", `window.settled === true`)
	if got := p.read(`drawn`); got != "1" {
		t.Errorf("the graph was drawn %s times", got)
	}
}

// TestPageHeatmap: beside the pointer stands how much fell into the bucket under it.
//
//tier:browser
func TestPageHeatmap(t *testing.T) {
	t.Parallel()
	s := servePage(t, t.TempDir())
	req := &prompb.WriteRequest{}
	for le, v := range map[string]float64{"1": 2, "2": 5, "+Inf": 5} {
		req.Timeseries = append(req.Timeseries, prompb.TimeSeries{
			Labels:  []prompb.Label{{Name: "__name__", Value: "sizes_bytes_bucket"}, {Name: "le", Value: le}},
			Samples: []prompb.Sample{{Value: v, Timestamp: time.Now().Add(-2 * time.Minute).UnixMilli()}},
		})
	}
	if status, text := sendV1(t, s.base, req); status/100 != 2 {
		t.Fatal(status, text)
	}
	p := newTab(t)
	p.open(s.base + "/graph?g0.expr=sizes_bytes_bucket&g0.range_input=1m&g0.tab=heatmap")
	p.await("the heatmap", `document.querySelectorAll('.legend tbody tr').length === 3 && document.querySelector('.u-over') !== null`)
	p.awaitTooltip("the middle bucket", `tip.endsWith('1 B to 2 B: 3 of 5, 60 %')`)
	if got := p.read(`document.querySelector('.legend tbody').innerText`); strings.Contains(got, " B") {
		t.Errorf("counts have a unit: %s", got)
	}
}

// TestPageBrowse: a metric can be found by its help text and opened, and appears under Cardinality.
//
//tier:browser
func TestPageBrowse(t *testing.T) {
	t.Parallel()
	s := servePage(t, t.TempDir())
	if status, text := sendV1(t, s.base, &prompb.WriteRequest{
		Timeseries: []prompb.TimeSeries{{
			Labels:  []prompb.Label{{Name: "__name__", Value: "harm"}, {Name: "text", Value: evil}},
			Samples: []prompb.Sample{{Value: 42, Timestamp: time.Now().UnixMilli()}},
		}},
		Metadata: []prompb.MetricMetadata{{Type: prompb.MetricMetadata_GAUGE, MetricFamilyName: "harm", Help: "What " + evil + " does.", Unit: "seconds"}},
	}); status/100 != 2 {
		t.Fatal(status, text)
	}
	p := newTab(t)
	p.open(s.base + "/browse")
	p.await("the metric", `document.querySelector('.metrics tbody').innerText.includes('harm')`)
	p.read(`document.querySelector('.search').select()`)
	p.fill("does what")
	p.await("the metric by its help", `location.search === '?q=does+what' && document.querySelector('.metrics tbody').innerText.includes(`+quote(evil)+`)`)
	p.read(`document.querySelector('.metrics a').click()`)
	p.await("its label", `document.querySelector('.metric tbody').innerText.includes(`+quote(evil)+`) && document.querySelector('.metric h1').innerText === 'harm'`)
	p.read(`[...document.querySelectorAll('.tabs button')].find(b => b.innerText === 'Cardinality').click()`)
	p.await("the cardinality statistics", `document.querySelector('.breadcrumbs').innerText.includes('harm') && /text.*new/.test(document.querySelector('.growth').innerText)`)
	p.open(s.base + "/graph?g0.expr=sum(harm)")
	p.await("the unit of its metadata", `document.querySelector('.legend tbody')?.innerText.includes('42 s')`)
	if got := p.read(`document.querySelectorAll('img').length + faults.join()`); got != "0" {
		t.Errorf("images and faults: %s", got)
	}
}

// TestPageRunbookLink follows the runbook link of an alert, from outside and from within the web UI.
//
//tier:browser
func TestPageRunbookLink(t *testing.T) {
	t.Parallel()
	s := servePage(t, t.TempDir())
	link := s.base + "/manual?page=runbooks&at=jobfailed"
	const arrived = `location.search === '?page=runbooks&at=jobfailed' && document.getElementById('jobfailed') !== null` +
		` && document.querySelector('.manual [aria-label=Repair] [aria-current=page]') !== null`
	p := newTab(t)
	p.open(link)
	p.await("the runbook", arrived)

	p.open(s.base + "/manual")
	p.await("the list of pages", `location.search === '' && document.querySelector('.manual nav a') !== null`)
	p.read(`{ const a = document.querySelector('.manual nav a'); a.href = ` + quote(link) + `; a.click() }; ''`)
	p.await("the runbook after a click", arrived)
}

// TestPageFind: Ctrl-K leads to a metric, a setting in the manual and a dashboard, by keyboard alone.
//
//tier:browser
func TestPageFind(t *testing.T) {
	t.Parallel()
	s := servePage(t, t.TempDir(), "--self-scrape-interval=1s")
	p := newTab(t)
	p.open(s.base)
	p.awaitText(".overview", "Send data")
	for _, x := range []struct{ typed, kind, there string }{
		{"gorout", "Metric", `location.search === '?metric=go_goroutines' && document.querySelector('.metric h1').innerText === 'go_goroutines'`},
		{"min-free", "Setting", `location.search.startsWith('?page=configuration') && document.querySelector('.markdown').innerText.includes('min-free-bytes')`},
		{"node exporter", "Dashboard", `location.pathname === '` + pagePrefix + `/dashboards' && document.querySelector('h1') !== null`},
	} {
		p.await("the page", `document.readyState === 'complete' && document.querySelector('.find') !== null`)
		press := `dispatchEvent(new KeyboardEvent('keydown', {key: 'k', ctrlKey: true, bubbles: true}))`
		p.await("the dialog", press+`; document.activeElement.matches('dialog input')`)
		p.fill(x.typed)
		// The results of an earlier keystroke remain visible until the server responds.
		p.await(x.typed, `document.querySelector('dialog li[aria-selected=true] i')?.innerText === `+quote(x.kind)+
			` && document.querySelector('dialog li[aria-selected=true] b').innerText.toLowerCase().includes(`+quote(x.typed)+`)`)
		p.enter("")
		p.await(x.typed, x.there)
	}
	if got := p.read(`faults.join() + ` + refusedRequests); got != "" {
		t.Errorf("the page did what it must not: %s", got)
	}
}
