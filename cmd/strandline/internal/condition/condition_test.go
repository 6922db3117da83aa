package condition

import (
	"context"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/prometheus/model/labels"
	"github.com/prometheus/prometheus/promql"
	"github.com/prometheus/prometheus/promql/parser"
	"github.com/prometheus/prometheus/storage"
	"github.com/stretchr/testify/require"

	"github.com/strandline-db/strandline/server/alertmanager"
	"github.com/strandline-db/strandline/server/rules"
	"github.com/strandline-db/strandline/shard/model"
	"github.com/strandline-db/strandline/shard/model/topology/topologytest"
)

// needsNoPerson has the only conditions that may lack an alert, with the reason. The keys are their short names.
func needsNoPerson() map[string]string {
	return map[string]string{
		"Isolated":             "it is requested by a setting, and disables alerts",
		"NobodyNotified":       "its alert would reach nobody either",
		"ObjectTierTurnedOff":  "the download ends automatically",
		"RemoteWriteWithheld":  "imports are withheld by design",
		"RetentionNotSet":      "the recorded value stays in effect, so nothing changes",
		"ScrapeConfigsIgnored": "the roles of earlier releases lack the permission, and an upgrade must not page",
		"SettingIgnored":       "an unchanged prometheus.yml has such sections during a migration",
		"TargetsScrapedTwice":  "jobs can keep different series of one endpoint",
		"TeamScopesAmbiguous":  "teams can share series on purpose",
	}
}

func shortName(c *Condition) string { return strings.TrimPrefix(c.Name(), "Strandline") }

func TestOnlyIdleWorkIsPrimaryOnly(t *testing.T) {
	reasons := map[string][]string{
		"a standby does not scrape":                         {"ScrapesSkipped", "ScrapeMemoryLow"},
		"a standby does not store or forward its metrics":   {"MetricsMissing", "DiskFillsUp", "RemoteWriteMixesMetrics"},
		"a standby does not connect to Kafka":               {"KafkaUnreachable", "KafkaLag", "KafkaRecordsSkipped", "KafkaSamplesMissing"},
		"a standby accepts no writes from clients":          {"SamplesRefused", "SenderSilent", "SenderThrottled", "SeriesShared"},
		"a standby evaluates no rules and calls no webhook": {"RulesSuspended", "RuleResultsOutdated", "WebhookBehind"},
	}
	justified := slices.Concat(slices.Collect(maps.Values(reasons))...)
	for _, c := range all() {
		require.Equal(t, slices.Contains(justified, shortName(c)), c.spec.PrimaryOnly, c.spec.Name)
	}
}

func TestMoveFailingOnAStandby(t *testing.T) {
	for name, c := range map[string]struct {
		local, bytesPerSecond float64
		fires                 bool
	}{
		"stuck":                 {local: 1, fires: true},
		"fetching":              {local: 1, bytesPerSecond: 1},
		"another node's target": {},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				s := startServer(t, true, MoveFailing)
				s.set("strandline_cluster_moves", prometheus.Labels{"state": "failing"}, 1)
				s.set("strandline_cluster_local_moves_failing", nil, c.local)
				began := time.Now()
				s.registry.MustRegister(prometheus.NewCounterFunc(prometheus.CounterOpts{Name: "strandline_cluster_fetched_bytes_total"},
					func() float64 { return c.bytesPerSecond * time.Since(began).Seconds() }))
				require.Equal(t, c.fires, len(s.firingAfter(MoveFailing.spec.Wait+time.Minute)) == 1)
			})
		})
	}
}

func TestDeclarationsAreComplete(t *testing.T) {
	names := map[string]bool{}
	for _, c := range all() {
		require.Regexp(t, `^Strandline[A-Z]\w+$`, c.spec.Name)
		require.False(t, names[c.spec.Name], "%s is declared twice", c.spec.Name)
		names[c.spec.Name] = true
		require.Contains(t, []Severity{Critical, Warning, Notice}, c.spec.Severity, c.spec.Name)
		require.NotEmpty(t, c.spec.Summary, c.spec.Name)
		require.NotEmpty(t, c.spec.Remedy, c.spec.Name)
		require.False(t, c.spec.Expr != "" && c.spec.Unless != "", "the unless of %s has no effect", c.spec.Name)
		require.False(t, c.spec.Expr == "" && c.spec.Group != LocalGroup, "%s must fire without storage", c.spec.Name)
	}
}

