package e2e

import (
	"context"
	"encoding/json"
	"fmt"
	"net/http"
	"net/http/httptest"
	"net/url"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/strandline-db/strandline/cluster"
)

// twoFailureTargets is far more than the number of scrapes that the remaining nodes can write concurrently.
const twoFailureTargets = 200

const twoFailureRules = `
groups:
- name: g
  interval: 1s
  rules:
  - {alert: Hot, expr: 'temperature{sensor="0"} > 50'}
  - {alert: Cold, expr: 'temperature{sensor="0"} < 50'}
  - {alert: Few, expr: 'count(temperature{sensor="0"} > 50) < 150'}
  - {record: hot_sensors, expr: 'count(temperature > 50)'}
`

// instanceCounter is an Alertmanager that counts the instances that have fired or resolved.
type instanceCounter struct {
	mu        sync.Mutex
	instances map[string]map[string]bool // by alert name and state
}

func (r *instanceCounter) ServeHTTP(_ http.ResponseWriter, req *http.Request) {
	var alerts []struct {
		Labels map[string]string
		EndsAt time.Time
	}
	_ = json.NewDecoder(req.Body).Decode(&alerts) // a request that lists the alerts has no body
	r.mu.Lock()
	defer r.mu.Unlock()
	for _, a := range alerts {
		event := a.Labels["alertname"] + " firing"
		if a.EndsAt.Before(time.Now()) {
			event = a.Labels["alertname"] + " resolved"
		}
		if r.instances[event] == nil {
			r.instances[event] = map[string]bool{}
		}
		r.instances[event][a.Labels["instance"]] = true
	}
}

func (r *instanceCounter) count(event string) int {
	r.mu.Lock()
	defer r.mu.Unlock()
	return len(r.instances[event])
}

// TestTwoOfSixNodesDown stops two nodes of one copyset. Scrapes and alerts must continue on the other copyset.
func TestTwoOfSixNodesDown(t *testing.T) {
	var temperature atomic.Int64
	exporter := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		for sensor := range 5 {
			fmt.Fprintf(w, "temperature{sensor=\"%d\"} %d\n", sensor, temperature.Load())
		}
	}))
	t.Cleanup(exporter.Close)
	alerts := &instanceCounter{instances: map[string]map[string]bool{}}
	alertmanager := httptest.NewServer(alerts)
	t.Cleanup(alertmanager.Close)
	config, rules := filepath.Join(t.TempDir(), "prometheus.yml"), filepath.Join(t.TempDir(), "rules.yml")
	jobs := "global: {scrape_interval: 3s}\nscrape_configs:\n- job_name: sensors\n  static_configs:\n"
	for i := range twoFailureTargets {
		jobs += fmt.Sprintf("  - {targets: [%q], labels: {instance: i%d}}\n", exporter.Listener.Addr(), i)
	}
	write(t, config, jobs)
	write(t, rules, twoFailureRules)
	c := formClusterIn(t, "abcabc", program, "--scrape-config", config, "--rule-files", rules, "--alertmanagers", alertmanager.URL,
		"--cluster-heal-after=0", "--flush-interval=2h")

	var lost []string
	c.awaitStatus(t, "two copysets", func(s *cluster.Status) bool {
		sets := map[string]bool{}
		for _, g := range s.Groups[:len(s.Groups)-1] {
			var nodes []string
			for _, m := range g.Members {
				nodes = append(nodes, m.Address)
			}
			lost = slices.Sorted(slices.Values(nodes))
			sets[strings.Join(lost, ",")] = true
		}
		return s.Split.Shards == 32 && s.Plan != nil && !s.Plan.Open() && len(sets) == 2
	})
	require.Eventually(t, func() bool { return alerts.count("Cold firing") == twoFailureTargets }, patience, 100*time.Millisecond)

	for _, name := range lost[:2] {
		c.nodes[name[1]-'1'].kill(t)
	}
	survivor := c.nodes[lost[2][1]-'1']
	temperature.Store(100)
	var available int // targets whose first sensor is in an available shard
	require.EventuallyWithT(t, func(ct *assert.CollectT) {
		// All five sensors of a few targets are in the lost shards.
		scraped := partialCount(ct, survivor, `count by (instance) (count_over_time(temperature[10s]) >= 3 and temperature > 50)`)
		require.Greater(ct, scraped, twoFailureTargets*9/10)
		require.InDelta(ct, twoFailureTargets/2, partialCount(ct, survivor, `count_over_time(up[10s]) >= 2`), twoFailureTargets/5)
		available = partialCount(ct, survivor, `temperature{sensor="0"} > 50`)
		require.Equal(ct, available, alerts.count("Hot firing"))
	}, patience, 500*time.Millisecond)
	require.InDelta(t, twoFailureTargets/2, available, twoFailureTargets/5)
	require.Zero(t, alerts.count("Cold resolved"))
	require.Zero(t, alerts.count("Few firing"))
	require.Zero(t, partialCount(t, survivor, `hot_sensors`))
}

// partialCount returns the number of series in the result of a query on the reachable replicas.
func partialCount(t require.TestingT, node *strandline, expr string) int {
	var data struct{ Result []json.RawMessage }
	query := url.Values{"query": {expr}, "consistency": {"stale"}, "partial": {"true"}}
	require.NoError(t, getJSON(context.Background(), node.base+"/api/v1/query?"+query.Encode(), &data))
	return len(data.Result)
}
