package dist

import (
	"fmt"
	"maps"
	"os"
	"slices"
	"testing"
	"time"

	"github.com/prometheus/common/model"
	"github.com/prometheus/prometheus/promql"
	"github.com/prometheus/prometheus/promql/promqltest"
	"github.com/prometheus/prometheus/storage"
	"github.com/stretchr/testify/require"
	"sigs.k8s.io/yaml"

	"github.com/strandline-db/strandline/server/dashboards"
)

// loadedCluster is a generated cluster that can be queried.
type loadedCluster struct {
	*generatedCluster
	store  storage.Queryable
	engine *promql.Engine
}

func TestGeneratedCluster(t *testing.T) {
	generated := generateCluster(1)
	c := &loadedCluster{
		generatedCluster: generated,
		store:            promqltest.LoadedStorage(t, fmt.Sprintf("load %ds\n%s", sampleInterval, generated.series.String())),
		engine:           promqltest.NewTestEngine(t, false, 0, promqltest.DefaultMaxSamplesPerQuery),
	}
	t.Run("dashboards", c.testDashboards)
	t.Run("throttling at a restart", c.testThrottling)
	t.Run("alerts", c.testAlerts)
}

// panelQueries returns the queries of a dashboard by name, with the variables replaced. The name is that of a table
// column, or else the title of the panel and the legend.
func panelQueries(t *testing.T, dashboard string, variables map[string]string) map[string][]string {
	file := "chart/dashboards/kubernetes-" + dashboard + ".yaml"
	text, err := os.ReadFile(file)
	require.NoError(t, err)
	d, err := dashboards.Parse(file, text)
	require.NoError(t, err)
	values := map[string]string{"__rate_interval": fmt.Sprint(rateWindow, "s")}
	maps.Copy(values, variables)
	queries := map[string][]string{}
	for _, row := range d.Rows {
		for _, panel := range row.Panels {
			for _, q := range panel.Queries {
				name := q.Name
				if name == "" {
					name = panel.Title + ":" + q.Legend
				}
				expr, err := dashboards.Fill(q.Expr, values)
				require.NoError(t, err)
				queries[name] = append(queries[name], expr)
			}
		}
	}
	return queries
}

func (c *loadedCluster) query(t *testing.T, expr string) promql.Vector {
	q, err := c.engine.NewInstantQuery(t.Context(), c.store, nil, expr, time.Unix(generatedEnd, 0))
	require.NoError(t, err, expr)
	t.Cleanup(q.Close)
	result, err := q.Exec(t.Context()).Vector()
	require.NoError(t, err, expr)
	return result
}

// testDashboards compares the usage, requests, limits and traffic with the facts, for every value of the variables.
func (c *loadedCluster) testDashboards(t *testing.T) {
	type expectation struct{ quantity, relativeTo string }
	expectations := map[string]expectation{
		"CPU used:":                {"cpu", "allocatable cpu"},
		"CPU requested:":           {"cpu requests", "allocatable cpu"},
		"Memory used:":             {"memory", "allocatable memory"},
		"Memory requested:":        {"memory requests", "allocatable memory"},
		"Network traffic:received": {"receive", ""},
		"Network traffic:sent":     {"transmit", ""},
		"Memory limits":            {"memory limits", ""},
	}
	for title, resource := range map[string]string{"CPU": "cpu", "Memory": "memory"} {
		expectations[title] = expectation{resource, ""}
		expectations[title+" requests"] = expectation{resource + " requests", ""}
		expectations[title+" usage:{{container}} request"] = expectation{resource + " requests", ""}
		expectations[title+" usage:{{container}} limit"] = expectation{resource + " limits", ""}
		for _, legend := range []string{"", "{{namespace}}", "{{namespace}}/{{pod}}", "{{pod}}", "{{container}}"} {
			expectations[title+" usage:"+legend] = expectation{resource, ""}
		}
	}

	checked := map[string]bool{}
	for _, view := range c.views() {
		for name, exprs := range panelQueries(t, view.dashboard, view.variables) {
			want, known := expectations[name]
			if !known {
				continue
			}
			checked[name] = true
			divisor := 1.0
			if want.relativeTo != "" {
				divisor = c.sum(want.relativeTo, view.variables)
			}
			for _, expr := range exprs {
				total := 0.0
				for _, s := range c.query(t, expr) {
					requireClose(t, c.sum(want.quantity, view.variables, s.Metric.Map())/divisor, s.F, fmt.Sprint(view, name, s.Metric))
					total += s.F
				}
				requireClose(t, c.sum(want.quantity, view.variables)/divisor, total, fmt.Sprint("the total of ", view, name))
			}
		}
	}
	require.ElementsMatch(t, slices.Collect(maps.Keys(expectations)), slices.Collect(maps.Keys(checked)), "every expectation must match a query")
}

