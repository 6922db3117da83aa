package e2e

import (
	"fmt"
	"io"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/dustin/go-humanize"
	"github.com/stretchr/testify/require"
)

// costReport is the response of status/metric_costs, and a part of that of status/metric_usage.
type costReport struct {
	Since        time.Time
	MissingNodes []string
	Metrics      []struct {
		Metric, Use                                    string
		Series, EstimatedSamplesPerDay, EstimatedBytes int64
		Queries, UsedByDashboards, UsedByRules         int64
	}
}

func costsOf(t *testing.T, s *strandline, params string) (r costReport) {
	t.Helper()
	require.NoError(t, getJSON(t.Context(), s.base+"/api/v1/status/metric_costs?"+params, &r))
	return r
}

// callAPI sends a request such as "POST import", and returns the response with its body.
func callAPI(t *testing.T, s *strandline, request, body string) (*http.Response, string) {
	t.Helper()
	method, target, _ := strings.Cut(request, " ")
	req, err := http.NewRequest(method, s.base+"/api/v1/"+target, strings.NewReader(body))
	require.NoError(t, err)
	res, err := http.DefaultClient.Do(req)
	require.NoError(t, err)
	defer res.Body.Close()
	text, err := io.ReadAll(res.Body)
	require.NoError(t, err)
	return res, string(text)
}

// dropsSample writes a sample, and reports whether the server has dropped it.
func dropsSample(t *testing.T, s *strandline, series string) (dropped bool) {
	t.Helper()
	await(t, "a write", func() error {
		res, text := callAPI(t, s, "POST import", series+" 1\n")
		if dropped = res.Header.Get("X-Strandline-Samples-Dropped") == "1"; res.StatusCode != http.StatusNoContent {
			return fmt.Errorf("%d: %s", res.StatusCode, text)
		}
		return nil
	})
	return dropped
}

func awaitDropped(t *testing.T, want bool, series string, nodes ...*strandline) {
	t.Helper()
	for _, s := range nodes {
		await(t, fmt.Sprintf("%s to be dropped: %t", series, want), func() error {
			if dropsSample(t, s, series) != want {
				return fmt.Errorf("not yet on %s", s.base)
			}
			return nil
		})
	}
}

// writeMetrics writes a sample per minute for five minutes, to the given number of series per metric.
func writeMetrics(t *testing.T, s *strandline, metrics map[string]int) {
	t.Helper()
	var b strings.Builder
	for metric, series := range metrics {
		for i := range 5 * series {
			fmt.Fprintf(&b, "%s{id=\"%d\",zone=\"z%d\"} %d %d\n", metric, i/5, i/5%2, i, time.Now().UnixMilli()-int64(4-i%5)*60_000)
		}
	}
	res, text := callAPI(t, s, "POST import/prometheus", b.String())
	require.Equal(t, http.StatusNoContent, res.StatusCode, text)
}

