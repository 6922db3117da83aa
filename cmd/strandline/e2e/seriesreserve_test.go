package e2e

import (
	"errors"
	"fmt"
	"net/http"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

// TestFailoverAtSeriesLimit fills a cluster with its own metrics, starts an alert, and kills the node that evaluates it.
func TestFailoverAtSeriesLimit(t *testing.T) {
	t.Parallel()
	file := filepath.Join(t.TempDir(), "rules.yml")
	write(t, file, `groups:
- name: g
  interval: 1s
  rules:
  - {record: own_series, expr: 'count({job="strandline"}) > 200'}
  - {alert: Full, expr: own_series, for: 5s}
`)
	c := newTrio(t, func(string) []string {
		return selfScraping("--shards=2", "--max-series=20", "--self-alerts=false", "--rule-files", file)
	})
	const firing = `ALERTS{alertstate="firing"}`
	awaitValue(t, c.nodes[0].base, firing, "1")
	status, text := call{"/api/v1/import/prometheus", "text/plain", "ALERTS{alertname=\"Forged\"} 1\n"}.send(t, c.nodes[0].base)
	require.Equal(t, http.StatusBadRequest, status)
	require.Contains(t, text, "limit of active series reached")
	before, err := instant(t.Context(), c.nodes[0].base, "ALERTS_FOR_STATE", time.Now().UnixMilli())
	require.NoError(t, err)
	require.Len(t, before, 1)

	var victim, survivor *strandline
	await(t, "the node that evaluates the alert", func() error {
		for i, n := range c.nodes {
			metrics, err := get(t.Context(), n.base+"/metrics")
			if err == nil && strings.Contains(metrics, "\nstrandline_rule_evaluating 1") {
				victim, survivor = n, c.nodes[(i+1)%len(c.nodes)]
				return nil
			}
		}
		return errors.New("no node evaluates rules")
	})
	victim.signal(syscall.SIGKILL)
	victim.awaitExit(t)
	killed := time.Now()

	// samplesSinceKill returns the number of samples of a series that the other nodes have written.
	samplesSinceKill := func(selector string) (n float64, _ error) {
		now := time.Now()
		expr := fmt.Sprintf("count_over_time(%s[%dms])", selector, now.Sub(killed).Milliseconds()+1)
		counts, err := instant(t.Context(), survivor.base, expr, now.UnixMilli())
		for _, count := range counts {
			n += count
		}
		return n, err
	}
	await(t, "five evaluations on another node", func() error {
		n, err := samplesSinceKill(firing)
		if err == nil && n < 5 {
			err = fmt.Errorf("the alert has %v samples", n)
		}
		return err
	})
	pending, err := samplesSinceKill(`ALERTS{alertstate="pending"}`)
	require.NoError(t, err)
	require.Zero(t, pending, "the alert became pending again")
	after, err := instant(t.Context(), survivor.base, "ALERTS_FOR_STATE", time.Now().UnixMilli())
	require.NoError(t, err)
	require.Equal(t, before, after, "the alert has a new start time")
}