func requireClose(t *testing.T, want, got float64, what string) {
	t.Helper()
	require.InDelta(t, want, got, want*1e-9, what)
}

// dashboardView is a dashboard with values for its variables.
type dashboardView struct {
	dashboard string
	variables map[string]string
}

func (c *loadedCluster) views() []dashboardView {
	views := map[string]dashboardView{}
	add := func(dashboard string, variables map[string]string) {
		views[fmt.Sprint(dashboard, variables)] = dashboardView{dashboard, variables}
	}
	add("cluster", nil)
	for _, p := range c.pods {
		add("namespace", map[string]string{"namespace": p.namespace})
		add("workload", map[string]string{"namespace": p.namespace, "kind": p.kind, "workload": p.workload})
		if p.node != "" {
			add("node", map[string]string{"node": p.node})
		}
		if !p.hostNetwork { // the dashboard of such a pod shows the traffic of its node
			add("pod", map[string]string{"namespace": p.namespace, "pod": p.name})
		}
	}
	return slices.Collect(maps.Values(views))
}

// testThrottling checks a container that was throttled in every period until its restart, and in none afterwards.
func (c *loadedCluster) testThrottling(t *testing.T) {
	const want = float64(rateWindow-(generatedEnd-churnTime)) / rateWindow
	queries := panelQueries(t, "pod", map[string]string{"namespace": "shop", "pod": "web-1"})["CPU throttling:{{container}}"]
	require.Len(t, queries, 1)
	got := map[string]float64{}
	for _, s := range c.query(t, queries[0]) {
		got[s.Metric.Get("container")] = s.F
	}
	require.InDeltaMapValues(t, map[string]float64{"app": want, "sidecar": 0}, got, 1e-9, "the fraction of throttled periods")
}

// kube-state-metrics reports a native sidecar as an init container.
func TestDashboardsShowCrashingSidecar(t *testing.T) {
	c := &loadedCluster{
		engine: promqltest.NewTestEngine(t, false, 0, promqltest.DefaultMaxSamplesPerQuery),
		store: promqltest.LoadedStorage(t, `load 1m
			kube_pod_owner{namespace="shop",pod="db-0",owner_kind="StatefulSet",owner_name="db"} 1x30
			kube_pod_container_status_ready{namespace="shop",pod="db-0",container="app"} 1x30
			kube_pod_container_status_restarts_total{namespace="shop",pod="db-0",container="app"} 0x30
			kube_pod_init_container_info{namespace="shop",pod="db-0",container="setup"} 1x30
			kube_pod_init_container_status_ready{namespace="shop",pod="db-0",container="setup"} 1x30
			kube_pod_init_container_info{namespace="shop",pod="db-0",container="proxy",restart_policy="Always"} 1x30
			kube_pod_init_container_status_ready{namespace="shop",pod="db-0",container="proxy"} 0x30
			kube_pod_init_container_status_restarts_total{namespace="shop",pod="db-0",container="proxy"} 0+1x30
			kube_pod_init_container_status_waiting_reason{namespace="shop",pod="db-0",container="proxy",reason="CrashLoopBackOff"} 1x30
			kube_pod_init_container_status_last_terminated_reason{namespace="shop",pod="db-0",container="proxy",reason="OOMKilled"} 1x30`),
	}
	variables := map[string]string{"namespace": "shop", "kind": "StatefulSet", "workload": "db", "pod": "db-0"}
	const waiting = `{container="proxy", namespace="shop", pod="db-0", reason="CrashLoopBackOff"}`
	for _, test := range []struct {
		dashboard, query string
		want             map[string]float64
	}{
		{"cluster", "Container restarts:{{namespace}}", map[string]float64{`{namespace="shop"}`: 5}},
		{"cluster", "Waiting", map[string]float64{waiting: 1}},
		{"namespace", "Restarts in the last hour:", map[string]float64{`{}`: 30}},
		{"namespace", "Waiting", map[string]float64{waiting: 1}},
		{"workload", "Container restarts:{{pod}}", map[string]float64{`{pod="db-0"}`: 5}},
		{"pod", "Restarts:", map[string]float64{`{}`: 30}},
		{"pod", "Readiness:{{container}}", map[string]float64{`{container="app"}`: 1, `{container="proxy"}`: 0}},
		{"pod", "Terminated", map[string]float64{`{container="proxy", reason="OOMKilled"}`: 1}},
	} {
		what := test.dashboard + " / " + test.query
		queries := panelQueries(t, test.dashboard, variables)[test.query]
		require.Len(t, queries, 1, what)
		got := map[string]float64{}
		for _, s := range c.query(t, queries[0]) {
			got[s.Metric.String()] = s.F
		}
		require.InDeltaMapValues(t, test.want, got, 1e-9, what)
	}
}

