package e2e

import (
	"errors"
	"fmt"
	"io"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// postGroup saves a group that records a series of the same name every second.
func postGroup(t *testing.T, base, name string) (status int, body string) {
	res, err := http.Post(base+"/config/v1/rules/ns", "application/yaml", strings.NewReader("{name: "+name+", interval: 1s, rules: [{record: "+name+", expr: vector(1)}]}"))
	require.NoError(t, err)
	defer res.Body.Close()
	text, err := io.ReadAll(res.Body)
	require.NoError(t, err)
	return res.StatusCode, string(text)
}

// storeGroup repeats postGroup until it succeeds, as during an election.
func storeGroup(t *testing.T, base, name string) {
	await(t, "a saved group", func() error {
		if status, body := postGroup(t, base, name); status != http.StatusAccepted {
			require.Equal(t, http.StatusServiceUnavailable, status, body)
			return errors.New(body)
		}
		return nil
	})
}

// TestRuleSavedDuringLeaderChange counts the nodes that evaluate, because a repeated evaluation would overwrite its sample.
func TestRuleSavedDuringLeaderChange(t *testing.T) {
	t.Parallel()
	c := newTrio(t, spreadFlags(t))
	storeGroup(t, c.nodes[0].base, "first")
	leader := c.awaitEvaluator(t)
	c.nodes[leader].kill(t)
	others := otherNodes(leader)
	storeGroup(t, c.nodes[others[0]].base, "stored")
	require.EventuallyWithT(t, func(ct *assert.CollectT) {
		complete, err := instant(t.Context(), c.nodes[others[1]].base, "count_over_time(stored[5s]) == 5", time.Now().UnixMilli())
		require.NoError(ct, err)
		require.Len(ct, complete, 1)
		owners := 0
		for _, i := range others {
			metrics, err := get(t.Context(), c.nodes[i].base+"/metrics")
			require.NoError(ct, err)
			owners += strings.Count(metrics, `strandline_rule_group_last_duration_seconds{rule_group="stored/groups///ns/stored;`)
		}
		require.Equal(ct, 1, owners)
	}, patience, 200*time.Millisecond)

	for _, i := range others { // one of them does not evaluate the group
		out, err := run(t, "backfill", "--server", c.nodes[i].base, "--rule", "stored", "--start", "1h")
		require.NoError(t, err, out)
		count, err := instant(t.Context(), c.nodes[i].base, "count_over_time(stored[30m])", time.Now().Add(-10*time.Minute).UnixMilli())
		require.NoError(t, err)
		require.Equal(t, map[string]float64{"map[]": 1800}, count)
	}
}

// worstRuleGroups covers the validation of a group, which each node repeats.
func worstRuleGroups() (inputs []worstInput) {
	add := func(name string, status int, rules string) {
		inputs = append(inputs, worstInput{name: "rule group with " + name, method: http.MethodPost, path: "/config/v1/rules/worst", status: status,
			body: []byte("{name: g, interval: 1y, rules: [" + rules + "]}")})
	}
	annotation := func(text string) string { return "{alert: a, expr: a, annotations: {a: '" + text + "'}}" }
	add("repeated keys", 400, strings.Repeat("{"+strings.Repeat("a,", 1000)+"},", 120))
	add("many keys", 400, "{alert: a, expr: a, labels: {"+strings.Join(numbered("a%d", 30_000), ",")+"}}")
	add("aliased labels", 400, "{alert: a, expr: a, labels: &a {"+strings.Join(numbered("a%d", 1000), ",")+"}},"+strings.Repeat("{labels: *a},", 15_000))
	add("deep expressions", 400, strings.Repeat("{record: a, expr: '"+strings.Repeat("-", 19_000)+"a'},", 13))
	add("regular expressions", 400, strings.Repeat(`{record: a, expr: 'a{a=~"`+strings.Repeat("a{1000}", 20)+`"}'},`, 1400))
	add("many variables", 400, annotation(strings.Repeat("{{$a:=1}}", 14_000)+"{{$b:=1}}{{print"+strings.Repeat(" $b", 40_000)+"}}"))
	add("nested templates", 202, annotation(nest("{{if 1}}", "", "{{end}}", 14_000)))
	add("many rules", 202, strings.Repeat("{alert: a, expr: a, labels: {a: b}},", 4000))
	return append(inputs, worstInput{name: "rule groups", method: http.MethodGet, path: "/config/v1/rules", status: 200},
		worstInput{name: "rule group deletion", method: http.MethodDelete, path: "/config/v1/rules/worst", status: 202})
}

// TestReleasedRuler stores a rule in a cluster whose nodes of the latest release are held below the feature level that stored
// rules once required. Those nodes must evaluate it without the upgraded one.
//
//tier:released
func TestReleasedRuler(t *testing.T) {
	t.Parallel()
	needRelease(t, *latest)
	c := &trio{dir: t.TempDir(), programs: [3]string{*latest, program, *latest}, more: spreadFlags(t)}
	c.holdReleased(7)
	c.place(t)
	c.form(t)

	storeGroup(t, c.nodes[1].base, "stored")
	c.nodes[1].terminate(t)

	stopped := time.Now()
	await(t, "a result after the upgraded node has stopped", func() error {
		query := fmt.Sprintf("timestamp(stored) > %d", stopped.Unix()+1)
		results, err := instant(t.Context(), c.nodes[0].base, query, time.Now().UnixMilli())
		if err == nil && len(results) == 0 {
			return errors.New("no result")
		}
		return err
	})
}
