package e2e

import (
	"fmt"
	"net/url"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

const valuesDashboard = `title: Values
range: 5m
variables:
- {name: host, label: host, match: disk_bytes}
- {name: zone, values: [east, west], multi: true, all: true}
- {name: note, textbox: pkg.__init__}
rows:
- panels:
  - {title: Host $host, type: number, unit: integer, queries: [{expr: 'count(disk_bytes{host="$host"})', instant: true}]}
  - {title: Gauges, type: gauge, unit: percent, queries: [{expr: 'disk_bytes / 1e10'}]}
  - {title: Wide gauges, type: gauge, width: 8, unit: percent, queries: [{expr: 'disk_bytes / 1e10'}]}
  - {title: Note, type: text, width: 8, height: 4, text: '**$note**'}
  - title: Disks
    type: table
    width: 8
    unit: decimal bytes
    queries: [{expr: disk_bytes}, {expr: 2 * disk_bytes}, {expr: 3 * disk_bytes}]
  - title: Three
    type: graph
    queries: [{expr: vector(1), legend: load}, {expr: vector(2), legend: load}, {expr: vector(3), legend: load}]
    overrides: [{query: A, unit: apples}, {query: B, unit: beans}, {query: C, unit: cars}]
  - {title: Spacer, type: text, height: 40, text: ' '}
`

// TestDashboardValues checks the figures of results that exceed the limits on series, and edits that must keep panels correct.
//
//tier:browser
func TestDashboardValues(t *testing.T) {
	t.Parallel()
	s := servePage(t, t.TempDir())
	var w gaugeWriter
	for pod := range 120 {
		for le := 1; le <= 12; le++ {
			w.add("wait_bucket", time.Minute, float64(le), "le", fmt.Sprint(le), "pod", fmt.Sprint(pod))
		}
	}
	for i := 2; i <= 4; i++ {
		w.add("disk_bytes", time.Minute, 270_553_174_016, "host", fmt.Sprint("web-", i, ".example.com"))
	}
	w.send(t, s.base)

	file := filepath.Join(t.TempDir(), "values.yaml")
	require.NoError(t, os.WriteFile(file, []byte(valuesDashboard), 0o600))
	out, err := run(t, "dashboard", "import", file, "--server", s.base)
	require.NoError(t, err, out)

	p := newTab(t)
	p.resize(1280, 900)
	checkAllSeriesCount(p, s.base)
	checkPanelDisplay(p, s.base)
	checkPanelEdits(p)
	checkUnchangedDraft(p)
	checkPanelFromExplore(p, s.base)
	checkTokensWithoutHistory(p, s.base)
	require.Empty(t, p.read(`faults.join()`))
}

func checkAllSeriesCount(p *tab, base string) {
	p.open(base + "/graph?g0.expr=wait_bucket&g0.range_input=30s&g0.step_input=15&g0.tab=heatmap")
	p.awaitText(".query", "The heatmap includes all 1,440 series")
	p.awaitTooltip("an even bucket", `tip.includes(': 120 of 1440')`)
	require.Equal(p.t, 1440, strings.Count(p.downloadCSV(".tools button", "Explore.csv")[0], "wait_bucket"))

	p.click(".tabs button", "Table")
	require.Len(p.t, p.downloadCSV(".instant button", "Explore.csv"), 1+1440)

	// Each value has 120 series, so the highest 1,000 reach down to 4.
	p.click(".instant th button", "Value")
	p.await("the lowest of the highest 1,000 values", `document.querySelector('.instant tbody tr:nth-child(1000) td:last-child').innerText === '4'`)

	p.open(base + "/graph?g0.expr=vector(1)&g1.expr=" + url.QueryEscape("rate(1)"))
	p.await("the failure of query B", `document.querySelector('[aria-label="Query B"] .error') !== null`)
	p.click(".tools button", "Download CSV")
	p.awaitText("main", "The file would be incomplete")
}

func checkPanelDisplay(p *tab, base string) {
	p.open(base + "/dashboards?id=values")
	p.awaitNumber("Host web-2.example.com", "1")
	p.awaitText("[aria-label=Note] strong", "pkg.__init__")
	p.awaitText("[aria-label=Disks]", "web-2.example.com", "270.553 GB")
	p.await("bars in the small gauge panel, and arcs in the wide one", `document.querySelectorAll('[aria-label=Gauges] .bar').length === 3 &&
		document.querySelectorAll('[aria-label="Wide gauges"] .gauge').length === 3`)
	p.await("three series", panelText("Three")+`.includes('3 cars')`)
	if *screenshots != "" {
		p.screenshot(filepath.Join(*screenshots, "dashboard-values.png"))
	}
	p.click(`[aria-label="Menu for Three"]`, "")
	require.Equal(p.t, "Time,A: load,B: load,C: load", p.downloadCSV(".items button", "Three.csv")[0])

	// A new host becomes the default, but not for the recipient of an earlier link.
	p.click("button", "Share")
	p.await("the link", `!!document.querySelector('.share-link input')`)
	link := p.read(`document.querySelector('.share-link input').value`)
	var w gaugeWriter
	w.add("disk_bytes", time.Minute, 1, "host", "web-1.example.com")
	w.send(p.t, base)
	p.awaitReload(func() { p.open(link) })
	p.awaitNumber("Host web-2.example.com", "1")

	const markup = "[Sign in](https://example.com)"
	p.open(base + "/dashboards?id=values&var-host=web-3.example.com&var-note=" + url.QueryEscape(markup))
	p.awaitText("[aria-label=Note] strong", markup)
	require.Equal(p.t, "0", p.read(`document.querySelectorAll('.markdown a').length`))
}

func checkPanelEdits(p *tab) {
	p.click(".title button", "Edit")
	p.click("button", "Settings and variables")
	p.await("the settings", `!!document.querySelector('.variable')`)
	p.set("Dashboard", "Variable name", "zone")
	p.click(".editbar button", "Save")
	p.awaitText(".editbar", "Another variable has this name", "Correct the field “Variable name”")
	p.set("Dashboard", "Variable name", "server")
	p.await("the selection under the new name", `location.search.includes('var-server=web-3')`)
	p.click("button", "Settings and variables")
	p.awaitNumber("Host web-3.example.com", "1")

	p.click(`[aria-label="Menu for Three"]`, "")
	p.click(".items a", "Edit")
	p.doubleClick(`[aria-label="Remove query A"]`, "", `document.querySelectorAll('.panel-editor .query').length === 2`)
	p.await("the overrides of the other queries", `/2 beans.*3 cars/s.test(`+panelText("Three")+`)`)

	const maxField = `[...document.querySelectorAll('.options label')].find(l => l.innerText.startsWith('Max')).control`
	p.read(maxField + `.focus()`)
	p.fill("abc")
	p.click(".editbar button", "Back to dashboard")
	p.click(".editbar button", "Save")
	p.awaitText(".editbar", "Correct the field “Max”")
	p.retype("10")

	p.click("summary", "Size and repetition")
	for _, repeat := range []string{"zone", "server", "zone"} {
		p.set("Panel", "Repeat by", repeat)
		p.await("the editor after repeating by "+repeat, elementWithText(".panel-editor label", "Repeat by")+`.control.value === `+quote(repeat))
	}
	p.click(".editbar button", "Save")
	p.await("the saved dashboard", editorClosed+` && document.querySelectorAll('[aria-label=Three].panel').length === 2`)
}

// checkUnchangedDraft leaves the editor without a change. A remaining draft would hide the versions that others save.
func checkUnchangedDraft(p *tab) {
	p.click(".title button", "Edit")
	p.await("the editor", editorOpen)
	p.click("header nav a", "Targets")
	p.awaitText("main", "no scrape jobs")
	p.read(`history.back()`)
	p.await("the saved dashboard", editorClosed)
}

func checkTokensWithoutHistory(p *tab, base string) {
	p.call("Network.enable", map[string]any{})
	p.call("Network.setBlockedURLs", map[string]any{"urls": []string{"*/api/v1/query"}})
	p.open(base + "/cluster")
	p.awaitText("[aria-label=Tokens]", "last use on this node since it started")
}

func checkPanelFromExplore(p *tab, base string) {
	p.open(base + "/graph?g0.expr=vector(7)&g1.expr=vector(7000)&g1.axis=own")
	p.click(".tools button", "Add to dashboard")
	p.await("the list of dashboards", `!!document.querySelector('option[value=values]')`)
	p.set(`"Add to dashboard"`, "Dashboard", "values")
	p.doubleClick("form.subscribe button", "Add", editorOpen)
	p.await("one new panel on the screen", `(all => all.length === 1 && scrollY > 0 && all[0].getBoundingClientRect().bottom <= innerHeight)(
		document.querySelectorAll('[aria-label="vector(7)"].panel'))`)
	p.await("an axis for each query", `document.querySelectorAll('[aria-label="vector(7)"].panel .u-axis').length === 3`)
}
