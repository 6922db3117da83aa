package app

import (
	"encoding/json"
	"fmt"
	"net/url"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/strandline-db/strandline/server/config"
)

// startWithoutMetrics starts a server that stores only what a test writes.
func startWithoutMetrics(t *testing.T) *fixture {
	flags := testFlags(t.TempDir(), "self-scrape-interval", "0")
	addr, _ := runServer(t, Config{Log: t.Output(), Settings: func() (*config.Config, error) { return config.Load(nil, flags) }})
	return &fixture{t: t, url: "http://" + addr}
}

// mustSucceed sends a request, and returns the body of its 2xx response.
func (f *fixture) mustSucceed(method, target, body string) string {
	f.t.Helper()
	res, text := f.request(method, target, body)
	require.Equal(f.t, 2, res.StatusCode/100, "%s %s: %s", method, target, text)
	return text
}

// outcomesOf returns the outcome of each check in the preview of a drop, by name.
func outcomesOf(t *testing.T, preview string) map[string]string {
	var response struct {
		Data struct {
			Checks []struct{ Name, Outcome string }
		}
	}
	require.NoError(t, json.Unmarshal([]byte(preview), &response))
	outcomes := map[string]string{}
	for _, c := range response.Data.Checks {
		outcomes[c.Name] = c.Outcome
	}
	return outcomes
}

func TestDropPreviewEvaluatesRulesAndPanels(t *testing.T) {
	f := startWithoutMetrics(t)
	f.mustSucceed("POST", "/api/v1/import", "fs_avail_bytes{host=\"a\",fstype=\"ext4\"} 2\nfs_size_bytes{host=\"a\",fstype=\"ext4\"} 100\n")
	f.mustSucceed("POST", "/config/v1/rules/disks", `{name: g, rules: [
  {alert: Full, expr: 'fs_avail_bytes / fs_size_bytes < 0.1', paused: true},
  {alert: Quiet, expr: 'fs_avail_bytes / fs_size_bytes < 0.001', paused: true},
  {record: 'fs:free', expr: 'fs_avail_bytes / fs_size_bytes', paused: true},
  {alert: Recorded, expr: 'fs:free < 0.1', paused: true}]}`)
	f.mustSucceed("PUT", "/api/v1/dashboards/disks", `title: Disks
variables: [{name: host, label: host}]
rows: [{panels: [{type: graph, title: Total, queries: [{expr: 'sum(fs_avail_bytes{host="$host"})'}]}]}]
`)
	const preview = "/api/v1/admin/drops/dry_run?metric=fs_avail_bytes&label=fstype"
	f.await(preview, `"name":"Recorded"`)
	got := outcomesOf(t, f.mustSucceed("GET", preview, ""))
	require.Equal(t, map[string]string{"Full": "empty", "Quiet": "empty", "fs:free": "empty", "Recorded": "indirect", "Disks": "unchanged"}, got)
	require.Contains(t, f.mustSucceed("GET", "/api/v1/status/metric_costs?filter=fs_avail", ""), `"queries":0,`, "the preview is not a use")
}

func TestDropWarnsOfRules(t *testing.T) {
	f := startWithoutMetrics(t)
	f.mustSucceed("POST", "/api/v1/import", "fs_size_bytes 100\n")
	f.mustSucceed("POST", "/config/v1/rules/disks",
		`{name: g, rules: [{alert: Full, expr: 'fs_avail_bytes{volume="a"} / fs_size_bytes < 0.1', paused: true}]}`)
	f.await("/api/v1/admin/drops/dry_run?metric=fs_size_bytes", `"name":"Full"`)
	drop := func(params string) string { return f.mustSucceed("POST", "/api/v1/admin/drops?"+params, "") }
	for _, params := range []string{"metric=fs_size_bytes", "metric=fs_avail_bytes&label=fstype", "label=volume"} {
		require.Contains(t, drop(params), `such as \"Full\" (1 in total)`, params)
	}
	for _, params := range []string{"metric=junk", "metric=other&label=volume", "label=junk"} {
		require.NotContains(t, drop(params), "warnings", params)
	}
}

