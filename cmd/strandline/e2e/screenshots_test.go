package e2e

import (
	"encoding/json"
	"flag"
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/prometheus/prometheus/prompb"
	"github.com/stretchr/testify/require"

	"github.com/strandline-db/strandline/cluster"
)

var screenshots = flag.String("screenshots", "", "the folder that TestScreenshots writes to")

// views are what TestScreenshots takes: an address, and what is true once all is there. The demo serves them unless the
// address names another server. The views that require its incident come first, because it lasts only six minutes.
var views = []struct{ name, path, ready string }{
	{"overview", "", `document.querySelector('.card .u-over') !== null && document.querySelector('.board-preview')?.innerText.includes('Loading') === false && document.querySelector('.board-preview .spark') !== null`},
	{"dashboard", "dashboards?id=shop", `document.querySelectorAll('.panel b').length > 8 && ` + state + ` === 'live'`},
	{"alert-page", "alerts?search=HighErrorRate", `document.querySelector('.detail-page .legend') !== null || (document.querySelector('.details a') ?? document.querySelector('.row[aria-expanded=false]'))?.click()`},
	{"changes", "alerts?search=HighErrorRate", `document.querySelector('.changes tbody tr')?.innerText.includes('db_rows_locked') || (document.querySelector('.other-changes a') ?? document.querySelector('.details a') ?? document.querySelector('.row[aria-expanded=false]'))?.click()`},
	{"alerts", "alerts", `document.querySelectorAll('.row').length > 1 && document.querySelectorAll('.strip path:last-child[d^=M]').length > 0`},
	{"alert", "alerts?search=HighErrorRate", `document.querySelector('.row')?.ariaExpanded === 'true' && document.querySelector('.details').innerText.includes('Fired') || document.querySelector('.row[aria-expanded=false]')?.click()`},
	{"start", "graph", `document.querySelector('.start') !== null`},
	{"explore", "graph?g0.expr=sum%20by%20(service)%20(rate(http_requests_total%5B5m%5D))&g0.range_input=1h", `document.querySelectorAll('.legend tbody tr').length === 4 && ` + state + ` === 'live'`},
	{"before", "graph?g0.expr=sum%20by%20(service)%20(rate(http_requests_total%5B5m%5D))&g0.range_input=30m&before=1h", `document.querySelectorAll('.legend tbody tr').length === 4 && !document.querySelector('.legend').innerText.includes('–')`},
	{"incident", "graph?g0.expr=sum%20by%20(service)%20(rate(http_requests_total%5B5m%5D))%20%3E%20100&g0.tab=1&since={an hour ago}", `document.querySelectorAll('.events tbody tr').length > 0 && document.querySelectorAll('.legend tbody tr').length === 4`},
	{"explain", "graph?g0.expr=sum%20by%20(service)%20(shop_orders_total)%20%2F%20http_requests_total", `document.querySelector('.expression-tree table') !== null || document.querySelector('.facts [aria-expanded=false]')?.click()`},
	{"heatmap", "graph?g0.expr=sum%20by%20(le)%20(rate(http_request_duration_seconds_bucket%5B5m%5D))&g0.range_input=1h&g0.tab=heatmap", `document.querySelectorAll('.legend tbody tr').length === 9`},
	{"metrics", "browse?q=http", `document.querySelectorAll('.metrics .spark').length >= 2 || innerWidth < 640 && document.querySelectorAll('.metrics tbody tr').length > 2`},
	{"metric", "browse?metric=http_requests_total", `document.querySelectorAll('.metric tbody tr').length === 3`},
	{"sizes", "{jump}/browse?show=size&range=1h", `document.querySelectorAll('.sizes table').length === 4 && document.querySelectorAll('.legend tbody tr').length >= 2`},
	{"cost", "{jump}/browse?show=cost&drop_metric=logins&drop_label=user_id", `document.querySelector('.costs tbody tr') !== null && document.querySelector('.collisions') !== null`},
	{"cardinality-labels", "{jump}/browse?show=size&range=1h&filter=__name__%3Dlogins", `document.querySelectorAll('.growth tbody tr').length === 2 && document.querySelector('.u-over') !== null`},
	{"cardinality-values", "{jump}/browse?show=size&range=1h&filter=__name__%3Dlogins&label=service", `document.querySelectorAll('.legend tbody tr').length === 2`},
	{"create-alert", "graph?g0.expr=sum%20by%20(service)%20(rate(http_requests_total%5B5m%5D))%20%3E%20120", `document.querySelector('.backtest table') !== null || document.querySelector('[title^="Create alert"][aria-expanded=false]')?.click()`},
	{"silence", "{jump}/alerts", `document.querySelector('.details form') !== null || (document.querySelector('.details p:last-child button') ?? document.querySelector('.row[aria-expanded=false]'))?.click()`},
	{"dashboards", "dashboards", `document.querySelectorAll('.dashboards li').length > 5`},
	{"panel", "dashboards?id=shop&panel=1.0", `document.querySelectorAll('.key li').length === 4`},
	{"annotations", "dashboards?id=shop&range=3h", `document.querySelector('.annotations .events') !== null || document.querySelector('.annotations [aria-expanded=false]')?.click()`},
	{"kiosk", "dashboards?id=shop&kiosk", `document.querySelectorAll('.panel b').length > 8 && ` + state + ` === 'live'`},
	{"share", "dashboards?id=shop", `document.querySelector('.share-link') !== null || document.querySelector('.acts-of-board [aria-expanded=false]')?.click()`},
	{"visualizations", "dashboards?id=visualizations", `document.querySelectorAll('.tabular tbody tr').length === 4 && document.querySelector('.periods i') !== null`},
	{"manual", "manual?page=queries", `document.querySelector('.markdown') !== null`},
	{"new-alert", "alerts?new=alert", `document.querySelector('.rule-form .cm-content') !== null`},
	{"rules", "rules", `document.querySelectorAll('.row').length > 5`},
	{"objectives", "alerts?show=objectives", `document.querySelectorAll('main td a').length > 0`},
	{"subscribe", "alerts?show=subscriptions", `document.querySelector('.subscribe') !== null || document.querySelector('.new-subscription')?.click()`},
	{"server", "{jump}/cluster", `document.querySelectorAll('.line .spark').length === 4`},
	{"cluster", "{cluster}/cluster", `document.querySelectorAll('[aria-label=Servers] .line .spark').length >= 8 && document.querySelector('.problems').innerText.includes('n3 is unreachable')`},
	{"large-cluster", "{large cluster}/cluster", `document.querySelector('.matrix td') !== null`},
	{"shards", "{large cluster}/cluster", `document.querySelector('.matrix').scrollIntoView({ block: 'center' }); true`},
	{"targets", "{scraper}/targets", `document.querySelector('.row.target .down') !== null && document.querySelector('.choice .unknown') === null`},
	{"target", "{scraper}/targets?pool=db", `document.querySelector('.details') !== null || document.querySelector('.row.target')?.click()`},
	{"dropped-target", "{scraper}/targets?health=dropped", `document.querySelector('.details code') !== null || document.querySelector('.row[aria-expanded=false]')?.click()`},
	{"no-targets", "targets", `document.querySelector('.no-targets') !== null`},
	{"values", "graph?g0.expr=http_requests_total&g0.range_input=1h&g0.tab=values", `document.querySelectorAll('.values td').length > 5`},
	{"table", "graph?g0.expr=http_requests_total&g0.tab=table", `document.querySelectorAll('.instant tbody tr').length === 8`},
	{"exemplars", "graph?g0.expr=histogram_quantile(0.99,%20sum%20by%20(le)%20(rate(http_request_duration_seconds_bucket%5B5m%5D)))&g0.range_input=1h&g0.show_exemplars=1", `document.querySelector('.exemplar-details') !== null || document.querySelector('.exemplar')?.click()`},
	{"timepicker", "graph?g0.expr=shop_active_users&g0.end_input={20 minutes ago}", `document.querySelector('.popover') !== null || document.querySelector('.from-to')?.click()`},
	{"queryhistory", "graph?g0.expr=shop_active_users", `document.querySelector('.query-history') !== null || ` + elementWithText(".tools button", "History") + ".click()"},
}

