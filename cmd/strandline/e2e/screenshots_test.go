package e2e

import (
	"encoding/json"
	"flag"
	"fmt"
	"math"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/prometheus/prometheus/prompb"
	"github.com/stretchr/testify/require"

	"github.com/strandline-db/strandline/cluster"
)

var screenshots = flag.String("screenshots", "", "the folder that TestScreenshots writes to")

// views are what TestScreenshots takes: an address, and what is true once all is there.
var views = []struct{ name, path, ready string }{
	{"overview", "", `document.querySelector('.card .u-over') !== null && document.querySelector('.board-preview') !== null`},
	{"start", "graph", `document.querySelector('.start') !== null`},
	{"explore", "graph?g0.expr=sum%20by%20(service)%20(rate(http_requests_total%5B5m%5D))&g0.range_input=1h", `document.querySelectorAll('.legend tbody tr').length === 5 && ` + state + ` === 'live'`},
	{"before", "graph?g0.expr=sum%20by%20(service)%20(rate(http_requests_total%5B5m%5D))&g0.range_input=30m&before=1h", `document.querySelectorAll('.legend tbody tr').length === 5 && !document.querySelector('.legend').innerText.includes('–')`},
	{"incident", "graph?g0.expr=sum%20by%20(service)%20(rate(http_requests_total%5B5m%5D))%20%3E%20150&g0.tab=1&since={an hour ago}", `document.querySelectorAll('.events tbody tr').length > 2 && document.querySelectorAll('.legend tbody tr').length === 5`},
	{"changes", "graph?g0.expr=sum%20by%20(service)%20(rate(http_requests_total%5B5m%5D))&g0.range_input=10m&g0.end_input={20 minutes ago}&changes=1", `document.querySelector('.changes table') !== null`},
	{"explain", "graph?g0.expr=sum%20by%20(service)%20(http_errors_total)%20%2F%20http_requests_total", `document.querySelector('.expression-tree table') !== null || document.querySelector('.facts [aria-expanded=false]')?.click()`},
	{"heatmap", "graph?g0.expr=sum%20by%20(le)%20(rate(http_request_duration_seconds_bucket%5B5m%5D))&g0.range_input=1h&g0.tab=heatmap", `document.querySelectorAll('.legend tbody tr').length === 8`},
	{"metrics", "browse?q=http", `document.querySelectorAll('.metrics .spark').length >= 2 || innerWidth < 640 && document.querySelectorAll('.metrics tbody tr').length > 2`},
	{"metric", "browse?metric=http_requests_total", `document.querySelectorAll('.metric tbody tr').length === 3`},
	{"sizes", "browse?show=size&range=1h", `document.querySelectorAll('.sizes table').length === 4 && document.querySelectorAll('.legend tbody tr').length === 5`},
	{"cost", "browse?show=cost&drop_metric=logins&drop_label=user_id", `document.querySelector('.costs tbody tr') !== null && document.querySelector('.collisions') !== null`},
	{"cardinality-labels", "browse?show=size&range=1h&filter=__name__%3Dlogins", `document.querySelectorAll('.growth tbody tr').length === 2 && document.querySelector('.u-over') !== null`},
	{"cardinality-values", "browse?show=size&range=1h&filter=__name__%3Dlogins&label=service", `document.querySelectorAll('.legend tbody tr').length === 2`},
	{"create-alert", "graph?g0.expr=sum%20by%20(service)%20(rate(http_requests_total%5B5m%5D))%20%3E%20120", `document.querySelector('.backtest table') !== null || document.querySelector('[title^="Create alert"][aria-expanded=false]')?.click()`},
	{"silence", "alerts?search=busy", `document.querySelector('.details form') !== null || (document.querySelector('.details p:last-child button') ?? document.querySelector('.row[aria-expanded=false]'))?.click()`},
	{"dashboards", "dashboards", `document.querySelectorAll('.dashboards li').length > 5`},
	{"dashboard", "dashboards?id=shop", `document.querySelectorAll('.panel b').length > 8 && ` + state + ` === 'live'`},
	{"panel", "dashboards?id=shop&panel=1.0", `document.querySelectorAll('.key li').length === 5`},
	{"annotations", "dashboards?id=shop&annotation=Alerts&range=3h", `document.querySelector('.annotations .events') !== null || document.querySelector('.annotations [aria-expanded=false]')?.click()`},
	{"kiosk", "dashboards?id=shop&kiosk", `document.querySelectorAll('.panel b').length > 8 && ` + state + ` === 'live'`},
	{"share", "dashboards?id=shop", `document.querySelector('.share-link') !== null || document.querySelector('.acts-of-board [aria-expanded=false]')?.click()`},
	{"visualizations", "dashboards?id=visualizations", `document.querySelectorAll('.tabular tbody tr').length === 5 && document.querySelector('.periods i') !== null`},
	{"manual", "manual?page=queries", `document.querySelector('.markdown') !== null`},
	{"alerts", "alerts", `document.querySelectorAll('.row').length > 2 && document.querySelectorAll('.strip path:last-child[d^=M]').length > 0`},
	{"alert", "alerts?search=busy", `document.querySelector('.row')?.ariaExpanded === 'true' && document.querySelector('.details').innerText.includes('Fired') || document.querySelector('.row[aria-expanded=false]')?.click()`},
	{"alert-page", "alerts?search=busy", `document.querySelector('.detail-page .legend') !== null || (document.querySelector('.details a') ?? document.querySelector('.row[aria-expanded=false]'))?.click()`},
	{"new-alert", "alerts?new=alert", `document.querySelector('.rule-form .cm-content') !== null`},
	{"rules", "rules", `document.querySelectorAll('.row').length > 5`},
	{"objectives", "alerts?show=objectives", `document.querySelectorAll('main td a').length > 2`},
	{"subscribe", "alerts?show=subscriptions", `document.querySelector('.subscribe') !== null || document.querySelector('.new-subscription')?.click()`},
	{"server", "cluster", `document.querySelectorAll('.line .spark').length === 4`},
	{"cluster", "{cluster}/cluster", `document.querySelectorAll('[aria-label=Servers] .line .spark').length >= 8 && document.querySelector('.problems').innerText.includes('n3 is unreachable')`},
	{"large-cluster", "{large cluster}/cluster", `document.querySelector('.matrix td') !== null`},
	{"shards", "{large cluster}/cluster", `document.querySelector('.matrix').scrollIntoView({ block: 'center' }); true`},
	{"targets", "{scraper}/targets", `document.querySelector('.row.target .down') !== null && document.querySelector('.choice .unknown') === null`},
	{"target", "{scraper}/targets?pool=db", `document.querySelector('.details') !== null || document.querySelector('.row.target')?.click()`},
	{"dropped-target", "{scraper}/targets?health=dropped", `document.querySelector('.details code') !== null || document.querySelector('.row[aria-expanded=false]')?.click()`},
	{"no-targets", "targets", `document.querySelector('.no-targets') !== null`},
	{"values", "graph?g0.expr=http_requests_total&g0.range_input=1h&g0.tab=values", `document.querySelectorAll('.values td').length > 5`},
	{"table", "graph?g0.expr=http_requests_total&g0.tab=table", `document.querySelectorAll('.instant tbody tr').length === 5`},
	{"exemplars", "graph?g0.expr=histogram_quantile(0.99,%20sum%20by%20(le)%20(rate(http_request_duration_seconds_bucket%5B5m%5D)))&g0.range_input=1h&g0.show_exemplars=1", `document.querySelector('.exemplar-details') !== null || document.querySelector('.exemplar')?.click()`},
	{"timepicker", "graph?g0.expr=http_errors_total&g0.end_input={20 minutes ago}", `document.querySelector('.popover') !== null || document.querySelector('.from-to')?.click()`},
	{"queryhistory", "graph?g0.expr=http_errors_total", `document.querySelector('.query-history') !== null || ` + elementWithText(".tools button", "History") + ".click()"},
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
	c := newTrio(t, func(string) []string { return []string{"--self-scrape-interval=1s"} })
	c.nodes[2].kill(t) // for the page to say so
	rules, config := filepath.Join(t.TempDir(), "rules.yml"), filepath.Join(t.TempDir(), "config.yml")
	for name, text := range map[string]string{rules: shopRules, config: shopObjectives} {
		if err := os.WriteFile(name, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	_, alertmanager := startAlertmanager(t)
	s := serve(t, t.TempDir(), "--self-scrape-interval=1s", "--dashboards", "testdata/dashboards", "--rule-files", rules, "--config", config,
		"--alertmanagers", alertmanager, "--self-alerts=false")
	now := time.Now()
	if status, text := sendV1(t, s.base, shop(now)); status/100 != 2 {
		t.Fatal(status, text)
	}
	scraper := serve(t, t.TempDir(), scrapeTargets(t, 40))
	largeCluster := mockCluster(t, scraper, func() cluster.Status { return degradedCluster(70) })
	axe, err := os.ReadFile("../../../server/web/node_modules/axe-core/axe.min.js")
	if err != nil {
		t.Fatalf("%v: make screenshots installs it", err)
	}
	p := newSignedOutTab(t)
	for _, look := range looks {
		p.call("Emulation.setDeviceMetricsOverride", map[string]any{"width": look.width, "height": look.height, "deviceScaleFactor": 1, "mobile": look.name == "phone"})
		p.call("Emulation.setEmulatedMedia", map[string]any{"features": []map[string]string{{"name": "prefers-color-scheme", "value": look.scheme}}})
		for _, v := range views {
			t.Run(look.name+"/"+v.name, func(t *testing.T) {
				p.t = t
				p.open(strings.NewReplacer(
					s.base+"/{cluster}", c.nodes[0].base,
					s.base+"/{large cluster}", largeCluster,
					s.base+"/{scraper}", scraper.base,
					"{an hour ago}", fmt.Sprint(now.Add(-time.Hour).Unix()),
					"{20 minutes ago}", now.UTC().Add(-20*time.Minute).Format("2006-01-02T15:04:05")).Replace(s.base + "/" + v.path))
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

// shopRules and shopObjectives are what the shop looks at.
const (
	shopRules = `groups:
- name: services
  interval: 5s
  rules:
  - record: service:requests:rate5m
    expr: sum by (service) (rate(http_requests_total[5m]))
  - alert: ServiceBusy
    expr: sum by (service) (rate(http_requests_total[1h])) > 90
    labels: {severity: warning}
    annotations: {summary: "{{ $labels.service }} is serving {{ $value | humanize }} requests per second", runbook: "https://shop.example/runbooks/busy"}
  - alert: MemoryGrows
    expr: process_resident_memory_bytes{job="shop"} > 4e8
    for: 1h
    labels: {severity: warning}
  - alert: ServiceGone
    expr: absent(http_requests_total)
    labels: {severity: page}
  - record: service:memory:share
    expr: process_resident_memory_bytes / on (job) process_start_time_seconds
`
	shopObjectives = `slo:
- {name: latency, target: 90, good: 'http_request_duration_seconds_bucket{le="0.32"}', total: 'http_request_duration_seconds_bucket{le="+Inf"}'}
- {name: availability, target: 99.9, good: 'http_requests_total{code!~"5.."}', total: http_requests_total, labels: {team: shop}}
`
)

// shop makes two hours of what a shop's services would tell: requests and how long they took. It goes on
// for as long as the pictures may take.
func shop(now time.Time) *prompb.WriteRequest {
	req := &prompb.WriteRequest{Timeseries: cardinalityJump(now)}
	for i := range req.Timeseries { // keep them active
		for ahead := time.Minute; ahead <= 30*time.Minute; ahead += time.Minute {
			req.Timeseries[i].Samples = append(req.Timeseries[i].Samples, prompb.Sample{Value: 1, Timestamp: now.Add(ahead).UnixMilli()})
		}
	}
	series := func(name string, value func(x float64) float64, ls ...string) {
		ts := prompb.TimeSeries{Labels: []prompb.Label{{Name: "__name__", Value: name}}}
		for i := 0; i < len(ls); i += 2 {
			ts.Labels = append(ts.Labels, prompb.Label{Name: ls[i], Value: ls[i+1]})
		}
		for ago := 2 * time.Hour; ago >= -30*time.Minute; ago -= 15 * time.Second {
			if v := value((2*time.Hour - ago).Seconds()); !math.IsNaN(v) {
				ts.Samples = append(ts.Samples, prompb.Sample{Value: v, Timestamp: now.Add(-ago).UnixMilli()})
			}
		}
		if slices.Contains(ls, "0.64") && slices.Contains(ls, "search") {
			for ago := 55; ago > 0; ago -= 6 {
				ts.Exemplars = append(ts.Exemplars, prompb.Exemplar{Labels: []prompb.Label{{Name: "trace_id", Value: fmt.Sprintf("4bf92f3577b34d%02x", ago)}},
					Value: 0.33 + float64(ago%7)/25, Timestamp: now.Add(-time.Duration(ago) * time.Minute).UnixMilli()})
			}
		}
		req.Timeseries = append(req.Timeseries, ts)
	}
	for i, service := range []string{"basket", "catalogue", "checkout", "login", "search"} {
		rate := float64(40 + 25*i)
		total := func(x float64) float64 { // its rate goes up and down
			w := 2 * math.Pi / 3000
			return math.Floor(rate * (x + 0.3/w*(1-math.Cos(w*x+float64(i))) + 5*math.Sin(x/90*float64(i+1))))
		}
		series("http_requests_total", total, "job", "shop", "service", service, "code", "200")
		for k := range 8 {
			le := 0.01 * math.Pow(2, float64(k))
			share := 1 - math.Exp(-le/0.08/float64(i+1))
			text := strconv.FormatFloat(le, 'g', -1, 64)
			if k == 7 {
				share, text = 1, "+Inf"
			}
			series("http_request_duration_seconds_bucket", func(x float64) float64 { return math.Floor(share * total(x)) }, "job", "shop", "le", text, "service", service)
		}
		started := func(x float64) float64 { return float64(now.Unix()) - 9000 + 4800*math.Floor(x/float64(4800+i)) }
		series("process_start_time_seconds", started, "job", "shop", "instance", fmt.Sprintf("shop-%d:8080", i))
		errors := func(x float64) float64 { return 2*x + 40*float64(i)*max(0, min(x, 6000)-5400) } // from 30 to 20 minutes ago
		series("http_errors_total", errors, "job", "shop", "service", service)
		series("process_resident_memory_bytes", func(x float64) float64 { return (200 + 50*float64(i) + 20*math.Sin(x/600)) * (1 << 20) }, "job", "shop", "instance", fmt.Sprintf("shop-%d:8080", i))
	}
	during := func(from, to float64) func(float64) float64 {
		return func(x float64) float64 {
			if x < from || x > to {
				return math.NaN()
			}
			return 1
		}
	}
	series("ALERTS", during(3660, 4800), "alertname", "ServiceBusy", "alertstate", "firing", "service", "search", "severity", "warning")
	series("shop_build_info", during(0, 4800), "job", "shop", "version", "2.3.1")
	series("shop_build_info", during(4815, 9000), "job", "shop", "version", "2.4.0")
	for name, m := range map[string]prompb.MetricMetadata{
		"http_requests_total":           {Type: prompb.MetricMetadata_COUNTER, Help: "Total number of HTTP requests by service and status code."},
		"http_request_duration_seconds": {Type: prompb.MetricMetadata_HISTOGRAM, Help: "HTTP request latency in seconds."},
		"process_resident_memory_bytes": {Type: prompb.MetricMetadata_GAUGE, Help: "Resident memory size in bytes."},
	} {
		m.MetricFamilyName = name
		req.Metadata = append(req.Metadata, m)
	}
	return req
}
