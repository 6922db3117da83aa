package waste

import (
	"log/slog"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/prometheus/prometheus/model/labels"
	"github.com/prometheus/prometheus/promql/parser"
	"github.com/stretchr/testify/require"

	"github.com/strandline-db/strandline/engine"
	"github.com/strandline-db/strandline/query"
	"github.com/strandline-db/strandline/query/querytest"
	"github.com/strandline-db/strandline/shard/model/topology"
	"github.com/strandline-db/strandline/wal/vfs"
)

// members is a cluster in which only this node, n1, is reachable.
type members map[string]bool

type isolatedNode struct {
	topology.Standalone
	members members
}

func (isolatedNode) NodeName() string           { return "n1" }
func (n isolatedNode) Members() map[string]bool { return n.members }

func TestSavedUsage(t *testing.T) {
	file := filepath.Join(t.TempDir(), "usage.json")
	run := func(cluster members) query.UsageSnapshot {
		q, err := query.New(querytest.New(), nil)
		require.NoError(t, err)
		s := Open(Options{Query: q, Node: isolatedNode{members: cluster}, FS: vfs.OS{}, File: file, Logger: slog.New(slog.DiscardHandler)})
		defer s.Close()
		q.UsedSelectors([]*labels.Matcher{labels.MustNewMatcher(labels.MatchEqual, "__name__", "m")})
		nodes, missing := s.Usage(t.Context())
		require.Len(t, missing, len(cluster)-1)
		return nodes[0]
	}
	both := members{"n1": false, "n2": false}
	first, second := run(both), run(both)
	require.EqualValues(t, 2, second.Entries[0].Queries)
	require.True(t, second.Since.Equal(first.Since))

	third, fourth := run(members{"n1": false}), run(members{"n1": false})
	require.True(t, third.Since.After(second.Entries[0].LastQueried), "the reads of n2 are lost")
	require.True(t, fourth.Since.Equal(third.Since))

	require.NoError(t, os.WriteFile(file, []byte(`{"Version":1,"Entr`), 0o600))
	fifth := run(both)
	require.EqualValues(t, 1, fifth.Entries[0].Queries)
	require.True(t, fifth.Since.After(fourth.Entries[0].LastQueried))

	require.NoError(t, os.WriteFile(file, []byte(usageFileV1), 0o600))
	old := run(both)
	require.True(t, old.Since.After(fifth.Since), "another release may have served queries since the file was saved")
	require.Len(t, old.Entries, 2)
}

const usageFileV1 = `{"Version":1,"Members":["n1"],"Saved":"2026-01-05T00:00:00Z","Since":"2026-01-02T03:04:05Z","Unnamed":{},"Entries":[
	{"Metric":"m","Queries":2,"LastQueried":"2026-01-03T00:00:00Z"},{"Selector":"{job=\"a\"}","Rules":1,"LastByRules":"2026-01-04T00:00:00Z"}]}`

func FuzzUsageFile(f *testing.F) {
	v1, err := decodeUsageFile([]byte(usageFileV1))
	require.NoError(f, err)
	require.Equal(f, []any{"m", int64(2), `{job="a"}`, 4}, []any{v1.Entries[0].Metric, v1.Entries[0].Queries, v1.Entries[1].Selector, v1.Entries[1].Last().Day()})
	f.Add([]byte(usageFileV1))
	f.Fuzz(func(t *testing.T, b []byte) {
		if file, err := decodeUsageFile(b); err == nil {
			q, err := query.New(querytest.New(), nil)
			require.NoError(t, err)
			q.RestoreUsage(file.UsageSnapshot)
			require.False(t, q.UsageSnapshot().Since.Before(file.Since))
		}
	})
}

func TestDashboardReads(t *testing.T) {
	r := dashboardReference(parser.NewParser(parser.Options{}), "id", []byte(`title: Shop
variables:
- {name: job, label: job, match: build_info}
- {name: metric, label: __name__}
- {name: way, values: [sent, received]}
- {name: unit, values: [bytes, packets]}
- {name: top, values: ["5", "10"]}
annotations: [{name: restarts, query: "changes(start_time[1m])"}]
rows:
- panels:
  - type: graph
    queries:
    - {expr: 'rate(requests_total{job="$job"}[$__rate_interval])'}
    - {expr: 'topk($top, ${unit}_${way}_total) + queue_${job}_length + $metric'}
    - {expr: '{__name__=~"go_.*", job="$job"} or {team="a", job="$job"}'}
    - {expr: '{"not.finished"'}
`))
	require.Equal(t, "Shop", r.Name)
	var got []string
	for _, key := range r.Reads {
		got = append(got, key.Metric+key.Selector)
	}
	slices.Sort(got)
	require.Equal(t, []string{"build_info", "bytes_sent_total", "finished", "not", "not.finished", "packets_received_total", "requests_total", "start_time",
		`{__name__=~".*_.*_total"}`, `{__name__=~"go_.*"}`, `{__name__=~"queue_.*_length"}`, `{team="a"}`}, got)
}