// looks are how each view is taken.
var looks = []struct {
	name          string
	width, height int
	scheme        string
}{{"light", 1280, 800, "light"}, {"dark", 1280, 800, "dark"}, {"phone", 390, 844, "light"}}

// barriers has axe look for what keeps people from using the page: contrast, names, keyboard.
const barriers = `axe.run().then(r => {
	const bad = r.violations.filter(v => ['serious', 'critical'].includes(v.impact))
	window.barriers = bad.map(v => v.id + ': ' + v.nodes.slice(0, 5).map(n => n.html.slice(0, 200) + ' ' + n.failureSummary).join('\n')).join('\n\n')
}); 0`

// TestScreenshots takes each view of the page, for people to look at, and fails if one has barriers:
// make screenshots.
func TestScreenshots(t *testing.T) {
	if *screenshots == "" {
		t.Skip("needs -args -screenshots DIR")
	}
	if err := os.MkdirAll(*screenshots, 0o755); err != nil {
		t.Fatal(err)
	}
	s := startDemo(t)
	now := time.Now()
	c := newTrio(t, func(string) []string { return []string{"--self-scrape-interval=1s"} })
	c.nodes[2].kill(t) // for the page to say so
	jump := serveCardinalityJump(t)
	scraper := serve(t, t.TempDir(), scrapeTargets(t, 40))
	largeCluster := mockCluster(t, scraper, func() cluster.Status { return degradedCluster(70) })
	axe, err := os.ReadFile("../../../server/web/node_modules/axe-core/axe.min.js")
	if err != nil {
		t.Fatalf("%v: make screenshots installs it", err)
	}
	p := newSignedOutTab(t)

	addresses := strings.NewReplacer(
		s.base+"/{cluster}", c.nodes[0].base,
		s.base+"/{large cluster}", largeCluster,
		s.base+"/{scraper}", scraper.base,
		s.base+"/{jump}", jump.base,
		"{an hour ago}", fmt.Sprint(now.Add(-time.Hour).Unix()),
		"{20 minutes ago}", now.UTC().Add(-20*time.Minute).Format("2006-01-02T15:04:05"))

	// The demo follows the wall clock. Its incident must have lasted long enough to stand out in a graph.
	time.Sleep(time.Until(now.Add(3 * time.Minute)))

	for _, v := range views {
		for _, look := range looks {
			t.Run(look.name+"/"+v.name, func(t *testing.T) {
				p.t = t
				p.call("Emulation.setDeviceMetricsOverride", map[string]any{"width": look.width, "height": look.height, "deviceScaleFactor": 1, "mobile": look.name == "phone"})
				p.call("Emulation.setEmulatedMedia", map[string]any{"features": []map[string]string{{"name": "prefers-color-scheme", "value": look.scheme}}})

				p.open(addresses.Replace(s.base + "/" + v.path))
				p.await(v.name, v.ready)
				p.screenshot(filepath.Join(*screenshots, v.name+"-"+look.name+".png"))
				p.checkLayout(look.width, string(axe))
			})
			p.t = t
		}
	}
}

