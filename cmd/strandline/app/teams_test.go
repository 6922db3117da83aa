package app

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

const definedTeams = `teams:
- {name: shop, scope: ['{namespace=~"shop-.*"}'], also-reads: ['{job="node"}']}
- {name: platform, scope: ['{job="node"}']}
tokens:
`

func TestAlertsOutsideOwnSelectorsFire(t *testing.T) {
	t.Parallel()
	c := startCompany(t, "tokens:\n"+token("shop", "editor", `team: shop, scope: ['{namespace=~"shop-.*"}']`)+token("bank", "editor", `team: bank, scope: ['{namespace!~"shop-.*"}']`))
	shop := c.as("shop")
	c.as("admin").write(`errors{namespace="shop-a"} 7`, `errors{namespace="shop-b"} 8`, `errors{namespace="bank"} 100`)
	shop.save(202, "g", `{record: total, expr: sum(errors)}, {alert: Total, expr: total > 10}, {alert: Absent, expr: 'absent(up{job="api"} == 1)'}, {alert: Own, expr: errors > 7}`)
	c.awaitNotified("", `{alertname="Absent", strandline_team="shop"}`, `{alertname="Own", namespace="shop-b"}`, `{alertname="Total", strandline_team="shop"}`)
	shop.awaitResult("total", `{__name__="total", strandline_team="shop"} 15`)
	shop.awaitResult("count(ALERTS)", "{} 3")
	c.am.mu.Lock()
	link := c.am.alerts[`{alertname="Total", strandline_team="shop"}`].GeneratorURL
	c.am.mu.Unlock()
	require.Contains(t, link, "&team=shop&")
	require.Empty(t, c.as("bank").query("total or ALERTS"), "the selector of bank matches any series without a namespace")

	shop.expect(200, "PUT", "/api/v1/slo/s", `{"target":99,"error_ratio":"sum(last_over_time(errors[$window])) / 100"}`)
	require.Contains(t, shop.get("/api/v1/slo"), `"error_ratio":0.15`)
	require.Contains(t, c.as("bank").get("/api/v1/slo"), `"objectives":[]`)
	shop.expect(200, "PUT", "/api/v1/slo/s", `{"target":99,"error_ratio":"last_over_time(errors[$window]) / 100"}`)
	require.Contains(t, shop.get("/api/v1/slo"), "return 2 series", "a team sees its own errors")
}

