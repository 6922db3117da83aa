package e2e

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"path/filepath"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

const pausedSenderRules = `groups:
- name: recorded
  interval: 1s
  rules:
  - {record: cluster:crashing:max, expr: 'max by (cluster) (max_over_time(crashing[10s]))'}
- name: alerts
  interval: 1s
  rules:
  - {alert: Crashing, expr: 'max_over_time(crashing[10s]) > 0'}
  - {alert: Aggregated, expr: 'sum by (cluster) (max_over_time(crashing[10s])) > 0'}
  - {alert: Recorded, expr: 'cluster:crashing:max > 0'}
  - {alert: Pending, expr: 'max_over_time(crashing[10s]) > 0', for: 1h}
  - {alert: Absent, expr: 'absent_over_time(up{cluster="eu"}[10s])'}
`

// The series crashing has the labels of another pod, like those of kube-state-metrics. All agents have the same job and
// instance, so only their external labels distinguish them.
const pausedSenderConfig = `global:
  scrape_interval: 1s
  external_labels: {cluster: %s}
scrape_configs:
- job_name: kube-state-metrics
  honor_labels: true
  static_configs: [{targets: [%q], labels: {instance: exporter, namespace: monitoring, pod: exporter}}]
remote_write:
- url: %s/api/v1/write
  queue_config: {batch_send_deadline: 200ms, max_backoff: 500ms}
`

// crashingAgent is a Prometheus agent whose only target reports a crashing pod.
type crashingAgent struct {
	crashing     atomic.Int64 // the value of the series
	disconnected atomic.Bool  // from the server
}

func startCrashingAgent(t *testing.T, cluster string, s *strandline) *crashingAgent {
	a := &crashingAgent{}
	a.crashing.Store(1)
	exporter := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		w.Header().Set("Content-Type", "text/plain; version=0.0.4")
		fmt.Fprintf(w, "crashing{namespace=\"shop\",pod=\"web\"} %d\n", a.crashing.Load())
	}))
	t.Cleanup(exporter.Close)

	server, err := url.Parse(s.base)
	require.NoError(t, err)
	proxy := httputil.NewSingleHostReverseProxy(server)
	link := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if a.disconnected.Load() {
			panic(http.ErrAbortHandler) // closes the connection without a response
		}
		proxy.ServeHTTP(w, r)
	}))
	t.Cleanup(link.Close)

	dir := t.TempDir()
	config := filepath.Join(dir, "prometheus.yml")
	write(t, config, fmt.Sprintf(pausedSenderConfig, cluster, exporter.Listener.Addr(), link.URL))
	start(t, needPrometheus(t), "--agent", "--config.file="+config, "--storage.agent.path="+filepath.Join(dir, "data"),
		"--web.listen-address="+freeAddr(t))
	return a
}

// awaitAlerts waits until a server lists exactly the given alerts. Each is described by its state and the sender that holds it.
func awaitAlerts(t *testing.T, s *strandline, step string, want map[string]string) {
	t.Helper()
	require.EventuallyWithT(t, func(ct *assert.CollectT) {
		alerts, err := listAlerts(t.Context(), s)
		require.NoError(ct, err)

		got := map[string]string{}
		for key, alert := range alerts {
			got[key] = alert.State
			if !alert.HeldSince.IsZero() {
				got[key] += ", held by " + alert.HeldBy
			}
		}
		require.Equal(ct, want, got)
	}, patience, 200*time.Millisecond, step)
}

// TestPausedSender is fault 27: a Prometheus agent is disconnected for longer than the range of the rules. Its alerts are
// held until its samples arrive, while absent fires and the alerts of another agent resolve.
//
//tier:peers
func TestPausedSender(t *testing.T) {
	t.Parallel()
	rules := filepath.Join(t.TempDir(), "rules.yml")
	write(t, rules, pausedSenderRules)
	alertmanager := newNotificationLog(t)
	s := serve(t, t.TempDir(), "--rule-files", rules, "--alertmanagers", alertmanager.URL)

	paused := startCrashingAgent(t, "eu", s)
	healthy := startCrashingAgent(t, "us", s)
	awaitAlerts(t, s, "both agents are connected", map[string]string{
		"Crashing/eu": "firing", "Aggregated/eu": "firing", "Recorded/eu": "firing", "Pending/eu": "pending",
		"Crashing/us": "firing", "Aggregated/us": "firing", "Recorded/us": "firing", "Pending/us": "pending",
	})

	paused.disconnected.Store(true)
	healthy.crashing.Store(0)
	const held = `, held by {cluster="eu"}`
	awaitAlerts(t, s, "one agent is disconnected", map[string]string{
		"Crashing/eu": "firing" + held, "Aggregated/eu": "firing" + held, "Recorded/eu": "firing" + held, "Pending/eu": "pending" + held,
		"Absent/eu": "firing",
	})

	paused.disconnected.Store(false)
	awaitAlerts(t, s, "the agent has caught up", map[string]string{
		"Crashing/eu": "firing", "Aggregated/eu": "firing", "Recorded/eu": "firing", "Pending/eu": "pending",
	})

	notified := alertmanager.notified()
	for _, key := range []string{"Crashing/eu", "Aggregated/eu", "Recorded/eu"} {
		assert.False(t, notified[key].resolved, "%s was resolved", key)
		assert.Len(t, notified[key].starts, 1, "the start times of %s in its notifications", key)
	}

	paused.crashing.Store(0)
	awaitAlerts(t, s, "the pod has recovered", map[string]string{})
}