func TestDashboardReadsWithArbitraryVariables(t *testing.T) {
	r := dashboardReference(parser.NewParser(parser.Options{}), "id", []byte(`title: Vault
variables:
- {name: x, label: x}
- {name: matchers, textbox: 'a="b"'}
- {name: metric, values: [`+strings.Repeat("first, ", maxVariableValues)+`last]}
rows:
- panels:
  - type: graph
    queries:
    - {expr: 'topk($x, rate(route_${x}_count{pod=~"${x}_$x"}[${x}m] offset ${x}d))'}
    - {expr: 'sum({__name__=~"go_.*", $matchers}) by (job $x)'}
    - {expr: 'rate($metric[5m])'}
`))
	require.Contains(t, r.Reads, query.UsageKey{Metric: "last"})
	selectors := slices.DeleteFunc(r.Reads, func(key query.UsageKey) bool { return key.Selector == "" })
	require.ElementsMatch(t, []query.UsageKey{{Selector: `{__name__=~"route_.*_count"}`}, {Selector: `{__name__=~"go_.*"}`}}, selectors)
}

func TestVariablesThatOfferMetrics(t *testing.T) {
	for variable, want := range map[string]string{ // "": all metrics
		`label: __name__`:                                         "",
		`label: __name__, regex: '.+'`:                            "",
		`label: __name__, match: '{job="$job"}'`:                  "",
		`label: __name__, match: '{job="api"}'`:                   `{job="api"}`,
		`label: __name__, regex: '^queue_'`:                       `{__name__=~".*(?:^queue_).*"}`,
		`label: __name__, grafanaRegex: '/QUEUE/i'`:               `{__name__=~"(?i).*(?:QUEUE).*"}`,
		`label: __name__, grafanaRegex: '${job}_total'`:           `{__name__=~".*_total"}`,
		`label: __name__, query: 'count by (__name__) ({a="b"})'`: `{a="b"}`,
	} {
		r := dashboardReference(parser.NewParser(parser.Options{}), "id", []byte(`title: Explorer
variables:
- {name: job, label: job}
- {name: metric, `+variable+`}
rows: [{panels: [{type: graph, queries: [{expr: 'rate($metric[5m])'}]}]}]
`))
		require.Equal(t, "Explorer", r.Name, variable)
		require.Equal(t, want == "", r.AnyMetric, variable)
		if want == "" {
			require.Empty(t, r.Reads, variable)
		} else {
			require.Equal(t, []query.UsageKey{{Selector: want}}, r.Reads, variable)
		}
	}
}

func TestDashboardQueries(t *testing.T) {
	r := dashboardReference(parser.NewParser(parser.Options{}), "id", []byte(`title: Shop
variables:
- {name: pod, label: pod, match: info}
- {name: way, values: [sent, received], default: [received]}
rows:
- panels:
  - {type: graph, title: Rate, queries: [{expr: 'rate(${way}_total{pod=~"$pod"}[$__rate_interval])'}]}
  - {type: graph, title: Queue, queries: [{expr: 'queue_${pod}_length'}]}
`))
	got := map[string]string{}
	for _, q := range r.Queries {
		got[q.Part] = q.Expr
	}
	require.Equal(t, map[string]string{"panel Rate": `rate(received_total{pod!=""}[5m])`, "panel Queue": "", "variable pod": "group by (\"pod\") (info\n)"}, got)
}

func TestSumCostsChecksShards(t *testing.T) {
	node := func(led ...int) nodeCosts {
		return nodeCosts{MetricUsage: engine.MetricUsage{Led: led, Shards: 3, Metrics: map[string]engine.Usage{"m": {Series: 1, SamplesPerSecond: 0.5, Bytes: 7}}}}
	}
	costs, warnings := sumCosts(map[string]nodeCosts{"": node(0, 2), "n2": node(1), "n3": {Error: "down"}})
	require.Equal(t, Cost{Series: 2, SamplesPerDay: 86400, Bytes: 14}, costs["m"])
	require.Empty(t, warnings, "n3 leads no shards")
	_, warnings = sumCosts(map[string]nodeCosts{"": node(0, 2), "n2": {Error: "down"}})
	require.Equal(t, []string{"the costs omit any shards that node n2 leads: down"}, warnings)
	_, warnings = sumCosts(map[string]nodeCosts{"": node(0, 2), "n2": node(2)})
	require.Len(t, warnings, 1)
}