//tier:long
func TestTeamCannotChangeSharedSeries(t *testing.T) {
	t.Parallel()
	c := startCompany(t, definedTeams+token("shop", "admin", "team: shop")+token("platform", "editor", "team: platform")+token("agent", "write", ""))
	shop, platform, admin := c.as("shop"), c.as("platform"), c.as("admin")
	admin.write(`load{job="node",instance="a"} 1`)
	platform.save(202, "g", `{alert: Loaded, expr: load > 0, annotations: {from: platform, key: private}}`)
	const alert = `{alertname="Loaded", instance="a", job="node"}`
	c.awaitNotified("platform", alert)

	shop.save(202, "g", `{record: load, expr: vector(50), labels: {job: node, instance: a}}, {record: load, expr: vector(50), labels: {job: node, namespace: shop-a}},
	  {record: load, expr: vector(50), labels: {job: node, strandline_team: platform}}, {alert: Loaded, expr: vector(1), labels: {job: node, instance: a}}`)
	shop.awaitResult("sum(load)", "{} 151")
	c.awaitEvaluations(1)
	shop.save(202, "g", `{alert: Loaded, expr: vector(1) < 0, labels: {job: node, instance: a}}`)
	c.awaitNotified("")
	require.Equal(t, []string{alert}, c.am.notified("platform"), "after shop has resolved its alert with the same labels")
	require.Equal(t, []string{"{} 1"}, platform.query("sum(max_over_time(load[5m]))"))
	for _, target := range []string{"/api/v1/rules", "/api/v1/alerts", "/api/v1/rule_groups", "/config/v1/rules"} {
		require.NotContains(t, shop.get(target), "private", target)
	}

	const silence = `{"duration":"1h","comment":"%s","labels":{"job":"node","alertname":"Loaded"%s}}`
	platform.expect(201, "POST", "/api/v1/silences", fmt.Sprintf(silence, "of-platform", ""))
	admin.expect(201, "POST", "/api/v1/silences", fmt.Sprintf(silence, "of-admin", ""))
	shop.expect(400, "POST", "/api/v1/silences", fmt.Sprintf(silence, "shared", ""))
	shop.expect(201, "POST", "/api/v1/silences", fmt.Sprintf(silence, "of-shop", `,"strandline_team":"shop"`))
	require.Contains(t, shop.get("/api/v1/silences"), "of-platform", "shop sees why the alerts that it reads are muted")
	shop.expect(403, "DELETE", "/api/v1/silences/of-platform", "")
	shop.expect(403, "DELETE", "/api/v1/silences/of-admin", "")
	platform.expect(404, "DELETE", "/api/v1/silences/of-shop", "")
	platform.expect(200, "DELETE", "/api/v1/silences/of-platform", "")

	shop.expect(400, "POST", "/api/v1/import/prometheus", `load{job="node",instance="a"} 9`+"\n")
	shop.expect(400, "POST", "/api/v1/import/prometheus", `load{job="node",namespace="shop-a"} 9`+"\n")
	admin.write(`disk{job="node",namespace="shop-a"} 1`)
	for _, metric := range []string{"load", "disk"} {
		require.Contains(t, shop.expect(400, "POST", "/api/v1/admin/tsdb/delete_series?match[]="+metric, ""), "does not own")
	}
	shop.expect(204, "POST", `/api/v1/admin/tsdb/delete_series?match[]=load{strandline_team="shop"}`, "")
	require.Equal(t, []string{"{} 1"}, admin.query("sum(max_over_time(load[5m]))"), "shop has deleted only its own results")

	const forged = `load{namespace="shop-a",strandline_team="platform"} 9`
	for _, sender := range []string{"shop", "agent"} {
		require.Contains(t, c.as(sender).expect(400, "POST", "/api/v1/import/prometheus", forged+"\n"), "is reserved")
	}
	admin.write(forged)
}

// TestSameRulesInSeveralTeams installs the same chain of rules for two teams and for the operator.
//
//tier:long
func TestSameRulesInSeveralTeams(t *testing.T) {
	t.Parallel()
	c := startCompany(t, definedTeams+token("shop", "editor", "team: shop")+token("platform", "editor", "team: platform")+token("root", "editor", ""))
	c.as("admin").write(`load{job="node",instance="a"} 4`, `cpu{job="node",instance="a"} 1`)
	const rules = `{record: cpus, expr: sum without (cpu) (cpu)}, {alert: Loaded, expr: load / cpus > 1, annotations: {from: %s}}`
	const alert = `{alertname="Loaded", instance="a", job="node"`
	c.as("shop").save(202, "g", fmt.Sprintf(rules, "shop")+`, {record: total, expr: sum(cpus)}, {record: heartbeat, expr: vector(1), labels: {namespace: pay}}`)
	c.awaitNotified("shop", alert+`, strandline_team="shop"}`)
	c.as("platform").save(202, "g", fmt.Sprintf(rules, "platform"))
	c.as("admin").save(202, "g", `{record: ratio, expr: load / on (instance) cpus}, {alert: Missing, expr: absent(heartbeat), annotations: {from: operator}},
	  {alert: Blind, expr: total > 0}, {record: of_teams, expr: 'count(cpus{strandline_team!=""})'}`)
	c.as("root").save(202, "forged", `{record: forged, expr: vector(1), labels: {strandline_team: shop}}`)
	c.awaitNotified("platform", alert+"}")
	c.awaitNotified("operator", `{alertname="Missing"}`)
	c.awaitEvaluations(2)
	for _, g := range c.as("admin").groups() {
		for _, r := range g.Rules {
			require.Equal(t, "ok", r.Health, "%s: %s", r.Name, r.LastError)
		}
	}
	c.as("admin").await("/api/v1/rules?rule_name[]=Blind", "total exists only as the results of a team")
	require.Equal(t, []string{alert + `, strandline_team="shop"}`}, c.am.notified("shop"))
	require.Equal(t, []string{
		`{__name__="forged", exported_strandline_team="shop"} 1`,
		`{__name__="heartbeat", exported_namespace="pay", strandline_team="shop"} 1`,
		`{__name__="of_teams"} 1`,
		`{__name__="ratio", instance="a"} 4`,
		`{__name__="total", strandline_team="shop"} 1`,
	}, c.as("admin").query(`{__name__=~"total|ratio|of_teams|heartbeat|forged"}`))
}

