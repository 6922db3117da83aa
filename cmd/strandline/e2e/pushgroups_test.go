package e2e

import (
	"fmt"
	"path/filepath"
	"testing"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/push"
	"github.com/stretchr/testify/require"
)

// shortLookback makes a series disappear soon unless it is repeated.
const shortLookback = "--query-lookback-delta=4s"

// pushBackup pushes the current time and a number of rows, and returns the client.
func pushBackup(t *testing.T, s *strandline, rows float64) *push.Pusher {
	t.Helper()
	success := prometheus.NewGauge(prometheus.GaugeOpts{Name: "backup_last_success_timestamp_seconds"})
	success.SetToCurrentTime()
	size := prometheus.NewGauge(prometheus.GaugeOpts{Name: "backup_rows"})
	size.Set(rows)

	client := push.New(s.base, "backup").Grouping("path", "/var/lib").Collector(success).Collector(size)
	await(t, "the push", client.Push)
	return client
}

// awaitRepeats waits for a value of backup_rows from at least a lookback delta after now.
func awaitRepeats(t *testing.T, s *strandline, rows string) {
	t.Helper()
	awaitValue(t, s.base, fmt.Sprintf("backup_rows and timestamp(backup_rows) > %d", time.Now().Unix()+5), rows)
}

//tier:long
func TestPushGroupSurvivesRestart(t *testing.T) {
	t.Parallel()
	dir, addr := t.TempDir(), freeAddr(t)
	rules := filepath.Join(t.TempDir(), "rules.yml")
	write(t, rules, `groups:
- name: backup
  interval: 1s
  rules:
  - {alert: Late, expr: time() - backup_last_success_timestamp_seconds > 5}
  - {alert: Absent, expr: absent(backup_rows)}
`)

	s := serveAt(t, addr, dir, shortLookback)
	client := pushBackup(t, s, 7)
	s.kill(t)
	s = serveAt(t, addr, dir, shortLookback, "--rule-files", rules)
	awaitValue(t, s.base, `ALERTS{alertname="Late", alertstate="firing"}`, "1")

	// The downtime exceeds the lookback delta.
	s.kill(t)
	time.Sleep(5 * time.Second)
	s = serveAt(t, addr, dir, shortLookback, "--rule-files", rules)
	awaitRepeats(t, s, "7")
	awaitValue(t, s.base, `changes(ALERTS_FOR_STATE{alertname="Late"}[1h])`, "0")
	awaitValue(t, s.base, `absent_over_time(ALERTS{alertname="Absent"}[1h])`, "1")

	var groups []struct{ Path string }
	require.NoError(t, getJSON(t.Context(), s.base+"/api/v1/status/push_groups", &groups))
	require.Equal(t, []struct{ Path string }{{"/metrics/job/backup/path@base64/L3Zhci9saWI"}}, groups)
	require.NoError(t, client.Delete())
	awaitValue(t, s.base, `ALERTS{alertname="Absent"}`, "1")
}

//tier:long
func TestPushGroupSurvivesFailover(t *testing.T) {
	t.Parallel()
	c := newTrio(t, func(string) []string { return []string{shortLookback, "--shards=1", "--flush-interval=2h"} })

	// One of the nodes is the one that repeats the samples.
	for i := range c.nodes {
		pushBackup(t, c.nodes[i], float64(i))
		c.nodes[i].kill(t)
		awaitRepeats(t, c.nodes[(i+1)%3], fmt.Sprint(i))
		c.launch(t, i)
		c.await(t, i)
	}

	_, err := run(t, "delete", "--server", c.nodes[0].base, "--match", "backup_rows", "--yes")
	require.NoError(t, err)
	awaitValue(t, c.nodes[1].base, fmt.Sprintf("count(timestamp(push_time_seconds) > %d unless backup_rows)", time.Now().Unix()+5), "1")
}

// TestReleasedNodesAndPushGroups requires that a cluster has groups only while none of its nodes runs the last release.
//
//tier:released
func TestReleasedNodesAndPushGroups(t *testing.T) {
	needRelease(t, *latest)
	c := formClusterIn(t, "aaa", *latest, shortLookback, "--flush-interval=2h")
	restart := func(i int, binary string) {
		c.nodes[i].terminate(t)
		c.launch(t, i, binary)
		awaitReady(t, c.nodes[i].child, c.nodes[i].base+"/-/ready")
	}
	hasGroups := func(want int) error {
		var groups []struct{ Path string }
		if err := getJSON(t.Context(), c.nodes[0].base+"/api/v1/status/push_groups", &groups); err != nil {
			return err
		}
		if len(groups) != want {
			return fmt.Errorf("the groups are %v", groups)
		}
		return nil
	}

	restart(0, program)
	restart(1, program)
	pushBackup(t, c.nodes[0], 1)
	awaitValue(t, c.nodes[2].base, "last_over_time(backup_rows[1h])", "1")
	awaitValue(t, c.nodes[2].base, "absent(backup_rows)", "1")
	require.NoError(t, hasGroups(0))

	restart(2, program)
	await(t, "the first group", func() error { // The node must first reconnect to the upgraded one.
		pushBackup(t, c.nodes[0], 2)
		return hasGroups(1)
	})
	awaitRepeats(t, c.nodes[2], "2")

	restart(2, *latest)
	await(t, "the deletion of the group", func() error { return hasGroups(0) })
	awaitValue(t, c.nodes[2].base, "absent(backup_rows)", "1")
}
