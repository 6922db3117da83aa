package e2e

import (
	"path/filepath"
	"syscall"
	"testing"

	"github.com/stretchr/testify/require"
)

// TestPageManagesGroupsOfTeams edits and deletes the groups of a team and its tenants as an admin.
//
//tier:browser
func TestPageManagesGroupsOfTeams(t *testing.T) {
	t.Parallel()
	config := filepath.Join(t.TempDir(), "config.yml")
	common := adminConfig() + "tenant-label: tenant\nrule-interval: 1s\n"
	write(t, config, common+`teams: [{name: shop, scope: ['{namespace="shop"}']}]`)
	s := behindProxy(t, serve(t, t.TempDir(), "--config", config))
	admin := rulerClient{t: t, s: s, token: secret("admin")}
	for _, tenant := range []string{"dev", "prod"} {
		rulerClient{t, s, secret("admin"), tenant}.send(202, "POST", "/config/v1/rules/ns?team=shop",
			"{name: g, rules: [{record: in_"+tenant+", expr: vector(1)}, {alert: Down, expr: up == 0}]}")
	}
	const prod, dev = "/api/v1/rule_groups?team=shop&tenant=prod", "/api/v1/rule_groups?team=shop&tenant=dev"

	p := newTab(t)
	p.resize(1280, 800)
	shot := func(name string) {
		if *screenshots != "" {
			p.screenshot(filepath.Join(*screenshots, name+".png"))
		}
	}
	p.open(s.base + "/alerts?show=rules")
	p.awaitText(".rows", "team shop, tenant dev", "team shop, tenant prod")
	p.click(".row.rule", "in_prod")
	p.awaitText(".details", "Owned by team shop", `tenant="prod"`)
	shot("rule-owners")
	p.click(".details button", "Backfill")
	require.Contains(t, admin.await("/api/v1/backfills", `"tenant":"prod"`), `"rules":1,`, "the backfill of one tenant")
	p.click(".details button", "Edit")
	p.awaitText(".rule-form", "ns / g (team shop, tenant prod)")
	p.await("the query editor", ruleEditorFocused)
	p.ctrlKey("a")
	p.fill("vector(2)")
	p.click(".rule-form button", "Save rule")
	require.Contains(t, admin.await(prod, "vector(2)"), `namespace=\"shop\"`, "the scope after an admin's change")
	require.Contains(t, admin.send(200, "GET", dev, ""), "vector(1)", "the group of the other tenant")

	p.await("the editor to close", `!document.querySelector(".rule-form")`) // the page has the new version
	p.click(".details button", "Delete group and 2 rules")
	admin.await(prod, `"groups":[]`)
	p.click(".undo button", "Undo")
	require.Contains(t, admin.await(prod, "vector(2)"), `namespace=\"shop\"`, "the scope of the restored group")

	admin.send(202, "DELETE", "/config/v1/rules/ns/g?team=shop&tenant=dev", "")
	p.open(s.base + "/alerts?show=rules")
	p.click(".deleted summary", "Deleted groups")
	p.awaitText(".deleted", "team shop, tenant dev")
	p.click(".deleted button", "Restore")
	admin.await(dev, "in_dev")

	write(t, config, common+"teams: [{name: shop, removed: true}]")
	s.signal(syscall.SIGHUP)
	admin.await(dev, "was removed")
	p.open(s.base + "/alerts?show=rules")
	p.awaitText(".stopped", "ns / g (team shop, tenant dev)", `team "shop" was removed`)
	p.awaitText(".row.group", "Not evaluated")
	shot("rule-suspended")
	p.click(".stopped button", "Delete group")
	admin.await(dev, `"groups":[]`)
	admin.await(prod, "vector(2)")
	require.Empty(t, p.read(`faults.join()`))
}