// TestConditionsReachAlertmanager follows each Problem through the metric and the rule manager. TestOwnAlerts in
// server/rules does the same for the alerts that read other metrics.
//
//tier:long
func TestConditionsReachAlertmanager(t *testing.T) {
	var alerts []string
	for _, g := range builtInGroups(t) {
		for _, r := range g.Rules {
			alerts = append(alerts, r.Name)
		}
	}
	for _, c := range all() {
		if needsNoPerson()[shortName(c)] != "" {
			require.NotContains(t, alerts, c.spec.Name)
			continue
		}
		require.Contains(t, alerts, c.spec.Name, "a condition that needs a person has no alert")
		if c.spec.Expr != "" {
			continue
		}
		for _, role := range []string{"primary", "standby"} {
			t.Run(c.spec.Name+" on a "+role, func(t *testing.T) {
				synctest.Test(t, func(t *testing.T) {
					s := startServer(t, role == "standby", c)
					require.Empty(t, s.firingAfter(time.Minute))
					s.raise(c)
					got := s.firingAfter(c.spec.Wait + time.Minute)
					if role == "standby" && c.spec.PrimaryOnly {
						require.Empty(t, got)
						return
					}
					require.Len(t, got, 1)
					require.Equal(t, c.spec.Name, got[0].Get(labels.AlertName))
					require.Equal(t, string(c.spec.Severity), got[0].Get("severity"))
					s.raise()
					require.Empty(t, s.firingAfter(2*time.Minute))
				})
			})
		}
	}
}

// TestConditionsAreRaised finds the declarations whose metric could never be 1.
func TestConditionsAreRaised(t *testing.T) {
	var source strings.Builder
	require.NoError(t, filepath.WalkDir("../..", func(file string, _ fs.DirEntry, err error) error {
		isList := strings.HasPrefix(filepath.Base(file), "list_")
		if err != nil || isList || !strings.HasSuffix(file, ".go") || strings.HasSuffix(file, "_test.go") {
			return err
		}
		text, err := os.ReadFile(file)
		source.Write(text)
		return err
	}))
	for _, c := range all() {
		// staticcheck finds the unused variables in the packages of features.
		isOfFeature := strings.Contains(source.String(), strconv.Quote(c.Name()))
		if c.spec.Expr == "" && !isOfFeature && !strings.Contains(source.String(), "condition."+shortName(c)) {
			t.Errorf("nothing raises %s", c.spec.Name)
		}
	}
}

//tier:long
func TestStandbyAlerts(t *testing.T) {
	lagging := func(s *server) { s.set("strandline_standby_lag_seconds", nil, 300) }
	nodeDown := func(peersConnected float64) func(*server) {
		return func(s *server) {
			s.set("strandline_cluster_node_unhealthy", prometheus.Labels{"member": "n3", "cause": "down"}, 1)
			s.set("strandline_cluster_peer_connected", prometheus.Labels{"peer": "n2"}, peersConnected)
		}
	}
	for name, c := range map[string]struct {
		fault  func(*server)
		raised []*Condition
		want   string
	}{
		"full disk": {fault: func(s *server) { s.set("strandline_read_only", nil, 1) },
			want: `{alertname="StrandlineReadOnly", instance="a", job="strandline", node="n1", severity="critical", side="standby"}`},
		"lag": {fault: lagging,
			want: `{alertname="StrandlineRemoteWriteBehind", destination="standby-peer", job="strandline", severity="warning"}`},
		"dead primary": {fault: lagging, raised: []*Condition{PrimaryUnreachable},
			want: `{alertname="StrandlinePrimaryUnreachable", job="strandline", severity="critical", side="standby"}`},
		"stopped": {fault: lagging, raised: []*Condition{StandbyStopped},
			want: `{alertname="StrandlineStandbyStopped", job="strandline", severity="warning"}`},
		"dead node": {fault: nodeDown(1),
			want: `{alertname="StrandlineNodeDown", job="strandline", node="n3", severity="critical", side="standby"}`},
		"node without peers": {fault: nodeDown(0)},
		"idle consumer":      {fault: func(s *server) { s.set("strandline_kafka_up", nil, 0) }},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				s := startServer(t, true)
				c.fault(s)
				s.raise(c.raised...)
				var got []string
				for _, alert := range s.firingAfter(7 * time.Minute) {
					got = append(got, alert.String())
				}
				require.Equal(t, c.want, strings.Join(got, "\n"))
				require.Zero(t, s.appends.Load(), "a standby must not store its own series")
			})
		})
	}
}

