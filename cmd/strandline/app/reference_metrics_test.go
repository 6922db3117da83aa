package app

import (
	"fmt"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/stretchr/testify/require"

	"github.com/strandline-db/strandline/server/auth"
)

type metricDoc struct {
	help   string
	labels []string
}

func metricsReference(t *testing.T, standalone, node *fixture) string {
	// A vector is gathered, which reveals its type, only once it has a child.
	require.NoError(t, standalone.open("GET", "/api/v1/live/sse?query=up", "").Body.Close())
	standalone.request("POST", "/api/v1/import", `m{job="a"} 1`)
	for _, name := range []string{"strandline_rule_group_last_duration_seconds", "strandline_head_series_by_job", "strandline_usage_series{", "strandline_kafka_lag_records{", "strandline_kubernetes_object_invalid{"} {
		standalone.await("/metrics", name)
	}
	node.await("/metrics", "strandline_cluster_setting_differs{") // the other nodes have no rules

	all, kinds := standalone.describeMetrics(), map[string]string{}
	kinds["strandline_cluster_node_unhealthy"] = "gauge"               // absent while all nodes are healthy
	kinds["strandline_remote_write_lag_seconds"] = "gauge"             // absent without a destination
	kinds["strandline_discovery_failing"] = "gauge"                    // absent while discovery works
	kinds["strandline_sender_silent_targets"] = "gauge"                // absent while no sender is silent
	kinds["strandline_job_progress_ratio"] = "gauge"                   // absent while no job is running
	kinds["strandline_write_sender_rejected_seconds"] = "gauge"        // absent while no sender is rejected
	kinds["strandline_token_last_used_timestamp_seconds"] = "gauge"    // absent without tokens
	kinds["strandline_certificate_expiry_timestamp_seconds"] = "gauge" // absent without TLS
	for _, name := range []string{"strandline_memory_pool_used_bytes", "strandline_memory_pool_limit_bytes"} {
		kinds[name] = "gauge" // absent without a memory limit
	}
	clusterOnly := node.describeMetrics()
	for name := range all {
		delete(clusterOnly, name)
	}
	for _, f := range []*fixture{standalone, node} {
		families, err := f.registry.Gather()
		require.NoError(t, err)
		for _, family := range families {
			kinds[family.GetName()] = strings.ToLower(family.GetType().String())
		}
	}
	var b strings.Builder
	table := func(title string, metrics map[string]*metricDoc) {
		fmt.Fprintf(&b, "\n## %s\n\n| Metric | Type | Labels | Description |\n|---|---|---|---|\n", title)
		for _, name := range slices.Sorted(maps.Keys(metrics)) {
			kind, m := kinds[name], metrics[name]
			if kind == "" && strings.HasSuffix(name, "_total") {
				kind = "counter"
			}
			if kind == "" {
				t.Errorf("the type of %s is unknown: make the fixture export it", name)
			}
			fmt.Fprintf(&b, "| `%s` | %s | %s | %s |\n", name, kind, strings.Join(m.labels, ", "), m.help)
		}
	}
	table("All servers", all)
	table("Cluster nodes", clusterOnly)
	checkMetricsComplete(t, b.String())
	return b.String()
}

var (
	descPattern       = regexp.MustCompile(`^Desc\{fqName: "(strandline_\w+)", help: ("(?:[^"\\]|\\.)*").*, constLabels: \{(.*)\}, variableLabels: \{(.*)\}\}$`)
	constLabelPattern = regexp.MustCompile(`(\w+)="`)
	metricLiteral     = regexp.MustCompile(`"(strandline_\w+)"`)
)

// describeMetrics returns the registered metrics by name, including those without a current value.
func (f *fixture) describeMetrics() map[string]*metricDoc {
	descs := make(chan *prometheus.Desc)
	go func() { f.registry.Describe(descs); close(descs) }()
	all := map[string]*metricDoc{}
	for desc := range descs {
		parts := descPattern.FindStringSubmatch(desc.String()) // Desc has no accessors
		if parts == nil {
			continue
		}
		help, err := strconv.Unquote(parts[2])
		require.NoError(f.t, err)
		m := &metricDoc{help: help}
		for _, label := range constLabelPattern.FindAllStringSubmatch(parts[3], -1) {
			m.labels = append(m.labels, "`"+label[1]+"`")
		}
		for label := range strings.FieldsFuncSeq(parts[4], func(r rune) bool { return r == ',' }) {
			m.labels = append(m.labels, "`"+label+"`")
		}
		all[parts[1]] = m
	}
	return all
}

// checkMetricsComplete fails if the source code has a metric name, or a prefix of one, that is not in
// the page. That happens if a metric is registered only for a feature that the fixture does not enable.
func checkMetricsComplete(t *testing.T, page string) {
	for _, dir := range []string{"wal", "shard", "engine", "cluster", "query", "server", "cmd/strandline/app", "cmd/strandline/internal"} {
		require.NoError(t, filepath.WalkDir("../../../"+dir, func(file string, d fs.DirEntry, err error) error {
			if err == nil && d.Name() == "node_modules" {
				return fs.SkipDir
			}
			if err != nil || !strings.HasSuffix(file, ".go") || strings.HasSuffix(file, "_test.go") {
				return err
			}
			source, err := os.ReadFile(file)
			for _, m := range metricLiteral.FindAllStringSubmatch(string(source), -1) {
				isLabelOrAnnotation := m[1] == auth.TeamLabel || m[1] == "strandline_no_data"
				if !isLabelOrAnnotation && !strings.Contains(page, "| `"+m[1]) {
					t.Errorf("%s has the metric %s, which the fixture does not register", file, m[1])
				}
			}
			return err
		}))
	}
}
