package app

import (
	"encoding/json"
	"fmt"
	"math/rand/v2"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

// teamChanges are the random rules, SLOs and silences of a team.
type teamChanges struct {
	name     string
	groups   []string
	slo      string
	silences []string
}

func pickOne(r *rand.Rand, list ...string) string { return list[r.IntN(len(list))] }

// randomTeams returns a configuration in which each team owns a namespace and reads shared selectors. It defines the
// teams, or gives each credential a scope as earlier releases require. Unless allReadNodes is set, the first team lacks a
// selector that the others share.
func randomTeams(r *rand.Rand, names []string, defined, allReadNodes bool) string {
	teams, tokens := "teams:\n", "tokens:\n"
	for i, name := range names {
		own := pickOne(r, `'{namespace="`+name+`-a"}'`, `'{namespace=~"`+name+`-.*"}'`)
		var selectors []string
		if i > 0 || allReadNodes {
			selectors = append(selectors, `'{job="node"}'`)
		}
		if i < 2 || r.IntN(2) == 0 {
			selectors = append(selectors, `'{job="batch",namespace=""}'`)
		}
		shared := strings.Join(selectors, ", ")
		teams += fmt.Sprintf("- {name: %s, scope: [%s], also-reads: [%s]}\n", name, own, shared)
		if defined {
			tokens += token(name, "editor", "team: "+name)
		} else {
			tokens += token(name, "editor", fmt.Sprintf("team: %s, scope: [%s, %s]", name, own, shared))
		}
	}
	if defined {
		return teams + tokens
	}
	return tokens
}

// randomChanges uses the names and labels of all teams. No rule reads its own results, and all results of a team have
// the same value, so that the outcome does not depend on the order of evaluations.
func randomChanges(r *rand.Rand, names []string, number int) *teamChanges {
	c := &teamChanges{name: names[number]}
	randomLabels := func() string {
		var pairs []string
		for _, pair := range []string{`"job":"` + pickOne(r, "node", "batch", "api") + `"`, `"namespace":"` + pickOne(r, names...) + `-a"`,
			`"instance":"x"`, `"strandline_team":"` + pickOne(r, names...) + `"`} {
			if r.IntN(5) < 2 {
				pairs = append(pairs, pair)
			}
		}
		return "{" + strings.Join(pairs, ", ") + "}"
	}
	randomExpr := func() string {
		return pickOne(r, "source", `source{job="node"}`, "sum(source)", "max by (job) (source)", "max by (namespace) (source)", "vector(1)", `absent(none{job="node"})`,
			`label_replace(max by (job, instance) (source), "namespace", "`+pickOne(r, names...)+`-a", "", "")`)
	}
	for i := range 8 {
		rule := fmt.Sprintf(`{record: %s, expr: '0 * %s + %d', labels: %s}`, pickOne(r, "load", "copy"), randomExpr(), 10+number, randomLabels())
		if i%2 == 0 {
			rule = fmt.Sprintf(`{alert: Loaded, expr: '%s', labels: %s, annotations: {from: %s}}`, randomExpr(), randomLabels(), c.name)
		}
		c.groups = append(c.groups, rule)
	}
	ownAndShared := fmt.Sprintf(`labels: {job: node, namespace: %s-a, instance: own}`, c.name)
	c.groups = append(c.groups, fmt.Sprintf(`{record: load, expr: vector(%d), %s}, {alert: Loaded, expr: vector(1), %[2]s, annotations: {from: %[3]s}}`, 10+number, ownAndShared, c.name))
	c.groups = append(c.groups, `{record: total, expr: sum(load)}, {record: alerts, expr: count(ALERTS)}`)
	c.slo = `{"target":99,"error_ratio":"sum(last_over_time(load[$window])) / 100000","labels":` + pickOne(r, "{}", `{"job":"node"}`, `{"job":"batch"}`) + "}"
	for i := range 10 {
		c.silences = append(c.silences, fmt.Sprintf(`{"duration":"1h","comment":"%s-%d","labels":%s}`, c.name, i, randomLabels()))
	}
	return c
}

// apply saves the changes. Many silences are rejected, and it returns their status codes.
func (c *teamChanges) apply(to *company, defined bool) (statuses []int) {
	m := to.as(c.name)
	for i, rules := range c.groups {
		m.save(202, fmt.Sprint("g", i), rules)
	}
	m.expect(200, "PUT", "/api/v1/slo/availability", c.slo)
	for i, body := range c.silences {
		status, text := m.send("POST", "/api/v1/silences", body)
		statuses = append(statuses, status)
		if !defined && strings.Contains(text, `"warning"`) { // Released configurations can silence shared alerts.
			m.expect(200, "DELETE", fmt.Sprintf("/api/v1/silences/%s-%d", c.name, i), "")
		}
	}
	return statuses
}

var volatileFields = regexp.MustCompile(`"(time|activeAt|url|version)":"[^"]*"|"(saved|history_seconds)":\d+`)

// view returns all that a team sees, and the notifications of its alerts. It omits the series of SLOs, which are
// evaluated too rarely to wait for.
func (m member) view() map[string]string {
	var groups []listedGroup
	for _, g := range m.groups() {
		if !strings.HasPrefix(g.Name, "slo: ") {
			g.LastEvaluation = time.Time{}
			groups = append(groups, g)
		}
	}
	rules, err := json.MarshalIndent(groups, "", " ")
	require.NoError(m.t, err)
	m.until("the measurement of the SLO's history", func() (bool, any) {
		text := m.get("/api/v1/slo")
		return !strings.Contains(text, "still measuring"), text
	})
	view := map[string]string{
		"series":        strings.Join(m.query(`{__name__=~".+",__name__!="ALERTS_FOR_STATE",slo=""}`), "\n"),
		"rules":         string(rules),
		"notifications": strings.Join(m.am.notified(m.token), "\n"),
		"silences":      m.ownSilences(),
	}
	for _, target := range []string{"/api/v1/alerts", "/api/v1/slo", "/api/v1/rule_groups", "/config/v1/rules"} {
		view[target] = volatileFields.ReplaceAllString(m.get(target), "")
	}
	return view
}

// ownSilences returns the silences that a team can expire. It also sees those of other teams for the shared alerts that it reads.
func (m member) ownSilences() string {
	var response struct {
		Data struct {
			Alertmanagers []struct{ Silences []map[string]any }
		}
	}
	require.NoError(m.t, json.Unmarshal([]byte(m.get("/api/v1/silences")), &response))
	return fmt.Sprint(slices.DeleteFunc(response.Data.Alertmanagers[0].Silences, func(s map[string]any) bool { return s["readOnly"] == true }))
}

// TestIsolationOfChanges requires that each team sees and receives the same as on a server on which the other teams
// have saved nothing.
//
//tier:long
func TestIsolationOfChanges(t *testing.T) {
	t.Parallel()
	for i := range uint64(4) {
		t.Run(fmt.Sprint(i), func(t *testing.T) {
			r := rand.New(rand.NewPCG(*isolationSeed, i))
			names := []string{"shop", "bank", "mail"}
			defined := i%2 == 0
			file := randomTeams(r, names, defined, i < 2)
			t.Log(file)
			start := func() *company {
				c := startCompany(t, file)
				for _, metric := range []string{"source", "load"} {
					c.as("admin").write(metric+`{job="node",instance="x"} 1`, metric+`{job="batch"} 1`, metric+`{job="node",namespace="shop-a"} 1`,
						metric+`{job="api",namespace="shop-a"} 1`, metric+`{job="api",namespace="bank-a"} 1`, metric+`{job="batch",namespace="mail-a"} 1`)
				}
				return c
			}
			shared, alone := start(), map[string]*company{}
			for number, name := range names {
				changes := randomChanges(r, names, number)
				alone[name] = start()
				require.Equal(t, changes.apply(alone[name], defined), changes.apply(shared, defined), "responses to the silences of %s", name)
			}
			shared.awaitEvaluations(3)
			shared.awaitDelivery()
			for _, name := range names {
				alone[name].awaitEvaluations(2)
				alone[name].awaitDelivery()
				want := alone[name].as(name).view()
				require.Contains(t, want["series"], "ALERTS", "the test must exercise alerts")
				require.Equal(t, want, shared.as(name).view(), "view of %s", name)
			}
		})
	}
}
