package e2e

import (
	"encoding/json"
	"errors"
	"fmt"
	"net/url"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/prometheus/prometheus/prompb"
)

// regions is a dashboard of a folder, with a variable and a row for each of its values.
const regions = `title: Regions
range: 5m
interval: 1s
variables:
- {name: region, title: Region, label: region, match: sales, multi: true, all: true, allValue: .+}
rows:
- panels:
  - {title: Sum of $region, type: number, unit: €, queries: [{expr: 'sum(sales{region=~"$region"})'}]}
  - title: All
    type: table
    queries: [{expr: 'sales{region=~"$region"}'}]
    transformations: [{type: organize, exclude: [__name__], rename: {Value: sales}}]
  - {title: Over time, type: graph, queries: [{expr: sales, legend: '{{region}}'}]}
  - {title: Words, type: text, left: 0, top: 400, text: '**$region** ` + evil + `'}
- title: Region $region
  repeat: region
  collapsed: true
  panels:
  - {title: In $region, type: bar, queries: [{expr: 'sales{region="$region"}'}]}
`

// panelText returns an expression for what the panel with a title says.
func panelText(title string) string {
	return `document.querySelector('[aria-label=` + quote(title) + `].panel').innerText`
}

// below scrolls to the end: panels ask for data once they are near.
const below = `scrollTo(0, 1e6); `

// sell writes sales of two regions, one with a name that is made to harm.
func sell(t *testing.T, base string, north float64) {
	t.Helper()
	req := &prompb.WriteRequest{}
	for region, v := range map[string]float64{"north (a.b)": north, evil: 5} {
		req.Timeseries = append(req.Timeseries, prompb.TimeSeries{
			Labels:  []prompb.Label{{Name: "__name__", Value: "sales"}, {Name: "region", Value: region}},
			Samples: []prompb.Sample{{Value: v, Timestamp: time.Now().UnixMilli()}},
		})
	}
	if status, text := sendV1(t, base, req); status/100 != 2 {
		t.Fatal(status, text)
	}
}

