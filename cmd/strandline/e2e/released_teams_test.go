package e2e

import (
	"crypto/sha256"
	"fmt"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

// TestReleasedTeams upgrades a cluster on which an earlier release has stored the rules, an SLO and a subscription of
// teams, and rolls it back. At each step, they must be evaluated, and write the same series.
//
//tier:released
func TestReleasedTeams(t *testing.T) {
	t.Parallel()
	needRelease(t, *beforeHealth)
	config := filepath.Join(t.TempDir(), "config.yml")
	token := func(name, more string) string {
		return fmt.Sprintf("- {name: %s, sha256: '%x', %s}\n", name, sha256.Sum256([]byte(name)), more)
	}
	write(t, config, "tenant-label: tenant\nrule-interval: 1s\nquery-lookback-delta: 30m\nwebhook-allow: [127.0.0.0/8]\ntokens:\n"+token("admin", "role: admin")+
		token("shop", `role: editor, team: shop, scope: ['{namespace=~"shop-.*"}', '{job="node"}']`)+
		token("prod", `role: editor, team: bank, scope: ['{tenant="prod"}']`)+
		token("dev", `role: editor, team: bank, scope: ['{tenant="dev"}']`)+
		token("platform", `role: editor, team: platform, scope: ['{job="node"}']`))
	c := &trio{dir: t.TempDir(), programs: [3]string{*beforeHealth, *beforeHealth, *beforeHealth}, more: func(string) []string { return []string{"--config", config} }}
	c.place(t)
	c.form(t)
	as := func(token string, node int) rulerClient { return rulerClient{t: t, s: c.nodes[node], token: token} }
	as("admin", 0).send(204, "POST", "/api/v1/import/prometheus", "load{namespace=\"shop-a\"} 1\nload{job=\"node\"} 2\nload{tenant=\"prod\"} 4\n")
	for _, team := range []string{"shop", "prod"} {
		as(team, 0).send(202, "POST", "/config/v1/rules/ns", `{name: g, rules: [{record: copy, expr: load}, {alert: Loaded, expr: load > 0}]}`)
	}
	as("shop", 0).send(200, "PUT", "/api/v1/slo/s", `{"target":99,"error_ratio":"sum(last_over_time(load[$window])) / 1000000","labels":{"namespace":"shop-a"}}`)
	as("shop", 0).send(201, "POST", "/api/v1/alerts/subscribe",
		`{"metric":"load","comparison":">","threshold":0,"interval":"1s","notification_method":"webhook","url":"`+"http://"+freeAddr(t)+`"}`)

	// writtenFromNowOn waits for the results of all rules, and returns the labels of their series.
	writtenFromNowOn := func(node int) []string {
		expr := fmt.Sprintf(`timestamp(copy)>%d or timestamp(ALERTS)>%[1]d or timestamp(slo:objective:ratio)>%[1]d`, time.Now().Unix())
		admin := as("admin", node)
		admin.await("/api/v1/query?query=count("+strings.ReplaceAll(expr, " ", "+")+")", `"7"`)
		as("shop", node).await("/api/v1/alerts/subscribe", `"state":"firing"`)
		series := regexp.MustCompile(`\{"__name__[^}]*\}`).FindAllString(admin.send(200, "GET", "/api/v1/series?match[]=copy&match[]=ALERTS&match[]=slo:objective:ratio", ""), -1)
		slices.Sort(series)
		return series
	}
	want := writtenFromNowOn(0)
	require.Len(t, want, 7)
	c.replaceAll(t, program)
	require.Equal(t, want, writtenFromNowOn(0), "series after the upgrade")
	require.Contains(t, as("prod", 0).send(200, "GET", "/config/v1/rules", ""), "Loaded")
	require.Equal(t, "{}\n", as("dev", 0).send(200, "GET", "/config/v1/rules", ""))
	as("prod", 0).send(202, "POST", "/config/v1/rules/ns", `{name: g, rules: [{record: copy, expr: 2 * load}, {alert: Loaded, expr: load > 0}]}`)
	as("shop", 0).send(202, "POST", "/config/v1/rules/ns", `{name: g, limit: 9, rules: [{record: copy, expr: load}, {alert: Loaded, expr: load > 0}]}`)
	as("shop", 0).await("/api/v1/rules", `"limit":9`)
	require.Equal(t, want, writtenFromNowOn(0), "series after the groups were saved again")
	as("shop", 0).await("/api/v1/rules?rule_name[]=copy", "stored by an earlier release")
	as("admin", 0).send(202, "POST", "/config/v1/rules/ns?team=shop",
		`{name: g, rules: [{record: copy, expr: load}, {alert: Loaded, expr: load > 0}, {record: added, expr: load}]}`)
	as("shop", 0).await("/api/v1/query?query=added", `"job":"node","strandline_team":"shop"`)
	c.replaceAll(t, *beforeHealth)
	require.Equal(t, want, writtenFromNowOn(0), "series after the rollback")
	as("prod", 0).await("/api/v1/query?query=copy", `"8"`)

	c.replaceAll(t, program)
	as("shop", 0).send(202, "POST", "/config/v1/rules/ns", `{name: g, rules: [{record: copy, expr: 50 * load}]}`)
	as("shop", 0).await("/api/v1/query?query=copy", `"job":"node","strandline_team":"shop"`)
	require.NotContains(t, as("platform", 0).send(200, "GET", "/api/v1/query?query=copy", ""), `"100"`, "a changed rule must not write shared series")
}

// TestReleasedOwnership upgrades a server on which another team has caused the label strandline_team for one result,
// and restarts it with other teams. The series must stay the same, and the releases must still read the records.
//
//tier:released
func TestReleasedOwnership(t *testing.T) {
	t.Parallel()
	needRelease(t, *beforeJobs)
	dir, config := t.TempDir(), filepath.Join(t.TempDir(), "config.yml")
	const before = `{name: shop, scope: ['{namespace=~"shop-.*"}']}, {name: pay, scope: ['{namespace="pay"}'], also-reads: ['{job="node"}']}`
	const after = `{name: store, id: shop, scope: ['{namespace=~"shop-.*"}']}, {name: ksm, scope: ['{job="ksm"}']}`
	want := []string{
		`{"__name__":"ALERTS","alertname":"Loaded","alertstate":"firing","job":"ksm","namespace":"shop-a"}`,
		`{"__name__":"ALERTS","alertname":"Loaded","alertstate":"firing","job":"node","namespace":"shop-a","strandline_team":"shop"}`,
		`{"__name__":"copy","job":"ksm","namespace":"shop-a"}`,
		`{"__name__":"copy","job":"node","namespace":"shop-a","strandline_team":"shop"}`,
	}
	for i, step := range []struct{ binary, teams string }{{*beforeJobs, before}, {program, before}, {program, after}, {*latest, after}, {*beforeJobs, before}} {
		write(t, config, adminConfig()+"rule-interval: 1s\nquery-lookback-delta: 30m\nteams: ["+step.teams+"]\n")
		addr := freeAddr(t)
		s := &strandline{child: start(t, step.binary, serveArgs(addr, dir, "--config", config)...), base: "http://" + addr}
		awaitReady(t, s.child, s.base+"/-/ready")
		admin := rulerClient{t: t, s: s, token: secret("admin")}
		if i == 0 {
			admin.send(204, "POST", "/api/v1/import/prometheus", "load{job=\"node\",namespace=\"shop-a\"} 1\nload{job=\"ksm\",namespace=\"shop-a\"} 1\n")
			admin.send(202, "POST", "/config/v1/rules/ns?team=shop", `{name: g, rules: [{record: copy, expr: load}, {alert: Loaded, expr: load}]}`)
		}
		admin.await(fmt.Sprintf("/api/v1/query?query=count(timestamp(copy)>%d+or+timestamp(ALERTS)>%[1]d)", time.Now().Unix()), `"4"`)
		series := regexp.MustCompile(`\{"__name__[^}]*\}`).FindAllString(admin.send(200, "GET", "/api/v1/series?match[]=copy&match[]=ALERTS", ""), -1)
		require.ElementsMatch(t, want, series, "step %d", i)
		s.terminate(t)
	}
}