func TestUsageAndDropsInCluster(t *testing.T) {
	t.Parallel()
	c, links := behindProxies(t, 1, "--shards=3")
	writeMetrics(t, c.nodes[0], map[string]int{"read_everywhere": 30, "read_on_n3": 20, "junk": 10})
	for _, s := range c.nodes {
		callAPI(t, s, "GET query?query=read_everywhere", "")
	}
	callAPI(t, c.nodes[2], "GET query?query=read_on_n3", "")
	awaitReport := func(want string) (r costReport) {
		t.Helper()
		await(t, want, func() error {
			if err := getJSON(t.Context(), c.nodes[0].base+"/api/v1/status/metric_costs", &r); err != nil {
				return err
			}
			got := fmt.Sprint(r.MissingNodes)
			for _, m := range r.Metrics {
				got += fmt.Sprintf(", %s %d %d %s", m.Metric, m.Series, m.Queries, m.Use)
			}
			if got != want {
				return fmt.Errorf("got %s", got)
			}
			return nil
		})
		return r
	}
	const complete = "[], read_everywhere 30 3 used, read_on_n3 20 1 used, junk 10 0 unused"
	since := awaitReport(complete).Since

	const junk = `junk{id="0",zone="z0"}`
	res, text := callAPI(t, c.nodes[1], "POST admin/drops?metric=junk", "")
	require.Equal(t, http.StatusOK, res.StatusCode, text)
	require.True(t, dropsSample(t, c.nodes[1], junk))
	awaitDropped(t, true, junk, c.nodes[:]...)

	await(t, "n3 to save its usage", func() error {
		saved, err := os.ReadFile(filepath.Join(c.dir, "n3", "metric-usage.json"))
		if err == nil && !strings.Contains(string(saved), "read_on_n3") {
			err = fmt.Errorf("got %s", saved)
		}
		return err
	})
	c.nodes[2].kill(t)
	awaitReport("[n3], read_everywhere 30 2 used, read_on_n3 20 0 unknown, junk 10 0 unknown")
	require.Empty(t, costsOf(t, c.nodes[0], "unused=true").Metrics)
	_, text = callAPI(t, c.nodes[0], "GET status/metric_usage", "")
	require.Contains(t, text, "the usage omits the queries and rules of node n3")

	c.launch(t, 2)
	c.await(t, 2)
	require.True(t, dropsSample(t, c.nodes[2], junk))
	require.Equal(t, since, awaitReport(complete).Since)

	// n3 misses the undo, first because it is partitioned, and then because it restarts.
	isolate := func(stalled bool) {
		links.stall(0, 2, stalled)
		links.stall(1, 2, stalled)
	}
	isolate(true)
	await(t, "the undo", func() error {
		if res, text := callAPI(t, c.nodes[0], "DELETE admin/drops?metric=junk", ""); res.StatusCode != http.StatusOK && res.StatusCode != http.StatusNotFound {
			return fmt.Errorf("%d: %s", res.StatusCode, text)
		}
		return nil
	})
	res, text = callAPI(t, c.nodes[2], "POST import", junk+" 1\n")
	require.Equal(t, http.StatusServiceUnavailable, res.StatusCode, text)
	require.Contains(t, text, "cannot confirm that it is still in effect")
	c.nodes[2].kill(t)
	links.reset(func(link [2]string) bool { return link[0] == "n3" || link[1] == "n3" })
	c.launch(t, 2)
	awaitReady(t, c.nodes[2].child, c.nodes[2].base+"/-/healthy")
	defer time.AfterFunc(time.Second, func() { isolate(false) }).Stop()
	require.False(t, dropsSample(t, c.nodes[2], junk))
}

// TestReleasedDrops checks that a node that is held below the feature level of drops applies them.
//
//tier:released
func TestReleasedDrops(t *testing.T) {
	t.Parallel()
	needRelease(t, *latest)
	c := &trio{dir: t.TempDir(), programs: [3]string{2: *latest}, more: func(string) []string { return []string{"--shards=2"} }}
	c.holdReleased(7)
	c.place(t)
	c.form(t)
	require.False(t, dropsSample(t, c.nodes[0], "junk"))
	await(t, "the drop", func() error {
		if res, text := callAPI(t, c.nodes[0], "POST admin/drops?metric=junk", ""); res.StatusCode != http.StatusOK {
			return fmt.Errorf("%d: %s", res.StatusCode, text)
		}
		return nil
	})
	awaitDropped(t, true, "junk", c.nodes[:]...)
}