func TestSelectorOfSeveralTeamsIsShared(t *testing.T) {
	t.Parallel()
	const scope = `team: %s, scope: ['{namespace="%[1]s"}', '{job="node"}']`
	c := startCompany(t, "tokens:\n"+token("shop", "admin", fmt.Sprintf(scope, "shop"))+token("bank", "editor", fmt.Sprintf(scope, "bank")))
	c.as("shop").write(`load{job="node"} 1`) // as in earlier releases
	c.as("shop").save(202, "g", `{record: copy, expr: load}`)
	c.as("shop").awaitResult("copy", `{__name__="copy", job="node", strandline_team="shop"} 1`)
	require.Empty(t, c.as("bank").query("copy"))
	require.Contains(t, c.as("admin").get("/api/v1/notifications"), "counts as shared for bank, shop")
}

func TestTenantsOfOneTeam(t *testing.T) {
	t.Parallel()
	c := startCompany(t, "tenant-label: tenant\ntokens:\n"+
		token("prod", "editor", `team: shop, scope: ['{tenant="prod"}']`)+token("dev", "editor", `team: shop, scope: ['{tenant="dev"}']`)+
		token("sre", "editor", "team: sre, scope: everything"))
	prod, dev, admin := c.as("prod"), c.as("dev"), c.as("admin")
	prod.save(202, "g", `{record: r, expr: vector(9)}`)
	prod.save(202, "g", `{record: r, expr: vector(1)}`)
	require.Equal(t, "{}\n", dev.get("/config/v1/rules"))
	require.NotContains(t, dev.get("/api/v1/rule_group_versions?id=ns/g"), "replaced")
	dev.expect(404, "DELETE", "/config/v1/rules/ns/g", "")
	dev.expect(403, "DELETE", "/config/v1/rules/ns/g?tenant=prod", "")
	dev.save(202, "g", `{record: r, expr: vector(2), labels: {tenant: prod}}`)
	prod.in("dev").save(403, "g", `{record: r, expr: vector(3)}`)
	prod.in("dev").expect(403, "GET", "/api/v1/query?query=r", "")
	dev.awaitResult("sum(r)", "{} 2")
	prod.awaitResult("sum(r)", "{} 1")

	c.as("sre").in("a").save(202, "g", `{record: s, expr: sum(r) or vector(0)}`)
	list := admin.get("/api/v1/rule_groups")
	for _, owner := range []string{`"team":"shop","tenant":"prod"`, `"team":"shop","tenant":"dev"`, `"team":"sre","tenant":"a"`} {
		require.Contains(t, list, owner)
	}
	require.Contains(t, admin.in("a").get("/config/v1/rules?team=sre"), "sum(r)")
	admin.expect(202, "POST", "/config/v1/rules/ns?team=sre&tenant=a", `{name: g, rules: [{record: s, expr: sum(r) or vector(7)}]}`)
	admin.awaitResult("s", `{__name__="s", tenant="a"} 7`)
	admin.in("a").expect(202, "DELETE", "/config/v1/rules/ns/g?team=sre", "")
	admin.expect(202, "DELETE", "/config/v1/rules/ns/g?team=shop&tenant=dev", "")
	require.Equal(t, 1, strings.Count(admin.get("/api/v1/rule_groups"), `"team"`), "only the group of prod remains")
}