func TestPromotionEndsTheAlertsOfAStandby(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := startServer(t, true, ReadOnly, PrimaryUnreachable)
		s.set("strandline_read_only", nil, 1)
		s.raise(PrimaryUnreachable)
		require.Len(t, s.firingAfter(3*time.Minute), 2)
		s.raise()
		s.isStandby.Store(false)
		s.changed <- struct{}{}
		got := s.firingAfter(5 * time.Minute)
		require.Len(t, got, 1)
		require.Equal(t, ReadOnly.spec.Name, got[0].Get(labels.AlertName))
		require.False(t, got[0].Has("side"))
	})
}

func builtInGroups(t *testing.T) []rules.GroupSpec {
	groups, err := rules.Own(parser.NewParser(parser.Options{}), rules.Defaults{Interval: time.Minute})
	require.NoError(t, err)
	return groups
}

// server is a rule manager with the built-in alerts and without stored series, and its Alertmanager.
type server struct {
	registry  *prometheus.Registry
	isStandby atomic.Bool
	changed   chan struct{}
	appends   atomic.Int64
	mu        struct {
		sync.Mutex
		problems []Problem
		received map[string]alertmanager.Alert // by labels
	}
}

// startServer evaluates all alerts, or only the given ones, which is much faster.
func startServer(t *testing.T, isStandby bool, only ...*Condition) *server {
	s := &server{registry: prometheus.NewRegistry(), changed: make(chan struct{})}
	s.isStandby.Store(isStandby)
	s.mu.received = map[string]alertmanager.Alert{}
	s.registry.MustRegister(NewCollector(func() []Problem {
		s.mu.Lock()
		defer s.mu.Unlock()
		return s.mu.problems
	}))
	standby, err := rules.Parse("standby", StandbyRules(), parser.NewParser(parser.Options{}), rules.Defaults{})
	require.NoError(t, err)
	groups := append(builtInGroups(t), standby...)
	for i := range groups {
		groups[i].Rules = slices.DeleteFunc(groups[i].Rules, func(r rules.Spec) bool {
			return len(only) > 0 && !slices.ContainsFunc(only, func(c *Condition) bool { return c.spec.Name == r.Name })
		})
	}
	standbyRules := groups[len(groups)-1].Rules
	m, err := rules.New(&rules.Options{
		Query:     func(context.Context, string, time.Time) (promql.Vector, error) { return nil, nil },
		Queryable: storage.QueryableFunc(func(int64, int64) (storage.Querier, error) { return storage.NoopQuerier(), nil }),
		Appender:  s,
		Notifier:  s,
		Node:      topologytest.Node{Role: s},
		Gatherer:  s.registry,
		Target:    labels.FromStrings("job", "strandline", "instance", "a", "node", "n1"),
		StandbyRules: func() []rules.Spec {
			if s.Active() {
				return nil
			}
			return standbyRules
		},
	})
	require.NoError(t, err)
	t.Cleanup(func() { require.NoError(t, m.Close()) })
	m.Set(groups[:len(groups)-1])
	return s
}

func (s *server) Active() bool                 { return !s.isStandby.Load() }
func (s *server) CheckWrite() error            { return nil }
func (s *server) WatchActive() <-chan struct{} { return s.changed }

func (s *server) Append(context.Context, *model.Batch) (model.AppendResult, error) {
	s.appends.Add(1)
	return model.AppendResult{}, nil
}

func (s *server) Send(alerts []alertmanager.Alert) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, a := range alerts {
		s.mu.received[a.Labels.String()] = a
	}
}

// raise replaces the conditions that hold.
func (s *server) raise(conditions ...*Condition) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.mu.problems = nil
	for _, c := range conditions {
		s.mu.problems = append(s.mu.problems, c.Problem("test", time.Now()))
	}
}

// set adds a metric.
func (s *server) set(name string, ls prometheus.Labels, value float64) {
	s.registry.MustRegister(prometheus.NewGaugeFunc(prometheus.GaugeOpts{Name: name, ConstLabels: ls}, func() float64 { return value }))
}

// firingAfter waits, and returns the alerts that are then active in Alertmanager.
func (s *server) firingAfter(d time.Duration) (firing []labels.Labels) {
	time.Sleep(d)
	synctest.Wait()
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, key := range slices.Sorted(maps.Keys(s.mu.received)) {
		if a := s.mu.received[key]; a.EndsAt.After(time.Now()) {
			firing = append(firing, a.Labels)
		}
	}
	return firing
}