func (p *tab) screenshot(file string) {
	time.Sleep(500 * time.Millisecond) // graphs are drawn a frame later, and fonts must load
	var shot struct{ Data []byte }
	require.NoError(p.t, json.Unmarshal(p.call("Page.captureScreenshot", map[string]any{"format": "png"}), &shot))
	require.NoError(p.t, os.WriteFile(file, shot.Data, 0o600))
}

// checkLayout checks the current view for script errors, horizontal overflow and accessibility violations.
func (p *tab) checkLayout(width int, axe string) {
	require.Empty(p.t, p.read(`faults.join() + `+refusedRequests))
	require.Equal(p.t, "true", p.read(fmt.Sprint(`document.documentElement.scrollWidth <= `, width)), "the view fits the screen")
	p.read(axe + "; 0")
	p.read(barriers)
	p.await("the accessibility check", `window.barriers !== undefined`)
	require.Empty(p.t, p.read(`barriers`))
}

// startDemo starts `strandline demo`, and adds a dashboard with the panel types that it lacks.
func startDemo(t *testing.T) *strandline {
	t.Setenv("TMPDIR", t.TempDir()) // The process is killed, so it cannot delete its directory.
	addr := freeAddr(t)
	s := &strandline{child: start(t, program, "demo", "--listen", addr), base: "http://" + addr}
	awaitReady(t, s.child, s.base+"/api/v1/dashboards/shop")

	dashboard, err := os.Open("testdata/dashboards/visualizations.yaml")
	require.NoError(t, err)
	req, err := http.NewRequestWithContext(t.Context(), http.MethodPut, s.base+"/api/v1/dashboards/visualizations", dashboard)
	require.NoError(t, err)
	req.Header.Set("Content-Type", "application/yaml")
	res, err := http.DefaultClient.Do(req)
	require.NoError(t, err)
	require.NoError(t, res.Body.Close())
	require.Less(t, res.StatusCode, 300)
	return s
}

// serveCardinalityJump starts a server for the views that the demo cannot fill. It has a metric whose cardinality has
// jumped, and an alert about it that can be silenced.
func serveCardinalityJump(t *testing.T) *strandline {
	rules := filepath.Join(t.TempDir(), "rules.yml")
	require.NoError(t, os.WriteFile(rules, []byte("groups:\n- name: logins\n  interval: 5s\n  rules:\n  - {alert: TooManySeries, expr: count(logins) > 10}\n"), 0o600))
	_, alertmanager := startAlertmanager(t)
	s := serve(t, t.TempDir(), "--rule-files", rules, "--alertmanagers", alertmanager, "--self-alerts=false", "--self-scrape-interval=1s", "--max-future=1h")

	now := time.Now()
	series := cardinalityJump(now)
	for i := range series { // They must stay active until the last screenshot.
		for ahead := time.Minute; ahead <= 30*time.Minute; ahead += time.Minute {
			series[i].Samples = append(series[i].Samples, prompb.Sample{Value: 1, Timestamp: now.Add(ahead).UnixMilli()})
		}
	}
	status, text := sendV1(t, s.base, &prompb.WriteRequest{Timeseries: series})
	require.Equal(t, 2, status/100, text)
	return s
}