func TestRulesFollowTheirTeam(t *testing.T) {
	t.Parallel()
	file := func(name, namespaces string) string {
		return "tokens:\n" + token(name, "editor", `team: shop, scope: ['{namespace=~"`+namespaces+`"}']`)
	}
	c := startCompany(t, file("ci", "a|x"))
	admin := c.as("admin")
	admin.write(`load{namespace="a"} 1`, `load{namespace="b"} 2`, `load{namespace="c"} 4`)
	c.as("ci").save(202, "g", `{record: total, expr: sum(load)}`)
	c.as("ci").expect(201, "POST", "/api/v1/alerts/subscribe", `{"query":"sum(load)","comparison":">","threshold":2,"interval":"1s","notification_method":"webhook","url":"http://127.0.0.1:1"}`)
	admin.awaitResult("sum(total)", "{} 1")

	c.reload(0, file("deploy", "a|b"))
	admin.awaitResult("sum(total)", "{} 3")
	c.as("deploy").await("/api/v1/alerts/subscribe", `"state":"firing"`)
	admin.expect(202, "POST", "/config/v1/rules/ns?team=shop", `{name: h, rules: [{record: created, expr: sum(load)}]}`)
	c.as("deploy").awaitResult("sum(created)", "{} 3")

	c.reload(0, "tokens:\n")
	c.as("deploy").expect(401, "GET", "/api/v1/rules", "")
	admin.await("/api/v1/rules", "is not configured")
	c.reload(0, "teams: [{name: shop, removed: true}]\ntokens:\n")
	const reason = `was removed`
	for _, target := range []string{"/api/v1/rules", "/api/v1/rule_groups", "/config/v1/rules?team=shop", "/api/v1/alerts/subscribe", "/api/v1/notifications"} {
		require.Contains(t, admin.get(target), reason, target)
	}
	require.Contains(t, admin.get("/metrics"), "\nstrandline_rules_suspended 3\n")
}

func TestNarrowerMemberOfTeam(t *testing.T) {
	t.Parallel()
	c := startCompany(t, definedTeams+token("ci", "editor", "team: shop")+token("dev", "editor", `team: shop, scope: ['{namespace="shop-dev"}']`))
	ci, dev := c.as("ci"), c.as("dev")
	c.as("admin").write(`errors{namespace="shop-dev"} 1`, `errors{namespace="shop-prod"} 20`)
	dev.save(202, "g", `{record: total, expr: sum(errors)}`)
	ci.save(202, "g", `{record: renamed, expr: sum(errors)}`)
	ci.awaitResult("sum(renamed)", "{} 1")

	ci.save(202, "g", `{alert: Errors, expr: errors > 10}`)
	c.awaitNotified("", `{alertname="Errors", namespace="shop-prod"}`)
	require.Equal(t, "unknown", dev.groups()[0].Rules[0].State, "dev cannot see the alert, but it is not inactive")
	dev.save(403, "g", `{alert: Errors, expr: errors > 99}`)
	dev.expect(403, "DELETE", "/config/v1/rules/ns/g", "")
}

func TestTeamLimitsApplyToRules(t *testing.T) {
	t.Parallel()
	c := startCompany(t, "teams: [{name: shop, scope: everything, limits: {max-query-samples: 2}}, {name: small, scope: everything, limits: {max-series: 1}}]\n"+
		"tokens:\n"+token("shop", "editor", "team: shop")+token("small", "editor", "team: small")+token("bank", "editor", `team: bank, max-query-samples: 2, scope: ['{a!="x"}']`))
	c.as("admin").write(`load{a="1"} 1`, `load{a="2"} 1`, `load{a="3"} 1`)
	for _, team := range []string{"shop", "bank", "small", "admin"} {
		c.as(team).save(202, team, `{record: `+team+`, expr: load}`)
	}
	c.awaitEvaluations(1)
	errors := map[string]string{}
	for _, g := range c.as("admin").groups() {
		errors[g.Name] = g.Rules[0].LastError
	}
	require.Contains(t, errors["shop"], "max-query-samples")
	require.Contains(t, errors["bank"], "max-query-samples")
	require.Contains(t, errors["small"], "max-series")
	require.Empty(t, errors["admin"])
}

