package e2e

import (
	"fmt"
	"path/filepath"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// upgradedGroup has an alert that fires after a short time, and one that stays pending. The time of the pending one is
// below alert-grace-period, so that a restart does not change its start.
const upgradedGroup = `- name: g%[1]d
  interval: 1s
  rules:
  - {alert: Firing, expr: load > 0, for: 2s, labels: {cluster: c%[1]d}}
  - {alert: Pending, expr: load > 0, for: 9m, labels: {cluster: c%[1]d}}
`

// TestReleasedAlertState upgrades a cluster of the latest release node by node, and rolls it back. Its pending and firing
// alerts must keep their state and their start time whenever their group moves between the versions.
//
//tier:released
func TestReleasedAlertState(t *testing.T) {
	t.Parallel()
	needRelease(t, *latest)

	const groups = 6
	text := "groups:\n"
	wantStates := map[string]string{}
	for i := range groups {
		text += fmt.Sprintf(upgradedGroup, i)
		wantStates[fmt.Sprint("Firing/c", i)] = "firing"
		wantStates[fmt.Sprint("Pending/c", i)] = "pending"
	}
	rules := filepath.Join(t.TempDir(), "rules.yml")
	write(t, rules, text)

	alertmanager := newNotificationLog(t)
	c := &trio{dir: t.TempDir(), programs: [3]string{*latest, *latest, *latest}}
	c.more = func(string) []string {
		return []string{"--shards=2", "--rule-files", rules, "--alertmanagers", alertmanager.URL, "--query-lookback-delta=30m"}
	}
	c.place(t)
	c.form(t)
	rulerClient{t: t, s: c.nodes[0]}.send(204, "POST", "/api/v1/import/prometheus", "load 1\n")

	wantStarts := c.awaitAlertStates(t, "before the upgrade", wantStates)
	for _, binary := range []string{program, *latest} {
		for i := range c.nodes {
			c.programs[i] = binary
			c.restart(t, i)

			step := fmt.Sprintf("n%d runs %s", i+1, binary)
			require.Equal(t, wantStarts, c.awaitAlertStates(t, step, wantStates), step)
		}
	}

	notified := alertmanager.notified()
	require.Len(t, notified, groups, "only the firing alerts are sent")
	for key, alert := range notified {
		assert.False(t, alert.resolved, "%s was resolved", key)
		assert.Len(t, alert.starts, 1, "the start times of %s in its notifications", key)
	}
}

// awaitAlertStates waits until every node evaluates rules, all alerts have been evaluated again, and every node lists them
// in the given states. It returns their start times in Unix seconds. The keys are those of alertKey.
func (c *trio) awaitAlertStates(t *testing.T, step string, want map[string]string) map[string]int64 {
	t.Helper()
	require.EventuallyWithT(t, func(ct *assert.CollectT) {
		for _, n := range c.nodes {
			metrics, err := get(t.Context(), n.base+"/metrics")
			require.NoError(ct, err)
			require.Contains(ct, metrics, "\nstrandline_rule_evaluating 1")
		}
	}, patience, 200*time.Millisecond, step)

	evaluatedAgain := fmt.Sprintf("timestamp(ALERTS_FOR_STATE) > %d", time.Now().Unix()+1)
	starts := map[string]int64{}
	require.EventuallyWithT(t, func(ct *assert.CollectT) {
		evaluated, err := instant(t.Context(), c.nodes[0].base, evaluatedAgain, time.Now().UnixMilli())
		require.NoError(ct, err)
		require.Len(ct, evaluated, len(want))

		for _, n := range c.nodes {
			alerts, err := listAlerts(t.Context(), n)
			require.NoError(ct, err)

			states := map[string]string{}
			for key, alert := range alerts {
				states[key] = alert.State
				starts[key] = alert.ActiveAt.Unix()
			}
			require.Equal(ct, want, states)
		}
	}, patience, 200*time.Millisecond, step)
	return starts
}
