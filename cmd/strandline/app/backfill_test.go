package app

import (
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/strandline-db/strandline/cmd/strandline/internal/admin"
	"github.com/strandline-db/strandline/server/config"
)

var backfillID = regexp.MustCompile(`"id":"(\w{26})"`)

// backfillRequest selects a rule between two ages. The requests of a test share the time now. Otherwise, their ranges would
// differ by the time between them, and an evaluation could fall into only one of them.
func backfillRequest(rule string, now time.Time, from, to time.Duration) string {
	return fmt.Sprintf(`{"rule":%q,"start":%q,"end":%q}`, rule, now.Add(-from).Format(time.RFC3339), now.Add(-to).Format(time.RFC3339))
}

func TestBackfillAppliesDrops(t *testing.T) {
	addr, _ := runServer(t, testConfig(t, t.TempDir()))
	w := &teamIsolation{isolation: isolation{t: t, url: "http://" + addr}}
	now := time.Now().Truncate(time.Minute)
	backfill := func(from, to time.Duration) string {
		id := backfillID.FindStringSubmatch(w.expect("", 202, "POST", "/api/v1/backfills", backfillRequest("one", now, from, to)))[1]
		return w.await("", "/api/v1/backfills/"+id, func(text string) bool { return !strings.Contains(text, "running") })
	}
	w.expect("", 202, "POST", "/config/v1/rules/ns", "{name: g, interval: 1m, rules: [{record: one, expr: vector(1), labels: {junk: x}}]}")
	w.expect("", 200, "POST", "/api/v1/admin/drops?label=junk", "")
	require.Contains(t, backfill(2*time.Hour, time.Hour), `"samplesWritten":60,`)
	require.Contains(t, w.expect("", 200, "GET", "/api/v1/series?match[]=one", ""), `[{"__name__":"one"}]`)
	require.Contains(t, backfill(100*time.Minute, 80*time.Minute), `"samplesWritten":0,"samplesKept":20`)
	w.expect("", 200, "POST", "/api/v1/admin/drops?metric=one", "")
	require.Contains(t, backfill(4*time.Hour, 3*time.Hour), `"state":"partial","warnings":["the results of one are not stored because the metric is dropped`)
}

func TestRecomputeKeepsResultsOfFormerRetentionRule(t *testing.T) {
	dir := t.TempDir()
	w := &teamIsolation{isolation: isolation{t: t}}
	start := func(retentionRules string) (stop func() error) {
		load := func() (*config.Config, error) {
			return config.Load([]byte("retention-rules: "+retentionRules), testFlags(dir))
		}
		addr, stop := runServer(t, Config{Log: t.Output(), Settings: load})
		w.url = "http://" + addr
		return stop
	}
	const old, recent = 72 * time.Hour, 2 * time.Hour
	now := time.Now().Truncate(time.Minute)
	backfill := func(rule string, age time.Duration, options string) string {
		request := strings.TrimSuffix(backfillRequest(rule, now, age, age-2*time.Minute), "}") + options + "}"
		path := "/api/v1/backfills/" + backfillID.FindStringSubmatch(w.expect("", 202, "POST", "/api/v1/backfills", request))[1]
		return w.await("", path, func(text string) bool { return !strings.Contains(text, "running") })
	}
	oldTotal := func() string {
		return w.expect("", 200, "GET", "/api/v1/query?query=min_over_time(total[1d]+offset+60h)", "")
	}

	stop := start("[]")
	w.expect("", 202, "POST", "/config/v1/rules/ns", `{name: g, interval: 1m, rules: [{record: total, expr: sum(load)}, {record: prod, expr: 'sum(load{env="prod"})'}]}`)
	for _, age := range []time.Duration{old, recent} {
		at := now.Add(-age - time.Minute).UnixMilli()
		w.expect("", 204, "POST", "/api/v1/import", fmt.Sprintf("load{env=\"dev\"} 90 %d\nload{env=\"prod\"} 10 %d\n", at, at))
	}
	require.Contains(t, backfill("total", old, ""), `"state":"succeeded"`)
	require.NoError(t, stop())

	stop = start(`[{match: 'load{env="dev"}', keep: 1d}]`)
	id := regexp.MustCompile(`"id":"(\w+)"`).FindStringSubmatch(w.expect("", 200, "POST", admin.ConfirmRetentionPath, ""))[1]
	w.expect("", 200, "POST", admin.ConfirmRetentionPath+"?id="+id, "")
	require.NoError(t, stop())

	start("[]")
	const recompute = `,"recompute":true`
	require.Regexp(t, `"state":"partial".*some results from \S+ to \S+ cannot be recomputed because a former retention rule.*\(2 kept`, backfill("total", old, recompute))
	require.Contains(t, oldTotal(), `"100"`)

	require.Contains(t, backfill("total", recent, recompute), `"state":"succeeded"`, "after the cutoff")
	require.Contains(t, backfill("prod", old, recompute), `"state":"succeeded"`, "other series")
	require.Contains(t, backfill("total", old, recompute+`,"ignoreDeletions":true`), `"state":"succeeded"`)
	require.Contains(t, oldTotal(), `"10"`)
}

