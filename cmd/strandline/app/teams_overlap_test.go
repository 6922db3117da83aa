package app

import (
	"fmt"
	"net/url"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestOwnResultInSharedSelector(t *testing.T) {
	t.Parallel()
	c := startCompany(t, `teams:
- {name: shop, scope: ['{namespace=~"shop-.*"}']}
- {name: bank, scope: ['{namespace="bank"}'], also-reads: ['{job="node"}']}
tokens:
`+token("shop", "editor", "team: shop")+token("bank", "editor", "team: bank"))
	shop, bank := c.as("shop"), c.as("bank")
	c.as("admin").write(`load{job="node",namespace="shop-a"} 1`)
	shop.save(202, "g", `{record: load, expr: vector(50), labels: {job: node, namespace: shop-b}}, {record: plain, expr: 'sum without (job) (load{namespace="shop-a"})'},
	  {record: private, expr: 'load{namespace="shop-a"}', labels: {strandline_team: shop}}, {alert: Loaded, expr: load == 1}`)
	c.awaitNotified("", `{alertname="Loaded", job="node", namespace="shop-a", strandline_team="shop"}`)
	shop.await("/api/v1/rules?rule_name[]=load", "because of the label job, so it is stored with strandline_team=")
	shop.awaitResult(`load{namespace="shop-b"}`, `{__name__="load", job="node", namespace="shop-b", strandline_team="shop"} 50`)
	shop.awaitResult("plain", `{__name__="plain", namespace="shop-a"} 1`)
	shop.awaitResult("private", `{__name__="private", job="node", namespace="shop-a", strandline_team="shop"} 1`)
	require.Equal(t, []string{`{__name__="load", job="node", namespace="shop-a"} 1`}, bank.query(`{job="node"}`), "bank reads only the scraped series")
	c.awaitEvaluations(1)
	require.NotContains(t, shop.get("/api/v1/rules?rule_name[]=private&rule_name[]=plain"), "because of the label")

	shop.expect(200, "PUT", "/api/v1/slo/s", `{"target":99,"error_ratio":"sum(last_over_time(load[$window])) / 100","labels":{"job":"node","namespace":"shop-a"}}`)
	require.Contains(t, shop.get("/api/v1/slo"), `"strandline_team":"shop"`)
	require.Contains(t, bank.get("/api/v1/slo"), `"objectives":[]`)
}

// TestAddingATeamChangesNoResult adds the owner of kube-state-metrics next to a team that owns namespaces.
func TestAddingATeamChangesNoResult(t *testing.T) {
	t.Parallel()
	const shopTeam = `teams:
- {name: shop, scope: ['{namespace=~"shop-.*"}']}
`
	tokens := "tokens:\n" + token("shop", "editor", "team: shop")
	c := startCompany(t, shopTeam+tokens)
	shop, platform := c.as("shop"), c.as("platform")
	c.as("admin").write(`restarts{job="ksm",namespace="shop-a"} 3`, `limit{job="ksm",namespace="shop-a"} 1`, `restarts{job="ksm",namespace="system"} 5`)
	shop.save(202, "g", `{record: copy, expr: restarts}, {alert: Restarts, expr: copy > limit}`)
	const alert = `{alertname="Restarts", job="ksm", namespace="shop-a"}`
	c.awaitNotified("", alert)

	c.reload(0, shopTeam+`- {name: platform, scope: ['{job="ksm"}']}`+"\n"+tokens+token("platform", "editor", "team: platform"))
	shop.save(202, "g", `{record: copy, expr: 2 * restarts}, {alert: Restarts, expr: copy > limit}, {record: added, expr: restarts}`)
	shop.awaitResult("added", `{__name__="added", job="ksm", namespace="shop-a", strandline_team="shop"} 3`)
	shop.await("/api/v1/rules", "because of the label job, so it is stored with strandline_team=")
	require.Equal(t, []string{`{__name__="copy", job="ksm", namespace="shop-a"} 6`}, shop.query("copy"), "an edited rule keeps its series")
	require.Equal(t, []string{alert}, c.am.notified(""))
	platform.save(202, "g", `{record: total, expr: sum by (namespace) (restarts)}`)
	platform.awaitResult("sum(total)", "{} 8")
	require.Empty(t, shop.query("total"), "shop reads no result of platform")
	require.Empty(t, platform.query("added"), "platform reads no result of a newer rule")
}

func TestRenamingAndRemovingATeam(t *testing.T) {
	t.Parallel()
	agent := token("agent", "write", `team: shop, scope: ['{namespace="shop-a"}']`)
	file := func(name, more string) string {
		return fmt.Sprintf("teams: [{name: %s, scope: ['{namespace=~\"shop-.*\"}'], %s}]\ntokens:\n", name, more) + token("ci", "editor", "team: "+name)
	}
	c := startCompany(t, file("shop", "")+agent)
	ci, admin := c.as("ci"), c.as("admin")
	c.as("agent").write(`errors 7`)
	ci.save(202, "g", `{record: total, expr: sum(errors)}, {alert: Errors, expr: total > 1}`)
	ci.expect(200, "PUT", "/api/v1/dashboards/d", "title: Checkout")
	ci.expect(200, "PUT", "/api/v1/slo/s", `{"target":99,"error_ratio":"sum(last_over_time(errors[$window])) / 1000000"}`)
	const alert = `{alertname="Errors", strandline_team="shop"}`
	c.awaitNotified("", alert)

	require.Contains(t, c.refuseReload(0, file("store", "")), "set `id: shop`")
	reader := token("ci", "read", `team: shop, scope: ['{namespace="shop-a"}']`)
	require.Contains(t, c.refuseReload(0, "tokens:\n"+agent+reader), "removed: true", "agents and readers do not keep a team in existence")
	require.Contains(t, c.refuseReload(0, "teams: [{name: shop, removed: true}]\ntokens:\n"+agent), "belongs to the removed team")

	c.reload(0, file("store", "id: shop")+agent)
	c.awaitEvaluations(1)
	require.Equal(t, []string{alert}, c.am.notified(""))
	require.Equal(t, []string{`{__name__="total", strandline_team="shop"} 7`}, ci.query("total"))
	require.Contains(t, ci.get("/api/v1/slo"), `"name":"s"`)
	require.Contains(t, ci.get("/api/v1/session"), `"teamNames":{"shop":"store"}`)
	require.Contains(t, admin.get("/api/v1/session"), `"teamNames":{"shop":"store"}`)
	require.NotContains(t, c.as("unknown").get("/api/v1/session"), "store")
	for target, want := range map[string]string{"/config/v1/rules": "Errors", "/api/v1/dashboards": "Checkout"} {
		require.Contains(t, ci.get(target), want)
		require.Contains(t, admin.get(target+"?team=store"), want)
		require.Contains(t, admin.get(target+"?team=shop"), want)
	}

	c.reload(0, "tokens:\n"+agent) // A revocation takes effect, although it suspends the rules.
	ci.expect(401, "GET", "/api/v1/rules", "")
	admin.await("/api/v1/rules?rule_name[]=Errors", "is not configured")
	require.Equal(t, []string{alert}, c.am.notified(""))
}

func TestRejectedWriteNamesAlsoReads(t *testing.T) {
	t.Parallel()
	c := startCompany(t, definedTeams+token("agent", "write", "team: shop"))
	require.Contains(t, c.as("agent").expect(400, "POST", "/api/v1/import/prometheus", `load{job="node",namespace="shop-a"} 1`+"\n"), "also-reads")
}

func TestTeamSilencesItsScope(t *testing.T) {
	t.Parallel()
	c := startCompany(t, definedTeams+token("shop", "editor", "team: shop")+token("platform", "editor", "team: platform"))
	shop, platform, admin := c.as("shop"), c.as("platform"), c.as("admin")
	admin.write(`load{job="node"} 1`, `restarts{job="node",namespace="shop-a"} 1`)
	admin.save(202, "g", `{alert: Shared, expr: load}, {alert: Own, expr: restarts}`)
	c.awaitNotified("", `{alertname="Own", job="node", namespace="shop-a"}`, `{alertname="Shared", job="node"}`)
	require.Contains(t, shop.get("/api/v1/rules?rule_name[]=Shared"), `"cannotSilence":true`)
	require.NotContains(t, shop.get("/api/v1/rules?rule_name[]=Own"), "cannotSilence")
	require.NotContains(t, platform.get("/api/v1/alerts"), "cannotSilence")

	const silence = `{"duration":"1h","comment":"%s","matchers":[{"name":"namespace","value":%q,"isRegex":true}]}`
	shop.expect(400, "POST", "/api/v1/silences", fmt.Sprintf(silence, "wide", "shop-.*|pay"))
	shop.expect(201, "POST", "/api/v1/silences", fmt.Sprintf(silence, "private", "shop-b.*"))
	shop.expect(201, "POST", "/api/v1/silences", fmt.Sprintf(silence, "deploy", "shop-.*"))
	c.awaitNotified("", `{alertname="Shared", job="node"}`)
	list := platform.get("/api/v1/silences")
	require.Contains(t, list, `"comment":"deploy"`, "the silence mutes an alert that platform owns too")
	require.Contains(t, list, `"readOnly":true`)
	require.NotContains(t, list, "private")
	require.NotContains(t, list, "shop-.*")
	require.NotContains(t, shop.get("/api/v1/silences"), "readOnly")
	platform.expect(404, "DELETE", "/api/v1/silences/deploy", "")
	shop.expect(200, "DELETE", "/api/v1/silences/deploy", "")
}

func TestOperatorRulesOverTeamSLOs(t *testing.T) {
	t.Parallel()
	c := startCompany(t, definedTeams+token("shop", "editor", "team: shop"))
	admin := c.as("admin")
	c.as("shop").expect(200, "PUT", "/api/v1/slo/s", `{"target":99,"error_ratio":"sum(last_over_time(errors[$window]))"}`)
	admin.write(`slo:error_budget_left:ratio{slo="s",slo_team="shop",strandline_team="shop"} 0.1`) // The SLO itself is too slow.
	admin.save(202, "g", `{alert: Low, expr: 'slo:error_budget_left:ratio < 0.25'}, {alert: Lowest, expr: 'min(slo:error_budget_left:ratio) < 0.25'},
	  {alert: Healthy, expr: 'slo:error_budget_left:ratio < 0'}, {alert: Other, expr: 'min(slo:error_budget_left:ratio{slo="other"}) < 0.25'}`)
	c.awaitNotified("", `{alertname="Low", slo="s", slo_team="shop", strandline_team="shop"}`)
	const warning = "exists only as the results of a team"
	admin.await("/api/v1/rules?rule_name[]=Lowest", warning)
	c.awaitEvaluations(1)
	require.NotContains(t, admin.get("/api/v1/rules?rule_name[]=Healthy&rule_name[]=Other"), warning)

	preview := func(expr string) string {
		return admin.get("/api/v1/query?" + url.Values{"query": {expr}, "rule_view": {`{"kind":"groups","draft":true}`}}.Encode())
	}
	require.Contains(t, preview(`slo:error_budget_left:ratio < 0.25`), `"slo_team":"shop"`)
	require.NotContains(t, preview(`slo:error_budget_left:ratio < 0.25`), warning)
	require.Contains(t, preview(`min(slo:error_budget_left:ratio) < 0.25`), `"result":[]`)
	require.Contains(t, preview(`min(slo:error_budget_left:ratio) < 0.25`), warning)
}

func TestSilencesOfUndefinedTeams(t *testing.T) {
	t.Parallel()
	const scope = `team: %s, scope: ['{namespace="%[1]s"}', '{job="node"}', '{job="db"}']`
	c := startCompany(t, `teams: [{name: db, scope: ['{job="db"}']}]`+"\ntokens:\n"+
		token("shop", "editor", fmt.Sprintf(scope, "shop"))+token("bank", "editor", fmt.Sprintf(scope, "bank")))
	shop, bank := c.as("shop"), c.as("bank")
	const silence, warning = `{"duration":"1h","comment":"%s","labels":{%q:%q}}`, "also mutes shared alerts"
	shop.expect(400, "POST", "/api/v1/silences", fmt.Sprintf(silence, "of-db", "job", "db"))
	require.NotContains(t, shop.expect(201, "POST", "/api/v1/silences", fmt.Sprintf(silence, "private", "namespace", "shop")), warning)
	require.Contains(t, shop.expect(201, "POST", "/api/v1/silences", fmt.Sprintf(silence, "nodes", "job", "node")), warning)
	list := bank.get("/api/v1/silences")
	require.Contains(t, list, warning, "bank sees why its alerts are muted")
	require.NotContains(t, list, "private")
	bank.expect(403, "DELETE", "/api/v1/silences/nodes", "")
	shop.expect(200, "DELETE", "/api/v1/silences/nodes", "")
}

func TestAddingAnEditorKeepsResultLabels(t *testing.T) {
	t.Parallel()
	file := "tokens:\n" + token("ci", "editor", `team: shop, scope: ['{namespace=~"a|b"}']`)
	c := startCompany(t, file)
	ci, other := c.as("ci"), c.as("other")
	c.as("admin").write(`load{namespace="a"} 1`, `load{namespace="c"} 4`)
	ci.save(202, "g", `{record: total, expr: sum(load)}`)
	ci.awaitResult("total", `{__name__="total", strandline_team="shop"} 1`)

	c.reload(0, file+token("other", "editor", `team: shop, scope: ['{namespace=~"c|d"}']`))
	other.save(202, "h", `{record: total, expr: sum(load)}`)
	c.awaitEvaluations(2)
	require.Equal(t, []string{`{__name__="total", strandline_team="shop"} 1`}, ci.query("total"), "the result after the reload")
	ci.save(202, "g", `{record: total, expr: 2 * sum(load)}`)
	ci.awaitResult("total", `{__name__="total", strandline_team="shop"} 2`)
	require.Equal(t, []string{"{} 4"}, other.query("sum(total)"), "the new editor reads only its own result")
}

func TestDeletedGroupsOfAllTeams(t *testing.T) {
	t.Parallel()
	c := startCompany(t, "tenant-label: tenant\n"+definedTeams+token("shop", "editor", "team: shop")+token("platform", "editor", "team: platform"))
	admin := c.as("admin")
	for _, m := range []member{c.as("shop").in("prod"), c.as("platform")} {
		m.save(202, "g", `{record: r, expr: vector(1)}`)
		m.expect(202, "DELETE", "/config/v1/rules/ns/g", "")
	}
	const deleted, ofShop, ofPlatform = "/api/v1/rule_group_versions", `"team":"shop","tenant":"prod"`, `"team":"platform"`
	require.Contains(t, admin.get(deleted), ofShop)
	require.Contains(t, admin.get(deleted), ofPlatform)
	require.NotContains(t, admin.get(deleted+"?team=platform"), ofShop)
	require.Contains(t, c.as("shop").get(deleted), ofShop)
	require.NotContains(t, c.as("shop").get(deleted), ofPlatform)
	require.NotContains(t, c.as("shop").in("dev").get(deleted), ofShop)

	admin.expect(202, "POST", "/config/v1/rules/ns?team=shop&tenant=prod", `{name: g, rules: [{record: r, expr: vector(1)}]}`)
	require.NotContains(t, admin.get(deleted), ofShop, "after it was restored")
}