// TestPanels: a file of a folder is listed, opened and drawn live, with its variables and rows;
// what is chosen is in the address; a panel leads to Explore. Labels stay text.
//
//tier:browser
func TestPanels(t *testing.T) {
	t.Parallel()
	folder := t.TempDir()
	for name, text := range map[string]string{"regions.yaml": regions, "bad.yaml": "title: Bad\nrow: []\n"} {
		if err := os.WriteFile(filepath.Join(folder, name), []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	s := servePage(t, t.TempDir(), "--dashboards", folder)
	sell(t, s.base, 10)
	p := newTab(t)
	p.open(s.base + "/dashboards?search=region")
	p.await("the one that fits", `document.querySelectorAll('.dashboards li').length === 1`)
	p.open(s.base + "/dashboards")
	p.await("the fault of a file", `document.querySelector('.dashboards').innerText.includes('unknown key "row"')`)
	p.click(".dashboards a", "Regions")
	p.await("the sum", panelText("Sum of All")+`.includes('15 €')`)
	p.await("the table", panelText("All")+`.includes('north (a.b)')`)
	p.await("no gap above a panel", `document.querySelector('[aria-label="Words"].panel').style.gridRowStart < 40`)
	sell(t, s.base, 20)
	p.await("what came meanwhile", panelText("Sum of All")+`.includes('25 €')`)
	p.await("a row for each of all", `document.querySelectorAll('.band h2').length === 2`)
	p.await("a legend", `document.querySelector('[aria-label="Over time"]').scrollIntoView(); document.querySelectorAll('.key li').length === 2`)
	p.click(".key button", "north")
	p.await("one series alone", `location.search.includes('series-0.2=') && document.querySelector('.graph').ariaLabel.startsWith('Graph of 1 series')`)
	p.read(`scrollTo(0, 0)`)

	p.click(".variables button", "Region")
	p.await("the choices", `document.querySelectorAll('.choices label').length === 3`)
	p.click(".choices label", "north")
	p.await("the sum of one", `location.search.includes('var-region=north') && `+panelText("Sum of north (a.b)")+`.includes('20 €')`)
	p.await("the text of one", panelText("Words")+`.includes(`+quote("north (a.b) "+evil)+`)`)
	p.click(".band h2 button", "Region north")
	p.await("the row's panel", below+panelText("In north (a.b)")+`.includes('20')`)
	if got := p.read(`document.querySelector('.bars i').offsetHeight === document.querySelector('.bars .bar').offsetHeight`); got != "true" {
		t.Error("a bar is not within its line")
	}
	if got := p.read(`document.querySelectorAll('img').length`); got != "0" {
		t.Errorf("a label became %s images", got)
	}

	link := p.read(`location.href`)
	p.open("about:blank")
	p.open(link)
	p.await("the same view from its link", below+panelText("In north (a.b)")+`.includes('20')`)
	p.read(`document.querySelector('[aria-label="Menu for Over time"]').click()`)
	p.await("the menu", `document.activeElement.innerText === 'Open in Explore'`)
	p.read(`document.activeElement.click()`)
	p.await("its query in Explore", `location.pathname === '`+pagePrefix+`/graph' && document.querySelector('.cm-content').innerText === 'sales'`)
	if got := p.read(`faults.join()`); got != "" {
		t.Errorf("the page did what it must not: %s", strings.TrimSpace(got))
	}
}

// TestDashboardOverfull: queries beyond those that the server follows for a page go on too, and the
// page says how.
//
//tier:browser
func TestDashboardOverfull(t *testing.T) {
	t.Parallel()
	folder := t.TempDir()
	text := "title: Full\nrange: 5m\ninterval: 1s\nrows:\n- panels:\n" + strings.Repeat("  - {type: number, width: 4, height: 4, queries: [{expr: sum(sales)}]}\n", 5)
	if err := os.WriteFile(filepath.Join(folder, "full.yaml"), []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
	s := servePage(t, t.TempDir(), "--dashboards", folder, "--live-max-subscriptions", "3", "--live-max-series", "1")
	sell(t, s.base, 10)
	p := newTab(t)
	p.open(s.base + "/dashboards?id=full")
	have := func(text string) string {
		return `[...document.querySelectorAll('.panel')].filter(x => x.innerText.includes(` + quote(text) + `)).length === 5`
	}
	p.await("the value in each panel", have("15"))
	p.await("word of those that are asked", `document.querySelector('main').innerText.includes("queries exceed the live query limits")`)
	sell(t, s.base, 20)
	p.await("what came meanwhile", have("25"))
	p.open(s.base + "/graph?g0.expr=sum(sales)")
	p.await("no such word where few are asked", state+` === 'live' && !document.querySelector('main').innerText.includes("live query limits")`)
	p.open(s.base + "/graph?g0.expr=sales")
	p.await("more series than are followed", `document.querySelectorAll('.legend tbody tr').length === 2 &&
		document.querySelector('main').innerText.includes("1 query exceeds the live query limits") && !document.querySelector('.error')`)
}

// TestDashboardBanner: a dashboard tells of a server that takes no writes, and since when what is shown is
// old, once its own server can't be reached.
//
//tier:browser
func TestDashboardBanner(t *testing.T) {
	t.Parallel()
	// Only the server's own series count, and those of its former address receive no other samples.
	dir := t.TempDir()
	s := servePage(t, dir, "--self-scrape-interval=1h")
	var scrapes []struct {
		Metric map[string]string
		Value  [2]json.Number
	}
	awaitOwnSeries(t, s)
	await(t, "the only scrape", func() error {
		err := query(t.Context(), s.base, "query", url.Values{"query": {"round(timestamp(strandline_read_only) * 1000)"}}, &scrapes)
		if err == nil && len(scrapes) == 0 {
			return errors.New("not stored yet")
		}
		return err
	})
	former := scrapes[0].Metric["instance"]
	scrapedAt, err := scrapes[0].Value[1].Int64()
	if err != nil {
		t.Fatal(err)
	}
	s.kill(t)
	s = servePage(t, dir, "--self-scrape-interval=1s")

	now := time.Now()
	labelsOf := func(instance string) []prompb.Label {
		return []prompb.Label{{Name: "__name__", Value: "strandline_read_only"}, {Name: "instance", Value: instance}, {Name: "job", Value: "strandline"}}
	}
	full := prompb.TimeSeries{Labels: labelsOf(former)}
	for ago := 10 * time.Minute; ago >= 0; ago -= time.Minute {
		v := 0.0
		if ago <= 4*time.Minute {
			v = 1
		}
		full.Samples = append(full.Samples, prompb.Sample{Value: v, Timestamp: now.Add(-ago).UnixMilli()})
	}
	full.Samples = append(full.Samples, prompb.Sample{Value: 1, Timestamp: scrapedAt}) // replaces the scraped value
	foreign := prompb.TimeSeries{Labels: labelsOf("test:9595"), Samples: full.Samples}
	if status, text := sendV1(t, s.base, &prompb.WriteRequest{Timeseries: []prompb.TimeSeries{full, foreign}}); status/100 != 2 {
		t.Fatal(status, text)
	}
	p := newTab(t)
	p.open(s.base + "/dashboards?id=go")
	p.await("word of the full disk", `document.querySelector('.banner').innerText.includes('`+former+` is rejecting writes because its disk is almost full (since ')`)
	if strings.Contains(p.read(`document.querySelector('.banner').innerText`), "test:9595") {
		t.Error("the banner reports another installation")
	}
	p.await("data", `document.querySelectorAll('.key li').length > 0`)
	s.kill(t)
	p.await("word of the break", `document.querySelector('.banner').innerText.includes("is unreachable. Showing data as of ")`)
	if strings.Contains(p.read(`document.body.innerText`), "Values as of") {
		t.Error("current values have a notice about their age")
	}
	// The extra minute exceeds a step, by which the last point can be in the future.
	p.read(`{ const now = Date.now; Date.now = () => now() + 3660000 }`)
	// Each online event causes a connection attempt, an error page from the proxy, and a redraw.
	p.await("the age of the values", `dispatchEvent(new Event('online'));
		/Values as of .* \(1h ago\)/.test(document.querySelector('.panel:has(.key li)').innerText)`)
	p.await("a panel that had not loaded", below+panelText("Threads")+`.includes('Waiting for the server, which is unreachable')`)
}

// set types text into the form field with the label, and leaves the field. In a list, it selects that value.
func (p *tab) set(form, label, text string) {
	p.t.Helper()
	field := `[...document.querySelector('form[aria-label=` + form + `]').querySelectorAll('label')].find(l => l.innerText.startsWith(` + quote(label) + `)).control`
	if p.read(field+`.matches('select')`) == "true" {
		p.read(`{ const l = ` + field + `; l.value = ` + quote(text) + `; l.dispatchEvent(new Event('change', { bubbles: true })) }`)
		return
	}
	p.read(`{ const l = ` + field + `; l.focus(); l.select() }`)
	p.press("Backspace", 8, "")
	p.fill(text)
	p.press("Tab", 9, "")
}

// TestDashboardEditor: a dashboard is made, its panel moved by keys, saved and kept over a reload of the
// changes; who saves what somebody else has changed meanwhile is told, and may keep both. Grafana's file
// opens with the list of what is missing.
//
//tier:browser
func TestDashboardEditor(t *testing.T) {
	t.Parallel()
	s := servePage(t, t.TempDir())
	sell(t, s.base, 10)
	p := newTab(t)
	p.open(s.base + "/dashboards")
	p.await("the list", `document.querySelectorAll('.dashboards li').length > 1`)
	p.click("button", "New")
	p.await("an empty dashboard", `document.querySelector('.editbar') !== null`)
	p.click("button", "Settings")
	p.await("the settings", `document.querySelector('form.edit') !== null`)
	p.click(".editbar label .what", "Dashboard title")
	p.retype("Mine")
	p.await("its title", `document.querySelector('h1').innerText.includes('Mine')`)
	p.click("button", "Add panel")
	p.await("the panel's form", `document.querySelector('[aria-label="Panel"] .cm-content') !== null`)
	p.set("Panel", "Title", "Sum")
	p.set("Panel", "Unit", "€")
	p.editAll(`[aria-label="Panel"] .cm-content`)
	p.enter("sum(sales)")
	p.await("the new query's value", panelText("Sum")+`.includes('15 €')`)
	p.set("Panel", "Visualization", "number")
	p.click("summary", "Value mappings")
	p.click("button", "Add mapping")
	p.await("a mapping", `document.querySelector('[aria-label="mapping 1"]') !== null`)
	p.set("Panel", "Value", "15")
	p.set("Panel", "Display text", "fifteen")
	p.await("the text of the mapping", panelText("Sum")+`.includes('fifteen')`)
	p.read(`document.querySelector('[aria-label="Remove mapping 1"]').click()`)
	p.await("the number again", panelText("Sum")+`.includes('15 €')`)
	p.click("summary", "Overrides")
	p.click("button", "Add override")
	p.await("an override", `document.querySelector('[aria-label="override 1"]') !== null`)
	p.set("Panel", "Series or column", "Sum")
	p.set("Panel", "Display name", "Sum of all")
	p.set("Panel", "Visualization", "graph")
	p.click("h1 a", "Mine")
	p.await("all panels", `document.querySelector('.grip') !== null`)
	p.read(`document.querySelector('.grip').focus()`)
	p.read(`document.activeElement.dispatchEvent(new KeyboardEvent('keydown', { key: 'ArrowRight', shiftKey: true, bubbles: true }))`)
	p.await("a wider panel", `document.querySelector('.panel').style.gridColumn === '1 / span 13'`)
	p.press("ArrowRight", 39, "")
	p.await("a moved one", `document.querySelector('.panel').style.gridColumn === '2 / span 13'`)
	p.reload()
	p.await("the changes after a reload", `document.querySelector('.grip') && document.querySelector('.panel').style.gridColumn === '2 / span 13'`)
	folder := t.TempDir()
	p.call("Page.setDownloadBehavior", map[string]any{"behavior": "allow", "downloadPath": folder})
	p.click("button", "Export")
	await(t, "the file of what is not saved", func() error {
		files, err := filepath.Glob(filepath.Join(folder, "new-*.yaml"))
		if err != nil || len(files) != 1 {
			return fmt.Errorf("%v, there are %v", err, files)
		}
		text, err := os.ReadFile(files[0])
		if err == nil && (!strings.HasPrefix(string(text), "title: Mine\n") || !strings.Contains(string(text), "- expr: sum(sales)\n") ||
			!regexp.MustCompile(`overrides:\s+- name: Sum\s+title: Sum of all\n`).Match(text)) {
			err = fmt.Errorf("it has %s", text)
		}
		return err
	})
	p.click("button", "Save")
	p.await("the saved one", `!document.querySelector('.editbar') && `+panelText("Sum")+`.includes('15 €')`)

	id := p.read(`new URLSearchParams(location.search).get('id')`)
	p.click("button", "Edit")
	p.await("changes again", `document.querySelector('.grip') !== null`)
	const theirs = "../../../server/dashboards/shipped/go.yaml"
	if out, err := run(t, "dashboard", "import", theirs, "--id", id, "--replace", "--server", s.base); err != nil {
		t.Fatalf("%v\n%s", err, out)
	}
	p.click("button", "Save")
	p.await("word of the other's change", `document.querySelector('.editbar').innerText.includes('Someone else')`)
	p.click("button", "Keep both")
	p.await("a second one", `!document.querySelector('.editbar') && !location.search.includes(`+quote(id)+`) && `+panelText("Sum")+`.includes('15 €')`)

	p.open(s.base + "/dashboards")
	p.await("both", `['Mine', 'Go process'].every(x => document.querySelector('.dashboards')?.innerText.includes(x))`)
	file, err := os.ReadFile("../../../server/dashboards/grafana/testdata/today.json")
	if err != nil {
		t.Fatal(err)
	}
	p.read(`{ const files = new DataTransfer(); files.items.add(new File([` + quote(string(file)) + `], 'today.json'))
		dispatchEvent(new DragEvent('drop', { dataTransfer: files, cancelable: true })) }`)
	p.await("Grafana's dashboard", `document.querySelector('.taken').innerText.includes('sortBy')`)
	if got := p.read(`faults.join()`); got != "" {
		t.Errorf("the page did what it must not: %s", got)
	}
}

//tier:browser
func TestServerDashboardIgnoresOtherServers(t *testing.T) {
	t.Parallel()
	s := servePage(t, t.TempDir(), "--self-scrape-interval=1s")
	awaitOwnSeries(t, s)

	var request prompb.WriteRequest
	for _, name := range []string{"strandline_head_series", "strandline_read_only"} {
		request.Timeseries = append(request.Timeseries, prompb.TimeSeries{
			Labels:  []prompb.Label{{Name: "__name__", Value: name}, {Name: "instance", Value: "test:9595"}, {Name: "job", Value: "strandline"}},
			Samples: []prompb.Sample{{Value: 1, Timestamp: time.Now().Add(-time.Minute).UnixMilli()}},
		})
	}
	if status, text := sendV1(t, s.base, &request); status/100 != 2 {
		t.Fatal(status, text)
	}

	p := newTab(t)
	p.open(s.base + "/dashboards?id=server")
	p.await("that the server accepts writes", `/Accepting writes[^A-Za-z]*Yes/.test(document.querySelector('main').innerText)`)
}

// awaitOwnSeries waits until a server has recorded which series are its own.
func awaitOwnSeries(t *testing.T, s *strandline) {
	await(t, "the record of the own series", func() error {
		var matchers []struct{}
		if err := getJSON(t.Context(), s.base+"/api/v1/status/own_series", &matchers); err != nil || len(matchers) > 0 {
			return err
		}
		return errors.New("not stored yet")
	})
}