// TestDropPreviewUsesScopesOfTeams previews drops whose effect on a team differs from that on all series.
func TestDropPreviewUsesScopesOfTeams(t *testing.T) {
	t.Parallel()
	c := startCompany(t, definedTeams+token("shop", "editor", "team: shop"))
	admin := c.as("admin")
	shop := c.as("shop")
	admin.write(`queue{namespace="shop-a",kind="mail"} 1`, `queue{namespace="shop-a",kind="sms"} 2`, `queue{namespace="bank"} 9`,
		`load{job="node",instance="a"} 4`, `cpu{job="node",instance="a"} 1`)
	const expr = `max(queue{kind!="sms"})`
	shop.expect(200, "PUT", "/api/v1/dashboards/queues", "title: Queues\nrows: [{panels: [{type: graph, queries: [{expr: '"+expr+"'}]}]}]\n")
	shop.expect(201, "POST", "/api/v1/alerts/subscribe",
		fmt.Sprintf(`{"name":"Long","query":%q,"comparison":">","threshold":100,"notification_method":"webhook","url":%q}`, expr, c.urls[0]))
	got := outcomesOf(t, admin.get("/api/v1/admin/drops/dry_run?metric=queue&label=kind"))
	require.Equal(t, map[string]string{"Queues": "values", "Long": "values"}, got, "the larger value of bank must not hide the change")

	shop.save(202, "g", `{record: cpus, expr: sum without (cpu) (cpu)}, {alert: Loaded, expr: load / cpus > 9}`)
	shop.awaitResult("count(cpus)", "{} 1")
	got = outcomesOf(t, admin.get("/api/v1/admin/drops/dry_run?metric=load&label=instance"))
	require.Equal(t, "empty", got["Loaded"], "the outcome of a rule that reads the results of its team")
}

func TestMetricsThatVariablesOffer(t *testing.T) {
	f := startWithoutMetrics(t)
	f.mustSucceed("POST", "/api/v1/import", "queue_length 1\nidle 1\n")
	save := func(variable string) {
		f.mustSucceed("PUT", "/api/v1/dashboards/d"+fmt.Sprint(len(variable)),
			"title: Explorer\nvariables: [{name: metric, "+variable+"}]\nrows: [{panels: [{type: graph, queries: [{expr: $metric}]}]}]\n")
	}
	report := func(params string) string { return f.mustSucceed("GET", "/api/v1/status/metric_costs?"+params, "") }
	save("label: __name__, regex: '^queue_'")
	require.Contains(t, report("filter=queue"), `"use":"used"`)
	require.Contains(t, report("filter=idle"), `"use":"unused"`)
	save("label: __name__")
	require.Contains(t, report("unused=true"), `"metrics":[]`)
	require.Contains(t, report("unused=true&selectable=true"), `"use":"selectable"`)
}

// TestDropEndsScrapedSeries drops a label that the scraper adds. Without a marker, the old series would remain for
// longer than the test waits.
//
//tier:long
func TestDropEndsScrapedSeries(t *testing.T) {
	f := startFixture(t)
	await := func(expr string) { f.await("/api/v1/query?query="+url.QueryEscape(expr), `"value"`) }
	await(`scraped{instance!=""}`)
	f.mustSucceed("POST", "/api/v1/admin/drops?metric=scraped&label=instance", "")
	await(`scraped{instance=""} unless on () scraped{instance!=""}`)
	f.mustSucceed("DELETE", "/api/v1/admin/drops?metric=scraped&label=instance", "")
	await(`scraped{instance!=""} unless on () scraped{instance=""}`)
	f.mustSucceed("POST", "/api/v1/admin/drops?metric=scraped", "")
	await(`absent(scraped)`)
}
