package e2e

import (
	"crypto/sha256"
	"fmt"
	"path/filepath"
	"testing"
	"time"

	"github.com/prometheus/prometheus/prompb"
	"github.com/stretchr/testify/require"
)

const overviewTokens = `tokens:
- {name: admin, sha256: %x, role: admin}
- {name: shop, sha256: %x, role: read, team: shop, scope: ['{namespace="shop"}']}
`

const overviewRules = `groups:
- name: g
  interval: 1s
  rules:
  - alert: QueueFull
    expr: queue_bytes > 1024
    annotations: {summary: "The queue of {{ $labels.namespace }} is full"}
`

const overviewDashboard = `title: Queues
rows: [{panels: [{title: Total, type: number, queries: [{expr: sum(queue_bytes)}]}]}]
`

// TestPageOverview follows the overview as a member of a team, from an empty scope to a firing alert and its links.
//
//tier:browser
func TestPageOverview(t *testing.T) {
	t.Parallel()
	files, dashboards := t.TempDir(), t.TempDir()
	config, rules := filepath.Join(files, "config.yml"), filepath.Join(files, "rules.yml")
	write(t, config, fmt.Sprintf(overviewTokens, sha256.Sum256([]byte(secret("admin"))), sha256.Sum256([]byte(secret("shop")))))
	write(t, rules, overviewRules)
	write(t, filepath.Join(dashboards, "queues.yaml"), overviewDashboard)
	s := behindProxy(t, serve(t, t.TempDir(), "--config", config, "--rule-files", rules, "--dashboards", dashboards))

	send := func(metric, namespace string, value float64) {
		t.Helper()
		status, text := sendV1(t, s.base, &prompb.WriteRequest{Timeseries: []prompb.TimeSeries{{
			Labels:  []prompb.Label{{Name: "__name__", Value: metric}, {Name: "instance", Value: namespace + "-1"}, {Name: "namespace", Value: namespace}},
			Samples: []prompb.Sample{{Value: value, Timestamp: time.Now().Add(-time.Minute).UnixMilli()}},
		}}})
		require.Equal(t, 2, status/100, text)
	}
	send("queue_bytes", "bank", 5000)
	send("up", "bank", 0)

	p := newSignedOutTab(t)
	p.open(s.base + "/")
	p.signIn("", secret("shop"))
	p.awaitText(".overview", "Send data", "No dashboard has data")

	send("queue_bytes", "shop", 2048)
	p.awaitText(".card", "QueueFull", "The queue of shop is full", "2 KiB > 1 KiB", "Threshold")
	p.await("the panel with only the team's series", `document.querySelector('.board-preview .panel b').innerText === '2 KiB'`)
	p.await("no advice for an empty scope", `document.querySelector('[aria-label="Send data"]') === null`)
	require.NotRegexp(t, "bank|down", p.read(`document.body.innerText`))
	require.Empty(t, p.read(`faults.join() + `+refusedRequests))

	send("up", "shop", 0)
	p.click(".card a", "What else changed?")
	p.await("the changes", `document.querySelector('.changes') !== null`)
	p.click("header nav a", "Overview")
	p.awaitText(".risks", "shop-1")
	p.click(".card a", "Open alert")
	p.awaitText(".detail-head", "QueueFull", "firing")

	p.click("header nav a", "Overview")
	p.fill("/")
	p.await("the editor", `document.activeElement.matches('.cm-content')`)

	p.open(s.base + "/?g0.expr=queue_bytes")
	p.awaitText(".legend tbody", "2 KiB")
}
