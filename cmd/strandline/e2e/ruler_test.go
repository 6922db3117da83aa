package e2e

import (
	"io"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// storeGroup saves a group that records the series "stored" every second. It retries during an election.
func storeGroup(t *testing.T, base string) (status int, body string) {
	require.EventuallyWithT(t, func(ct *assert.CollectT) {
		res, err := http.Post(base+"/config/v1/rules/ns", "application/yaml", strings.NewReader("{name: g, interval: 1s, rules: [{record: stored, expr: vector(1)}]}"))
		require.NoError(ct, err)
		defer res.Body.Close()
		text, err := io.ReadAll(res.Body)
		require.NoError(ct, err)
		require.NotEqual(ct, http.StatusServiceUnavailable, res.StatusCode)
		status, body = res.StatusCode, string(text)
	}, patience, 50*time.Millisecond)
	return status, body
}

// TestRuleSavedDuringLeaderChange counts the nodes that evaluate, because a repeated evaluation would overwrite its sample.
func TestRuleSavedDuringLeaderChange(t *testing.T) {
	t.Parallel()
	c := newTrio(t, spreadFlags(t))
	leader := c.awaitEvaluator(t)
	c.nodes[leader].kill(t)
	others := otherNodes(leader)
	status, body := storeGroup(t, c.nodes[others[0]].base)
	require.Equal(t, http.StatusAccepted, status, body)
	require.EventuallyWithT(t, func(ct *assert.CollectT) {
		complete, err := instant(t.Context(), c.nodes[others[1]].base, "count_over_time(stored[5s]) == 5", time.Now().UnixMilli())
		require.NoError(ct, err)
		require.Len(ct, complete, 1)
		owners := 0
		for _, i := range others {
			metrics, err := get(t.Context(), c.nodes[i].base+"/metrics")
			require.NoError(ct, err)
			owners += strings.Count(metrics, `strandline_rule_group_last_duration_seconds{rule_group="stored/`)
		}
		require.Equal(ct, 1, owners)
	}, patience, 200*time.Millisecond)
}

// TestReleasedRuler checks that rules cannot be stored while a node runs the previous release.
func TestReleasedRuler(t *testing.T) {
	t.Parallel()
	needRelease(t, *previous)
	c := &trio{dir: t.TempDir(), programs: [3]string{*previous, program, program}, more: spreadFlags(t)}
	c.place(t)
	c.form(t)
	status, body := storeGroup(t, c.nodes[1].base)
	require.Equal(t, http.StatusConflict, status, body)
	require.Contains(t, body, "node n1 runs an older release")
}