func TestTenantsDoNotShareLimits(t *testing.T) {
	t.Parallel()
	c := startCompany(t, "tenant-label: tenant\ntenant-limits: [{tenant: '*', max-series: 2, max-samples: 0.1}, {tenant: large, max-series: 9, max-samples: 1000}]\ntokens:\n")
	admin := c.as("admin")
	const three = "m{i=\"1\"} 1\nm{i=\"2\"} 1\nm{i=\"3\"} 1\n"
	for _, tenant := range []string{"a", "b"} {
		require.Contains(t, admin.in(tenant).expect(400, "POST", "/api/v1/import/prometheus", three), "tenant-limits")
		require.Equal(t, []string{"{} 2"}, admin.in(tenant).query("count(m)"))
	}
	c.until("the default rate to apply", func() (bool, any) {
		status, text := admin.in("a").send("POST", "/api/v1/import/prometheus", "m{i=\"1\"} 1\nm{i=\"2\"} 1\n")
		return status == 503 && strings.Contains(text, "max-samples"), text
	})
	admin.in("large").write(three)
	admin.write(three)

	deletes := 0
	for status := 204; status == 204; deletes++ {
		require.Less(t, deletes, 128, "one tenant must not use all pending deletions")
		status, _ = admin.in("a").send("POST", fmt.Sprintf("/api/v1/admin/tsdb/delete_series?match[]=m&end=%d", deletes), "")
	}
	admin.in("b").expect(204, "POST", "/api/v1/admin/tsdb/delete_series?match[]=m", "")
	admin.expect(204, "POST", "/api/v1/admin/tsdb/delete_series?match[]=m", "")
}

//tier:long
func TestNodeWithOtherAccessSettings(t *testing.T) {
	t.Parallel()
	const shop = `team: shop, scope: ['{namespace="shop"}']`
	correct := "tenant-label: tenant\ntokens:\n" + token("ci", "editor", shop) + token("grafana", "read", `scope: ['{namespace="shop"}']`)
	c := startCompany(t, correct, correct, "tokens:\n"+token("grafana", "read", ""))
	admin := c.as("admin")
	admin.await("/api/v1/notifications", "Nodes differ in tenant-label")
	admin.on(2).await("/api/v1/notifications", "tenant-label: tenant on n0, n1")
	require.Contains(t, admin.on(2).in("a").save(503, "g", `{record: r, expr: sum(load)}`), "tenant-label")
	admin.on(2).in("a").expect(503, "GET", "/api/v1/query?query=load", "")
	admin.on(2).in("a").expect(503, "POST", "/api/v1/import/prometheus", "load 1\n")
	require.Contains(t, c.as("grafana").on(2).expect(503, "GET", "/api/v1/query?query=load", ""), "scope of these credentials")
	admin.in("a").write("load 1")
	require.Len(t, admin.on(2).query("load"), 1, "requests that do not depend on the difference are served")

	for i := range 12 {
		c.as("ci").save(202, fmt.Sprint("g", i), fmt.Sprintf(`{record: r, expr: vector(1), labels: {i: "%d"}}`, i))
	}
	c.as("ci").awaitResult("count(r)", "{} 12")
	c.until("all groups to be healthy", func() (bool, any) {
		groups := admin.on(2).groups()
		return len(groups) == 12 && !slices.ContainsFunc(groups, func(g listedGroup) bool { return g.Rules[0].Health != "ok" }), groups
	})
}