// TestPageDropsUnusedMetric finds the most expensive unused metric, drops it and undoes that, in six actions.
//
//tier:browser
func TestPageDropsUnusedMetric(t *testing.T) {
	t.Parallel()
	rules := filepath.Join(t.TempDir(), "rules.yml")
	write(t, rules, "groups: [{name: shop, interval: 1h, rules: [{alert: ZoneBusy, expr: 'sum by (zone) (orders) > 1e9'}]}]")
	s := servePage(t, t.TempDir(), "--rule-files", rules)
	writeMetrics(t, s, map[string]int{"orders": 1500, "visits": 1400, "latency": 1300, "cache_debug": 1200, "spare": 2})
	for request, body := range map[string]string{"POST admin/tsdb/snapshot": "", "GET query?query=count(latency)": "",
		"PUT dashboards/shop": "title: Shop\nrows: [{panels: [{type: graph, queries: [{expr: visits + orders}]}]}]\n"} {
		res, text := callAPI(t, s, request, body)
		require.Equal(t, http.StatusOK, res.StatusCode, text)
	}
	p := newTab(t)
	p.resize(1280, 800)
	shot := func(name string) {
		if *screenshots != "" {
			p.screenshot(filepath.Join(*screenshots, name+".png"))
		}
	}
	awaitTable := func(params string) costReport {
		t.Helper()
		report := costsOf(t, s, params)
		p.await("the rows", fmt.Sprintf(`document.querySelectorAll('.costs tbody tr').length === %d`, len(report.Metrics)))
		for i, m := range report.Metrics {
			row := fmt.Sprintf(".costs tbody tr:nth-child(%d)", i+1)
			p.awaitText(row, fmt.Sprintf("%s\t%s\t", m.Metric, humanize.Comma(m.Series)), fmt.Sprintf("\t%d\t%d\t%s", m.UsedByDashboards, m.UsedByRules,
				map[string]string{"used": "In use", "unused": "Unused"}[m.Use]))
			require.Positive(t, m.EstimatedBytes)
			require.Equal(t, fmt.Sprint(m.EstimatedBytes), p.read(`document.querySelector('`+row+` [data-label="Disk space"]').dataset.exact`))
		}
		return report
	}

	p.open(s.base + "/")
	p.click("header nav a", "Metrics")
	p.await("the sparklines, which must not count as use", `document.querySelectorAll('.metrics .spark path[d^=M]').length >= 4`)
	p.click(".tabs button", "Cost and use")
	require.Equal(t, "orders", awaitTable("").Metrics[0].Metric)
	shot("cost-all")
	p.click(".costs label", "Only unused")
	unused := awaitTable("unused=true").Metrics
	require.Len(t, unused, 2)
	require.Equal(t, "cache_debug", unused[0].Metric)
	// The rate decreases as samples leave the window, so the page shows at most five minutes' worth and at least the later value.
	shown, _, err := humanize.ParseSI(strings.ReplaceAll(p.read(`document.querySelector('.costs tbody tr').cells[2].innerText`), ",", ""))
	require.NoError(t, err)
	require.LessOrEqual(t, shown, 1200.0*24*60)
	require.GreaterOrEqual(t, int64(shown), max(1, costsOf(t, s, "unused=true").Metrics[0].EstimatedSamplesPerDay))
	p.click(".costs tbody tr:first-child a", "Drop")
	p.awaitText(".drop-preview", "Drop the metric cache_debug", "1,200 active series", "No dashboard or rule uses it", "No query has read this metric")
	shot("cost-preview")
	const series = `cache_debug{id="0",zone="z0"}`
	require.False(t, dropsSample(t, s, series))
	p.doubleClick(".drop-preview button", "Drop metric", `document.activeElement.matches('.drops .wide-table')`)
	p.awaitText(".drops", "cache_debug")
	p.awaitText(".costs tbody tr", "Dropped")
	require.True(t, dropsSample(t, s, series))
	shot("cost-dropped")
	p.doubleClick(".drops button", "Undo", `document.activeElement.matches('.tabs [aria-pressed=true]')`)
	p.await("no drops", `document.querySelector('.drops') === null`)
	require.False(t, dropsSample(t, s, series))

	// A label is dropped from the cardinality view, which does not count as use either.
	p.click(".costs a", "cache_debug")
	p.awaitText(".growth", "zone")
	require.Len(t, costsOf(t, s, "unused=true").Metrics, 2)
	p.click(".breadcrumbs a", "All metrics")
	p.awaitText(".series-count .legend", "spare") // The drop may have marked all series of cache_debug as stale.
	require.Len(t, costsOf(t, s, "unused=true").Metrics, 2)
	p.click("input.search", "")
	p.fill("orders")
	p.await("one metric", `document.querySelectorAll('.growth tbody tr').length === 1`)
	p.press("Enter", 13, "\r")
	p.click(`a[aria-label="Drop label id from orders"]`, "Drop")
	p.awaitText(".drop-preview", "1,500 series would collide and become 2 series", "rule ZoneBusy", "Would return different values")
	p.click(`a[aria-label="Drop label zone from orders"]`, "Drop")
	p.awaitText(".drop-preview", "No series would collide", "The label is named in rule ZoneBusy")
	shot("cost-label")
	p.click(".drop-preview button", "Drop label")
	p.awaitText(".drops", "orders\tzone")
	require.False(t, dropsSample(t, s, `orders{id="new",zone="z0"}`))
	_, text := callAPI(t, s, `GET series?match[]={id="new"}`, "")
	require.Contains(t, text, `[{"__name__":"orders","id":"new"}]`)
	require.Empty(t, p.read(`faults.join()`))
}
