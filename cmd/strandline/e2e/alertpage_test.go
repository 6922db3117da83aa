package e2e

import (
	"encoding/json"
	"fmt"
	"net/http"
	"net/url"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

// ruleEditorFocused is true once the rule editor has loaded its query editor and focused it.
const ruleEditorFocused = `document.activeElement.matches('.rule-form .cm-content')`

// TestPageAlertsAndSLOs uses the pages of an alert and an SLO, and the rule editor, as an editor with a scope, on a cluster.
//
//tier:browser
func TestPageAlertsAndSLOs(t *testing.T) {
	t.Parallel()
	_, alertmanager := startAlertmanager(t)
	c := startTeams(t, alertmanager)
	editor := rulerClient{t: t, s: c.nodes[0], token: secret("shop")}
	admin := rulerClient{t: t, s: c.nodes[1], token: secret("admin")}
	p, base := newSignedOutTab(t), behindProxy(t, c.nodes[0]).base

	p.resize(390, 844)
	checkPagedUser(p, editor, base, alertmanager)
	checkOtherChanges(p, admin, editor)
	p.open(base + "/alerts")
	p.awaitText(".row.alert", "QueueFull", "job=shop", "namespace=shop")
	storeViolatedSLO(admin, editor)
	p.resize(1280, 900)
	checkRulePreview(p, editor, base)
	checkRuleDraft(p, editor, base)
	writeDiskHistory(admin)
	checkJoinPreview(p, base)
	checkResolvedAlert(p, editor, base)
	p.resize(390, 844)
	checkSLOTarget(p, editor, base)
}

// checkPagedUser opens the link of a notification, and silences its alert in three actions.
func checkPagedUser(p *tab, editor rulerClient, base, alertmanager string) {
	var alerts []struct{ GeneratorURL string }
	await(p.t, "the alert in Alertmanager", func() error {
		text, err := get(p.t.Context(), alertmanager+"/api/v2/alerts?filter=namespace=shop")
		if err != nil {
			return err
		}
		if json.Unmarshal([]byte(text), &alerts) != nil || len(alerts) == 0 {
			return fmt.Errorf("got %s", text)
		}
		return nil
	})
	link, err := url.Parse(alerts[0].GeneratorURL)
	require.NoError(p.t, err)
	p.open(base + "/graph?" + link.RawQuery)
	p.signIn("", secret("shop"))

	editor.await("/api/v1/alerts", `"value":"2e+01"`)
	p.awaitText(".detail-head", "QueueFull", "firing", "Value 20")
	p.awaitText(".detail-page", "queue > 10", "namespace=shop")
	p.awaitText(".delivery", "has received this alert", "Receivers: none")
	p.awaitText(".alert-history", "Fired")
	p.await("the graph and the Silence button without scrolling", `['.query-graph .graph', '.detail-page button.primary']
		.every(s => document.querySelector(s).getBoundingClientRect().bottom <= innerHeight) && document.documentElement.scrollWidth <= innerWidth`)

	p.click(".detail-page button", "Silence")
	p.await("the comment field", `document.activeElement.name === 'comment'`)
	p.enter("deploy")
	p.awaitText(".delivery", "silenced this alert")
	p.clickAndConfirm(".detail-page button", "Expire silence")
	p.awaitText(".delivery", "has received this alert")

	p.click(".detail-page button", "Silence")
	p.replaceField("[name=matchers]", "", `job=~"sh.*"`)
	p.awaitText(".detail-page form", "Silences 1 active alert")
	p.click("[name=comment]", "")
	p.enter("regex")
	editor.await("/api/v1/silences", `"value":"sh.*","isRegex":true`)
	p.awaitText(".detail-page", "Silenced until", `job=~"sh.*"`)
}

// checkOtherChanges follows the link from the page of a firing alert to the metrics that changed when it began.
func checkOtherChanges(p *tab, admin, editor rulerClient) {
	began, err := time.Parse(time.RFC3339, p.read(`document.querySelector('.detail-head span[title*="T"]').title`))
	require.NoError(p.t, err)
	var samples strings.Builder
	for minute := -60; minute <= 0; minute++ {
		at := began.Add(time.Duration(minute) * time.Minute).UnixMilli()
		surge := max(0, minute+5)
		for _, namespace := range []string{"shop", "bank"} {
			fmt.Fprintf(&samples, "%s_retransmits{namespace=%[1]q,job=\"node\"} %d %d\n", namespace, 1_000_000+60*minute+6000*surge, at)
		}
		fmt.Fprintf(&samples, "pool_idle{namespace=\"shop\",job=\"db\"} %d %d\n", 50-10*surge, at)
	}
	admin.send(http.StatusNoContent, "POST", "/api/v1/import/prometheus", samples.String())
	editor.await(fmt.Sprint("/api/v1/query?query=pool_idle&time=", began.Unix()+1), `,"0"]`)

	p.click(".detail-page a", "What else changed?")
	p.awaitText(".changes table", "shop_retransmits", "1/s", "pool_idle")
	require.NotContains(p.t, p.read(`document.querySelector('.changes').innerText`), "bank")
	p.await("a marked sparkline per row, within the screen", `[...document.querySelectorAll('.changes tbody tr')]
		.every(row => row.querySelector('.spark rect').getBoundingClientRect().width > 0) && document.documentElement.scrollWidth <= innerWidth`)
	p.click("[name=changes-filter]", "")
	p.enter("job")
	p.awaitText(".changes", "no series match") // It is taken for a metric name.
	p.enter("=node")
	p.await("only the matching row", `document.querySelectorAll('.changes tbody tr').length === 1 && location.search.includes('changes_filter=job%3Dnode')`)
	p.click(".changes tbody a", "shop_retransmits")
	p.await("the rate in the graph", `new URLSearchParams(location.search).get('g1.expr')?.startsWith('rate(')`)
}

// checkRulePreview requires that a preview without evidence does not reassure, and saves the rule Deep.
func checkRulePreview(p *tab, editor rulerClient, base string) {
	p.open(base + "/alerts")
	p.click("main a", "New alert")
	p.await("the query editor", ruleEditorFocused)
	p.fill("missing_metric > 100")
	p.awaitText(".backtest", "Cannot determine", "missing_metric matches no series")
	p.editAll(".rule-form .cm-content")
	p.acceptCompletion("queu", "queue")
	p.replaceField("[name=threshold]", "", "100")
	p.awaitText(".backtest", "there is not enough history", "This preview has only")
	require.NotContains(p.t, p.read(`document.querySelector('.backtest').innerText`), "Would not have fired")

	p.replaceField("[name=name]", "", "Deep")
	p.click(`[placeholder*="is overloaded"]`, "")
	p.fill("{{ $labels.job }} has {{ $value }}")
	p.awaitText(".notification", "Deep", "shop has 20")
	p.reload()
	p.awaitText(".rule-form", "unsaved draft was restored", "shop has 20")
	p.click(".rule-form button", "Save alert")
	p.awaitText(".rule-form", "Saved Deep")
	require.Equal(p.t, "Save alert", p.read(`document.activeElement.innerText`), "the focus after saving")
	editor.await("/api/v1/rule_groups", `"alert":"Deep","expr":"queue \u003e 100"`)
}

// checkRuleDraft edits the rule Deep while its session expires and someone else changes it.
func checkRuleDraft(p *tab, editor rulerClient, base string) {
	p.open(base + "/alerts?show=rules")
	p.awaitText("main", "No subscriptions yet")
	p.click(".row.rule", "Deep")
	p.click(".details button", "Edit")
	p.await("the query editor", ruleEditorFocused)
	p.ctrlKey("a")
	p.fill("queue > 200")
	editor.send(http.StatusAccepted, "POST", "/api/v1/rule_groups?namespace=alerts", "{name: Deep, rules: [{alert: Deep, expr: queue > 300}, {alert: Other, expr: queue > 400}]}")

	p.call("Network.clearBrowserCookies", map[string]any{})
	p.signIn("", secret("shop")) // after the next poll
	p.click(".other-draft button", "Open draft")
	p.click(".rule-form button", "Save rule")
	p.awaitText(".conflict", "Someone else changed this rule", "queue > 300")
	p.click(".conflict button", "Replace it with my draft")
	require.Contains(p.t, editor.await("/api/v1/rule_groups", `queue \u003e 200`), `"alert":"Other"`, "the other rule of the group")
}

// writeDiskHistory writes two hours of metrics whose labels differ, and an alert that fired for one disk 10 minutes ago.
func writeDiskHistory(admin rulerClient) {
	var samples strings.Builder
	now := time.Now()
	for age := 120; age >= 0; age-- {
		at := now.Add(-time.Duration(age) * time.Minute).UnixMilli()
		used := 1
		if age >= 10 && age <= 20 {
			used = 9
		}
		fmt.Fprintf(&samples, "used{namespace=\"shop\",disk=\"a\"} %d %d\n", used, at)
		fmt.Fprintf(&samples, "used{namespace=\"shop\",disk=\"b$1\"} %d %d\n", used-1, at)
		fmt.Fprintf(&samples, "size{namespace=\"shop\",device=\"a\"} 10 %d\n", at)
		if age >= 10 && age <= 15 {
			fmt.Fprintf(&samples, "ALERTS{alertname=\"Full\",alertstate=\"firing\",namespace=\"shop\",disk=\"b$1\"} 1 %d\n", at)
		}
	}
	admin.send(http.StatusNoContent, "POST", "/api/v1/import/prometheus", samples.String())
}

// checkJoinPreview requires that a join reassures only if its labels match.
func checkJoinPreview(p *tab, base string) {
	p.open(base + "/alerts?new=alert")
	p.await("the query editor", ruleEditorFocused)
	p.fill("used")
	for _, c := range []struct{ expr, empty string }{
		{"used > size", "used > size"},
		{"used > on (namespace) group_left size", ""},
		{"used > 0 and size > 0", "used > 0 and size > 0"},
		{"count(used > 50) > 1", ""},
		{"used > 50 or used / size > 0", "used / size > 0"},
	} {
		p.editAll(".rule-form .cm-content")
		p.paste(c.expr)
		if c.empty == "" {
			p.awaitText(".verdict", "Would not have fired in the 2h")
		} else {
			p.awaitText(".backtest", "Cannot determine", c.empty+" returns nothing")
		}
	}
	p.clickAndConfirm(".rule-form button", "Discard changes")
	p.await("the focus on New alert", `document.activeElement.innerText === 'New alert'`)
}

// checkResolvedAlert requires that an alert still has its expanded annotations after it has resolved.
func checkResolvedAlert(p *tab, editor rulerClient, base string) {
	editor.send(http.StatusAccepted, "POST", "/api/v1/rule_groups?namespace=alerts",
		`{name: Full, rules: [{alert: Full, expr: used > 5, annotations: {summary: "{{ $labels.disk }} has {{ $value }}"}}]}`)
	p.open(base + "/alerts?range=1h&alert=" + url.QueryEscape(`{"alertname":"Full","namespace":"shop","disk":"b$1"}`))
	p.awaitText(".summary", "b$1 has 8")
}
