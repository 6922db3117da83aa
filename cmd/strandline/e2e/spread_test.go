package e2e

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// TestRuleGroupsAreSpread checks that all nodes evaluate groups and report all alerts, and that pending alerts
// keep their start time when a node stops, returns, loses its rules or is killed.
func TestRuleGroupsAreSpread(t *testing.T) {
	t.Parallel()
	const groups = 6
	dir, text := t.TempDir(), "groups:\n"
	for i := range groups {
		text += fmt.Sprintf("- {name: g%d, interval: 1s, rules: [{alert: A%[1]d, expr: vector(1), for: 9m, labels: {job: j}}]}\n", i)
	}
	rules := filepath.Join(dir, "rules.yml")
	write(t, rules, text)
	config := fmt.Sprintf("rule-files: %q", rules)
	for _, name := range []string{"n1", "n2", "n3"} {
		write(t, filepath.Join(dir, name), config)
	}
	c := newTrio(t, func(name string) []string { return []string{"--shards=2", "--config", filepath.Join(dir, name)} })

	var started []int64
	check := func(step string, running []int, evaluating ...int) {
		t.Helper()
		begin := time.Now()
		require.EventuallyWithT(t, func(ct *assert.CollectT) {
			stored, err := instant(t.Context(), c.nodes[running[0]].base, fmt.Sprintf("timestamp(ALERTS_FOR_STATE) > %d", begin.Unix()+1), time.Now().UnixMilli())
			require.NoError(ct, err)
			require.Len(ct, stored, groups)
			total := 0
			for _, i := range evaluating {
				metrics, err := get(t.Context(), c.nodes[i].base+"/metrics")
				require.NoError(ct, err)
				n := strings.Count(metrics, "strandline_rule_group_last_duration_seconds{")
				require.NotZero(ct, n, "groups of n%d", i+1)
				total += n
			}
			require.Equal(ct, groups, total)
			for _, i := range running {
				var got struct {
					Alerts []struct{ ActiveAt time.Time }
				}
				require.NoError(ct, getJSON(t.Context(), c.nodes[i].base+"/api/v1/alerts", &got))
				require.Len(ct, got.Alerts, groups)
				var times []int64
				for _, a := range got.Alerts {
					times = append(times, a.ActiveAt.Unix())
				}
				if started == nil {
					started = times
				}
				require.Equal(ct, started, times)
			}
		}, patience, 200*time.Millisecond, step)
	}
	all := []int{0, 1, 2}
	check("start", all, all...)
	c.nodes[0].terminate(t)
	check("SIGTERM", otherNodes(0), otherNodes(0)...)
	c.launch(t, 0)
	c.await(t, 0)
	check("restart", all, all...)
	leader := c.awaitEvaluator(t)
	file := filepath.Join(dir, fmt.Sprint("n", leader+1))
	reloadWith(t, c.nodes[leader], file, "")
	check("no rules on the leader", all, otherNodes(leader)...)
	reloadWith(t, c.nodes[leader], file, config)
	check("reload", all, all...)
	c.nodes[1].kill(t)
	check("SIGKILL", otherNodes(1), otherNodes(1)...)
	stored := rawSamples(t, c.nodes[0].base)
	for i := range groups {
		samples := stored[fmt.Sprintf(`{__name__="ALERTS", alertname="A%d", alertstate="pending", job="j"}`, i)]
		require.NotEmpty(t, samples)
		for _, s := range samples {
			require.Equal(t, "1", s.value)
		}
	}
}

// TestFullNodeGetsNoWork checks that a node that cannot store samples leaves all targets and groups to the others.
func TestFullNodeGetsNoWork(t *testing.T) {
	t.Parallel()
	c := newTrio(t, spreadFlags(t))
	c.awaitWorkers(t, "start", 3)
	flags := c.more
	c.more = func(name string) []string { return append(flags(name), "--min-free-bytes=1000TiB") }
	c.nodes[1].terminate(t)
	c.launch(t, 1)
	c.awaitWorkers(t, "a full disk", 2)
}

const spreadUnits = 6

// spreadFlags returns the flags of nodes that have spreadUnits targets and rule groups.
func spreadFlags(t *testing.T) func(string) []string {
	exporter := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) { fmt.Fprint(w, "steady 1\n") }))
	t.Cleanup(exporter.Close)
	rules, jobs := "groups:\n", "global: {scrape_interval: 1s}\nscrape_configs:\n"
	for i := range spreadUnits {
		rules += fmt.Sprintf("- {name: g%d, interval: 1s, rules: [{alert: A%[1]d, expr: vector(1), labels: {job: j}}]}\n", i)
		jobs += fmt.Sprintf("- {job_name: j%d, static_configs: [{targets: [%q], labels: {instance: a}}]}\n", i, exporter.Listener.Addr())
	}
	dir := t.TempDir()
	write(t, filepath.Join(dir, "rules"), rules)
	write(t, filepath.Join(dir, "jobs"), jobs)
	return func(string) []string {
		return []string{"--shards=2", "--flush-interval=2h", "--head-bytes=256MiB", "--rule-files", filepath.Join(dir, "rules"), "--scrape-config", filepath.Join(dir, "jobs")}
	}
}

// awaitWorkers waits until the given number of nodes do all the work of spreadFlags, and none of it twice. It waits
// for longer than a new node does for its share.
func (c *trio) awaitWorkers(t *testing.T, step string, workers int) {
	t.Helper()
	begin := time.Now()
	require.EventuallyWithT(t, func(ct *assert.CollectT) {
		for _, name := range []string{"steady", "ALERTS"} {
			expr := fmt.Sprintf("timestamp(%s) > %d and on (job, alertname) count_over_time(%[1]s[5s]) <= 6", name, begin.Unix()+12)
			stored, err := instant(t.Context(), c.nodes[0].base, expr, time.Now().UnixMilli())
			require.NoError(ct, err)
			require.Len(ct, stored, spreadUnits, expr)
		}
		scraping, evaluating := 0, 0
		for _, n := range c.nodes {
			metrics, err := get(t.Context(), n.base+"/metrics")
			require.NoError(ct, err)
			scraping += strings.Count(metrics, "\nstrandline_scrape_active 1")
			evaluating += strings.Count(metrics, "\nstrandline_rule_evaluating 1")
			var got struct{ ActiveTargets, Alerts []any }
			require.NoError(ct, getJSON(t.Context(), n.base+"/api/v1/targets", &got))
			require.NoError(ct, getJSON(t.Context(), n.base+"/api/v1/alerts", &got))
			require.Len(ct, got.ActiveTargets, spreadUnits)
			require.Len(ct, got.Alerts, spreadUnits)
		}
		require.Equal(ct, []int{workers, workers}, []int{scraping, evaluating})
	}, patience, 200*time.Millisecond, step)
}