type chartAlert struct {
	Alert, Expr string
	For         model.Duration
}

func chartAlerts(t *testing.T) (alerts []chartAlert) {
	text, err := os.ReadFile("chart/rules/kubernetes.yaml")
	require.NoError(t, err)
	var file struct {
		Groups []struct{ Rules []chartAlert }
	}
	require.NoError(t, yaml.Unmarshal(text, &file))
	for _, g := range file.Groups {
		alerts = append(alerts, g.Rules...)
	}
	require.NotEmpty(t, alerts)
	return alerts
}

// testAlerts checks that each fault has its alerts once, and that no other alert fires at any time.
func (c *loadedCluster) testAlerts(t *testing.T) {
	var fired []string
	for _, a := range chartAlerts(t) {
		q, err := c.engine.NewRangeQuery(t.Context(), c.store, nil, a.Expr, time.Unix(0, 0), time.Unix(generatedEnd, 0), time.Minute)
		require.NoError(t, err, a.Alert)
		result, err := q.Exec(t.Context()).Matrix()
		require.NoError(t, err, a.Alert)
		for _, s := range result {
			if longestRun(s.Floats, time.Minute) >= time.Duration(a.For) {
				fired = append(fired, a.Alert+s.Metric.String())
			}
		}
		q.Close()
	}
	require.ElementsMatch(t, []string{
		`Watchdog{}`,
		`KubeStateMetricsDuplicated{}`, // two jobs scrape every series
		`NodeNotReady{node="node-down"}`,
		`PodCrashLooping{container="app", namespace="broken", pod="api-5d-1"}`,
		`PodNotReady{namespace="broken", pod="api-5d-1"}`,
		`DeploymentReplicasUnavailable{deployment="api", namespace="broken"}`,
		`PodUnschedulable{namespace="broken", pod="db-0"}`,
		`PodNotReady{namespace="broken", pod="db-0"}`,
		`StatefulSetReplicasUnavailable{namespace="broken", statefulset="db"}`,
		`JobFailed{job_name="migrate", namespace="broken"}`,
	}, fired, "the alerts that fire")
}

// longestRun returns the longest time for which there is a point at every step.
func longestRun(points []promql.FPoint, step time.Duration) (longest time.Duration) {
	var run time.Duration
	for i := 1; i < len(points); i++ {
		run += step
		if points[i].T-points[i-1].T > step.Milliseconds() {
			run = 0
		}
		longest = max(longest, run)
	}
	return longest
}

func TestEveryChartAlertHasTestAndRunbook(t *testing.T) {
	tests, err := os.ReadFile("charttest/testdata/alerts.yaml")
	require.NoError(t, err)
	gaps, err := os.ReadFile("charttest/testdata/gaps.yaml")
	require.NoError(t, err)
	runbooks, err := os.ReadFile("../manual/runbooks.md")
	require.NoError(t, err)
	for _, a := range chartAlerts(t) {
		require.Contains(t, string(tests), "\n  - alertname: "+a.Alert+"\n", "the test of %s", a.Alert)
		if a.Alert != "Watchdog" { // it has no source
			require.Contains(t, string(gaps), "\n- name: "+a.Alert+"\n", "the test of %s with a gap", a.Alert)
		}
		require.Contains(t, string(runbooks), "\n### "+a.Alert+"\n", "the runbook of %s", a.Alert)
	}
}