// checkBackfills requires that a backfill reads with the scope of the rule, and that only its team sees it.
func (w *teamIsolation) checkBackfills(name string) {
	w.await(fixtureToken, "/api/v1/series?match[]=load", func(text string) bool { return len(idsIn(text)) == len(w.series) })
	var ids []string
	for i, c := range w.clients {
		rule := name + "_" + c.token
		w.expect(c.token, 202, "POST", "/config/v1/rules/"+name, "{name: g, interval: 1m, rules: [{record: "+rule+", expr: 'last_over_time(load[2h] offset -1h)'}]}")
		request := backfillRequest(rule, time.Now(), 30*time.Minute, 29*time.Minute)
		w.expect(w.clients[(i+1)%len(w.clients)].token, 404, "POST", "/api/v1/backfills", request)
		ids = append(ids, backfillID.FindStringSubmatch(w.expect(c.token, 202, "POST", "/api/v1/backfills", request))[1])
	}
	for i, c := range w.clients {
		node := *w
		node.url = w.urls[i%len(w.urls)]
		node.await(c.token, "/api/v1/backfills/"+ids[i], func(text string) bool { return !strings.Contains(text, "running") })
		require.Equal(w.t, w.visible(c), idsIn(w.expect(fixtureToken, 200, "GET", "/api/v1/query?query="+name+"_"+c.token+"+offset+28m", "")))
		other, list := ids[(i+1)%len(ids)], node.expect(c.token, 200, "GET", "/api/v1/backfills", "")
		require.Contains(w.t, list, ids[i])
		require.NotContains(w.t, list, other)
		w.expect(c.token, 404, "DELETE", "/api/v1/backfills/"+other, "")
		w.expect(c.token, 202, "DELETE", "/config/v1/rules/"+name, "")
	}
}

// countingSLO has an error ratio of 1% per series that it can read.
const countingSLO = `{"target":99,"error_ratio":"count(count_over_time(load[$window]))/100"`

func (w *teamIsolation) ratioOf(c *scopedClient) string {
	return fmt.Sprintf(`"error_ratio":%v,`, float64(len(w.visible(c)))/100)
}

func (w *teamIsolation) checkSLOPreview() {
	for _, c := range w.clients {
		w.await(c.token, "/api/v1/slo_preview?definition="+countingSLO+"}", func(text string) bool { return strings.Contains(text, w.ratioOf(c)) })
	}
}

func (w *teamIsolation) checkStoredSLOs() {
	for i, c := range w.clients {
		ls := w.series[slices.IndexFunc(w.series, c.sees)].Map()
		maps.DeleteFunc(ls, func(name, _ string) bool { return name == "id" })
		path, body := "/api/v1/slo/of_"+c.token, countingSLO+`,"labels":`+w.json(ls)+"}"
		w.expect(c.token, 200, "PUT", path, body)
		w.expect(c.token, 409, "PUT", path+"?version=0", body)
		w.expect(fixtureToken, 200, "PUT", path, countingSLO+"}") // each team has its own names
		w.expect(c.token, 200, "PUT", path, body)
		w.expect(fixtureToken, 200, "DELETE", path, "")
		w.expect(fixtureToken, 400, "PUT", path, countingSLO+`,"labels":{"slo_team":"other"}}`)
		status := regexp.MustCompile(`"name":"of_` + c.token + `".*?("error_ratio":[^,]*,)`)
		w.await(fixtureToken, "/api/v1/slo", func(text string) bool { return slices.Contains(status.FindStringSubmatch(text), w.ratioOf(c)) })
		for _, method := range []string{"GET", "DELETE"} {
			w.expect(w.clients[(i+1)%len(w.clients)].token, 404, method, path, "")
			w.expect(c.token, 200, method, path, "")
		}
	}
}
