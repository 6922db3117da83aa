package e2e

import (
	"crypto/sha256"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"net/http/httptest"
	"net/url"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

// ownerViews is a server with the teams shop and pay, which use the same names for their alerts and dashboards.
type ownerViews struct {
	*tab
	base             string
	admin, shop, pay rulerClient
	links            chan string // of shop's notifications
}

// TestPageShowsTheOwnersView follows a team's notification and dashboard link as an admin.
//
//tier:browser
func TestPageShowsTheOwnersView(t *testing.T) {
	t.Parallel()
	v := startOwnerViews(t)
	v.followNotification()
	v.editThreshold()
	v.previewSLO()
	v.shareDashboards()
	require.Empty(t, v.read(`faults.join()`))
}

func startOwnerViews(t *testing.T) *ownerViews {
	v := &ownerViews{tab: newSignedOutTab(t), links: make(chan string, 1)}
	alertmanager := httptest.NewServer(http.HandlerFunc(v.receiveAlerts))
	t.Cleanup(alertmanager.Close)
	text := fmt.Sprintf("rule-interval: 1s\ntokens:\n- {name: root, sha256: %x, role: admin}\n", sha256.Sum256([]byte(secret("admin"))))
	teams := "teams:\n"
	for _, team := range []string{"shop", "pay"} {
		text += fmt.Sprintf("- {name: %s, sha256: %x, role: editor, team: %[1]s}\n", team, sha256.Sum256([]byte(secret(team))))
		teams += fmt.Sprintf(`- {name: %s, scope: ['{namespace=~"%[1]s-.*"}'], also-reads: ['{job="node"}']}`+"\n", team)
	}
	config := filepath.Join(t.TempDir(), "config.yml")
	write(t, config, text+teams)
	s := serve(t, t.TempDir(), "--config", config, "--alertmanagers", alertmanager.URL)
	v.base = behindProxy(t, s).base
	v.admin = rulerClient{t: t, s: s, token: secret("admin")}
	v.shop = rulerClient{t: t, s: s, token: secret("shop")}
	v.pay = rulerClient{t: t, s: s, token: secret("pay")}

	// 10.9% of shop's requests fail, and 0.545% of all requests.
	var samples strings.Builder
	now := time.Now()
	for minute := range 121 {
		at := now.Add(time.Duration(minute-120) * time.Minute).UnixMilli()
		for series, value := range map[string]int{
			`errors{namespace="shop-prod"}`: 109, `requests{namespace="shop-prod"}`: 1000, `requests{namespace="pay-prod"}`: 19000,
			`good_total{namespace="shop-prod"}`: 891 * minute, `all_total{namespace="shop-prod"}`: 1000 * minute,
			`good_total{namespace="pay-prod"}`: 19000 * minute, `all_total{namespace="pay-prod"}`: 19000 * minute,
			`load{job="node"}`: 3, `cpus{job="node"}`: 8, `free_bytes{job="node"}`: 8 << 30,
		} {
			fmt.Fprintf(&samples, "%s %d %d\n", series, value, at)
		}
	}
	v.admin.send(http.StatusNoContent, "POST", "/api/v1/import/prometheus", samples.String())
	const group = `{name: g, rules: [{alert: Errors, expr: sum(errors) / sum(requests) > 0.05, annotations: {runbook_url: "https://wiki/%s"}},
		{record: "instance:cpus", expr: cpus}, {alert: Load, expr: "load / instance:cpus > 0.01"}]}`
	v.pay.send(http.StatusAccepted, "POST", "/config/v1/rules/ns", fmt.Sprintf(group, "pay"))
	v.shop.send(http.StatusAccepted, "POST", "/config/v1/rules/ns", fmt.Sprintf(group, "shop"))
	return v
}

// receiveAlerts stands for an Alertmanager without silences.
func (v *ownerViews) receiveAlerts(w http.ResponseWriter, r *http.Request) {
	var alerts []struct {
		Labels       map[string]string
		GeneratorURL string
	}
	_ = json.NewDecoder(r.Body).Decode(&alerts) // Only a POST has a body.
	for _, a := range alerts {
		if a.Labels["alertname"] == "Errors" {
			select {
			case v.links <- a.GeneratorURL:
			default:
			}
		}
	}
	fmt.Fprint(w, "[]")
}

func (v *ownerViews) shot(name string) {
	if *screenshots != "" {
		v.screenshot(filepath.Join(*screenshots, name+".png"))
	}
}

// chooseTeam uses the team picker.
func (v *ownerViews) chooseTeam(team string) {
	v.await("the team picker", `!!document.querySelector('header .team')`)
	v.awaitReload(func() {
		v.read(`{ const picker = document.querySelector('header .team'); picker.value = ` + quote(team) + `; picker.dispatchEvent(new Event('change')) }`)
	})
}

func (v *ownerViews) followNotification() {
	await(v.t, "shop's notification", func() error {
		if len(v.links) == 0 {
			return errors.New("no alert has been sent")
		}
		return nil
	})
	link, err := url.Parse(<-v.links)
	require.NoError(v.t, err)
	v.resize(1280, 900)
	v.open(v.base + "/graph?" + link.RawQuery)
	v.signIn("", secret("admin"))
	check := func(team string) {
		v.t.Helper()
		v.awaitText(".detail-page", "Value 0.109", "View of team shop")
		v.awaitText(".query-graph .legend td", "0.109")
		v.awaitText("header .state", "live")
		require.Equal(v.t, team+" https://wiki/shop", v.read(`document.querySelector('header .team').value + ' ' + document.querySelector('.runbook').href`))
	}
	check("shop")
	v.chooseTeam("")
	check("")
	v.shot("owner-alert")

	v.click(".condition a", "sum(errors)")
	v.awaitText("main", "evaluated like the rule")
	v.awaitText(".legend td", "0.109")
	v.click("main button", "Use my own view")
	v.awaitText(".legend td", "0.00545")

	v.open(v.base + "/alerts?alert=" + url.QueryEscape(`{"alertname":"Load","job":"node","strandline_team":"shop"}`))
	v.awaitText(".query-graph .legend td", "0.375")

	v.open(v.base + "/alerts?alert=" + url.QueryEscape(`{"alertname":"Errors","namespace":"gone"}`))
	v.awaitText(".detail-page", "Several teams have a rule named Errors")
	v.click(".detail-page button", "team pay")
	v.await("pay's runbook", `document.querySelector('.runbook').href === 'https://wiki/pay'`)
}

// editThreshold edits shop's firing rule, and creates an alert with a unit in its threshold.
func (v *ownerViews) editThreshold() {
	v.open(v.base + "/alerts?show=rules&search=Errors+shop")
	v.click(".row.rule", "Errors")
	v.click(".details button", "Edit")
	v.awaitText(".backtest", "Would have fired", "View of team shop")
	require.Equal(v.t, "0.05", v.read(`document.querySelector('[name=threshold]').value`))
	v.replaceField("[name=threshold]", "", "1%")
	v.awaitText(".rule-form .understood", "= 0.01")
	v.awaitText(".graph-key", "Threshold: 0.01")
	v.shot("owner-editor")
	v.click(".rule-form button", "Save rule")
	v.shop.await("/api/v1/rule_groups", `"sum(errors) / sum(requests) \u003e 0.01"`)

	v.open(v.base + "/graph?g0.range_input=30d&g0.expr=" + url.QueryEscape("min_over_time(free_bytes[$__rate_interval])"))
	v.await("the result", `!!document.querySelector('.legend td')`)
	v.click("main button", "Create alert")
	v.replaceField("[name=threshold]", "", "500ms")
	v.awaitText(".rule-form .understood", "Enter a value such as 500MB")
	v.replaceField("[name=threshold]", "", "10GB")
	v.awaitText(".rule-form .understood", "= 10000000000 = 9.31 GiB")
	v.replaceField("[name=name]", "", "Disk")
	v.shot("owner-units")
	v.click(".rule-form button", "Save alert")
	v.admin.await("/api/v1/rule_groups", `"min_over_time(free_bytes[5m]) \u003e 10000000000"`)
}

// awaitBackfills waits until n backfills have ended.
func (v *ownerViews) awaitBackfills(n int) {
	awaitMaintenance(v.t, "the end of the backfills", func() bool {
		list := v.admin.send(http.StatusOK, "GET", "/api/v1/backfills", "")
		return strings.Count(list, `"state":`) == n && !strings.Contains(list, `"state":"running"`)
	})
}

// previewSLO edits shop's SLO, whose graphs must keep the series from before a new label.
func (v *ownerViews) previewSLO() {
	v.shop.send(http.StatusOK, "PUT", "/api/v1/slo/checkout", `{"target":90,"window":"7d","good":"good_total","total":"all_total"}`)
	v.shop.send(http.StatusAccepted, "POST", "/api/v1/backfills", fmt.Sprintf(`{"slo":"checkout","start":%q}`, time.Now().Add(-time.Hour).Format(time.RFC3339)))
	v.awaitBackfills(1)
	v.open(v.base + "/alerts?show=objectives&open=shop//checkout")
	v.click(".detail-head button", "Edit SLO")
	v.awaitText(".slo-preview", "89.1 % of events were good", "View of team shop")
	v.replaceField("[name=labels]", "", "tier=1")
	v.click(".slo-form label", "Preview a recomputation")
	v.shot("owner-slo-form")
	v.click(".slo-form button", "Save SLO")
	v.awaitText(".detail-head", "tier=1")
	v.awaitText(".slo-graphs", "Over the preceding 7d", "Over 6h")
	v.awaitText(".slo-incidents", "Budget spent")
	v.awaitBackfills(2)
	v.awaitText(".confirm-recompute", "cannot be undone")
	v.shot("owner-slo")

	v.shop.send(http.StatusOK, "PUT", "/api/v1/slo/checkout", `{"target":95,"window":"7d","good":"good_total","total":"all_total","labels":{"tier":"1"}}`)
	v.click(".confirm-recompute button", "Replace results")
	v.awaitText(".slo-page", "the rules have changed since the preview")

	v.click(".slo-page button", "Recompute history")
	v.awaitBackfills(3)
	v.awaitText(".confirm-recompute", "cannot be undone")
}

func (v *ownerViews) shareDashboards() {
	const dashboard = "{title: %s, rows: [{panels: [{title: Requests, type: number, unit: none, queries: [{expr: sum(requests)}]}]}]}"
	v.shop.send(http.StatusOK, "PUT", "/api/v1/dashboards/main", fmt.Sprintf(dashboard, "Storefront"))
	v.admin.send(http.StatusOK, "PUT", "/api/v1/dashboards/main", fmt.Sprintf(dashboard, "Fleet"))
	v.open(v.base + "/dashboards")
	v.awaitText(".dashboards", "by team shop")
	v.click(".dashboards a", "Storefront")
	v.awaitText("main", "belongs to team shop", "the series of all teams", "20000")
	v.shot("owner-dashboard")
	v.awaitReload(func() { v.click(".owner-note button", "View as team shop") })
	v.awaitText("main", "Storefront", "1000")

	v.chooseTeam("")
	v.open(v.base + "/dashboards?id=main")
	v.await("the owner in the address", `location.search === '?id=main&owner='`)
	v.pay.send(http.StatusForbidden, "GET", "/api/v1/dashboards/main?team=", "")
	v.click("main button", "Edit")
	v.click(".editbar label", "Share with all teams")
	v.shot("owner-sharing")
	v.click("main button.primary", "Save")
	v.pay.await("/api/v1/dashboards?all_teams=true", `"shared":true`)

	link := v.read(`location.href`)
	v.signOut()
	v.open(link)
	v.signIn("", secret("shop"))
	v.awaitText("main", "Fleet", "1000", "Edit a copy")
}
