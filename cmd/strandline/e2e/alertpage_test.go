package e2e

import (
	"encoding/json"
	"fmt"
	"net/http"
	"net/url"
	"testing"

	"github.com/stretchr/testify/require"
)

// ruleEditorFocused is true once the rule editor has loaded its query editor and focused it.
const ruleEditorFocused = `document.activeElement.matches('.rule-form .cm-content')`

// TestPageAlertAndRuleEditor uses the page of an alert and the rule editor as an editor with a scope, on a cluster.
//
//tier:browser
func TestPageAlertAndRuleEditor(t *testing.T) {
	t.Parallel()
	_, alertmanager := startAlertmanager(t)
	c := startTeams(t, alertmanager)
	editor := rulerClient{t: t, s: c.nodes[0], token: secret("shop")}
	p, base := newSignedOutTab(t), behindProxy(t, c.nodes[0]).base

	p.resize(390, 844)
	checkPagedUser(p, editor, base, alertmanager)
	p.resize(1280, 900)
	checkRulePreview(p, editor, base)
	checkRuleDraft(p, editor, base)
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
	p.click(".detail-page button", "Expire silence")
	p.awaitText(".delivery", "has received this alert")

	p.click(".detail-page button", "Silence")
	p.replaceField("[name=matchers]", "", `job=~"sh.*"`)
	p.awaitText(".detail-page form", "Silences 1 active alert")
	p.click("[name=comment]", "")
	p.enter("regex")
	editor.await("/api/v1/silences", `"value":"sh.*","isRegex":true`)
	p.awaitText(".detail-page", "Silenced until", `job=~"sh.*"`)

	p.click(".detail-page button", "What else changed?")
	p.await("the other changes", `/No metrics changed|Metrics that changed/.test(document.querySelector('.detail-page').innerText)`)
	p.open(base + "/alerts")
	p.awaitText(".row.alert", "QueueFull", "job=shop", "namespace=shop")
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
	p.awaitText(".rule-form", "Sign in to save") // after the next poll
	p.signIn("", secret("shop"))
	p.click(".rule-form button", "Save rule")
	p.awaitText(".conflict", "Someone else changed this rule", "queue > 300")
	p.click(".conflict button", "Replace it with my draft")
	require.Contains(p.t, editor.await("/api/v1/rule_groups", `queue \u003e 200`), `"alert":"Other"`, "the other rule of the group")
}
