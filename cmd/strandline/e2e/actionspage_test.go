package e2e

import (
	"crypto/sha256"
	"fmt"
	"net/http"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"github.com/stretchr/testify/require"
	"golang.org/x/crypto/bcrypt"
)

// interceptChanges lets a test control the requests that change something. They are counted in changes, wait while
// holdChanges is true, and fail with a network error after they have succeeded if loseResponse is true.
const interceptChanges = `{
	const send = fetch
	Object.assign(window, { changes: 0, holdChanges: false, loseResponse: false })
	window.fetch = async (url, init) => {
		if ((init?.method ?? 'GET') === 'GET' || !/v1\/(silences|slo\/|rule_groups|alerts\/subscribe|backfills)/.test(url)) return send(url, init)
		changes++
		while (holdChanges) await new Promise(resolve => setTimeout(resolve, 10))
		const response = await send(url, init)
		if (!loseResponse) return response
		loseResponse = false
		throw new TypeError('lost')
	}
}`

const buttonIsBusy = `document.querySelector('button[aria-busy=true]') !== null`

// clickAndConfirm clicks a button that asks first, and confirms.
func (p *tab) clickAndConfirm(selector, text string) {
	p.t.Helper()
	p.click(selector, text)
	p.click("dialog.confirm .danger", text)
}

// actionsPage is a tab on a server with the teams shop and bank, each with a user of that name.
type actionsPage struct {
	*tab
	server    *strandline
	config    string
	entries   map[string]string // of the users in the configuration
	colleague rulerClient       // in the team shop
}

// configure writes a configuration with these users.
func (a *actionsPage) configure(users ...string) {
	const member = "role: editor, team: %[1]s, scope: ['{namespace=%[1]q}']"
	text := fmt.Sprintf("tokens: [{name: colleague, sha256: %x, %s}]\nusers:\n", sha256.Sum256([]byte(secret("shop"))), fmt.Sprintf(member, "shop"))
	for _, name := range users {
		if a.entries[name] == "" {
			hash, err := bcrypt.GenerateFromPassword([]byte("pw"), bcrypt.MinCost)
			require.NoError(a.t, err)
			a.entries[name] = fmt.Sprintf("- {name: %s, password-hash: %q, %s}\n", name, hash, fmt.Sprintf(member, name))
		}
		text += a.entries[name]
	}
	write(a.t, a.config, text)
}

func (a *actionsPage) visit(path string) {
	a.awaitReload(func() { a.open(a.server.base + path) })
}

func (a *actionsPage) shot(name string) {
	if *screenshots != "" {
		a.screenshot(filepath.Join(*screenshots, "actions-"+name+".png"))
	}
}

// once double-clicks a button and presses Enter while its request is delayed, and requires that only one request is sent. during
// runs before that request continues.
func (a *actionsPage) once(selector, text string, during func()) {
	a.t.Helper()
	a.read(`changes = 0; holdChanges = true`)
	a.doubleClick(selector, text, buttonIsBusy+` && changes === 1`)
	a.read(`document.querySelector('button[aria-busy=true]').click()`)
	if during != nil {
		during()
	}
	require.Equal(a.t, "1", a.read(`holdChanges = false; changes`), "requests of %s", text)
	a.await("the end of "+text, `!(`+buttonIsBusy+`)`)
}

// onceConfirmed is once for a button that asks first.
func (a *actionsPage) onceConfirmed(selector, text string) {
	a.t.Helper()
	a.read(`changes = 0`)
	a.doubleClick(selector, text, `document.querySelector('dialog.confirm') !== null`)
	require.Equal(a.t, "0", a.read(`changes`), "requests before the confirmation")
	a.shot("confirm")
	a.once("dialog.confirm .danger", text, nil)
}

// requireCount requires how often a text occurs in a response for the team shop.
func (a *actionsPage) requireCount(path, text string, want int) {
	a.t.Helper()
	body := a.colleague.send(http.StatusOK, "GET", "/api/v1/"+path, "")
	require.Equal(a.t, want, strings.Count(body, text), "%s in %s", text, body)
}

// TestPageActions delays, repeats and interrupts the actions of the Alerts page, and then changes the user of the tab.
//
//tier:browser
func TestPageActions(t *testing.T) {
	t.Parallel()
	_, alertmanager := startAlertmanager(t)
	a := &actionsPage{tab: newSignedOutTab(t), config: filepath.Join(t.TempDir(), "config.yml"), entries: map[string]string{}}
	a.configure("shop", "bank")
	a.server = behindProxy(t, serve(t, t.TempDir(), "--config", a.config, "--alertmanagers", alertmanager, "--webhook-allow=127.0.0.0/8"))
	a.colleague = rulerClient{t: t, s: a.server, token: secret("shop")}
	a.colleague.send(http.StatusAccepted, "POST", "/config/v1/rules/ns", `{name: g, interval: 1s, rules: [
		{alert: Firing, expr: vector(1), labels: {namespace: shop}}, {alert: First, expr: a > 1}, {alert: Second, expr: b > 1}]}`)

	a.call("Page.addScriptToEvaluateOnNewDocument", map[string]any{"source": interceptChanges})
	a.resize(1280, 1000)
	a.open(a.server.base + "/alerts")
	a.signIn("shop", "pw")
	a.awaitText("footer", "Team: shop")

	a.checkSilences()
	a.checkSubscriptions(newReceiver(t).URL)
	a.checkRuleList()
	a.checkNewAlert()
	a.checkSLO()
	a.checkUsers()
	require.Empty(t, a.read(`faults.join()`))
}

func (a *actionsPage) checkSilences() {
	a.click(".row", "Firing")
	a.click(".details button", "Silence")
	a.replaceField("[name=comment]", "", "first")
	a.once(".details button", "Create silence", nil)
	a.requireCount("silences", `"first"`, 1)

	// The silence appears although its request has failed.
	a.click(".tabs a", "Silences")
	a.replaceField("[name=labels]", "", "namespace=shop")
	a.replaceField("[name=comment]", "", "late")
	a.read(`loseResponse = true`)
	a.enter("")
	a.await("a success", `document.querySelectorAll('.silence').length === 2 && !document.querySelector('main form .error') && document.querySelector('[name=comment]').value === ''`)

	// The user retries before it appears.
	a.replaceField("[name=labels]", "", "namespace=shop")
	a.replaceField("[name=comment]", "", "retried")
	a.read(`loseResponse = true; window.realFetch = fetch; fetch = (url, init) => /silences/.test(url) && init.method === 'GET' ? Promise.reject(new TypeError()) : realFetch(url, init); 0`)
	a.enter("")
	a.awaitText("main form .error", "unreachable")
	a.await("a later second", `(window.failedAt ??= Date.now()) < Date.now() - 1000`)
	a.once("main form button", "Create silence", func() { a.fill("ignored") })
	a.read(`fetch = realFetch; 0`)
	a.requireCount("silences", `"retried"`, 1)

	a.onceConfirmed(".silence button", "Expire silence")
	a.requireCount("silences", `"comment"`, 2)
}

func (a *actionsPage) checkSubscriptions(hook string) {
	a.visit("/alerts?show=subscriptions")
	fill := func() {
		a.click("main button", "New subscription")
		for name, text := range map[string]string{"query": "queue", "threshold": "1", "url": hook} {
			a.click(".subscribe [name="+name+"]", "")
			a.paste(text)
		}
	}
	fill()
	a.once("main button", "Subscribe", nil)
	a.requireCount("alerts/subscribe", `"threshold"`, 1)

	fill()
	a.read(`loseResponse = true`)
	a.click("main button", "Subscribe")
	a.awaitText(".subscribe .error", "unreachable")
	a.click("main button", "Subscribe")
	a.await("the form to close", `!document.querySelector('form.subscribe')`)
	a.requireCount("alerts/subscribe", `"threshold"`, 2)

	a.onceConfirmed(".details button", "Delete subscription")
	a.requireCount("alerts/subscribe", `"threshold"`, 1)
}

func (a *actionsPage) checkRuleList() {
	a.visit("/alerts?show=rules")
	a.click(".row.rule", "First")
	a.awaitText(".details", "Delete rule")

	// The next rule takes the place of the deleted one, and stays closed.
	const isDeleted = `document.querySelector('.undo button:enabled') && !document.querySelector('.details') && !(` + buttonIsBusy + `)`
	a.doubleClick(".details button", "Delete rule", isDeleted)
	a.press("Enter", 13, "\r")
	require.Equal(a.t, "1", a.read(`changes`))
	a.shot("undo")
	a.once(".undo button", "Undo", nil)
	a.requireCount("rule_groups", `"alert"`, 3)

	a.once(".details button", "Pause", nil)
	a.once(".stopped button", "Resume", nil)

	a.awaitText(".details", "Delete group")
	a.colleague.send(http.StatusAccepted, "POST", "/config/v1/rules/ns", `{name: g, rules: [{alert: Firing, expr: x}, {alert: First, expr: a > 2}]}`)
	a.click(".details button", "Delete group")
	a.awaitText("main .error", "Someone else has changed or deleted the group g")
	a.once(".details button", "Delete group and 2 rules", nil)
	a.click(".deleted summary", "Deleted groups")
	a.once(".deleted button", "Restore", nil)
	a.requireCount("rule_groups", `a \u003e 2`, 1)
}

func (a *actionsPage) checkNewAlert() {
	create := func(query string) {
		a.visit("/graph?g0.expr=" + query)
		a.click(".tools button", "Create alert")
		a.await("the query "+query, `document.querySelector('.rule-form .cm-content').innerText === `+quote(query))
	}
	create("queue")
	require.Zero(a.t, a.unloadWarnings, "warnings without unsaved work")
	a.replaceField("[name=threshold]", "", "5")
	a.replaceField("[name=name]", "", "Typo")
	a.replaceField("[name=webhook]", "", "http://127.0.0.1:1/x")

	create("other")
	require.Equal(a.t, 1, a.unloadWarnings)
	a.click(".other-draft button", "Open draft")
	a.awaitText(".rule-form", "Enter the webhook URL again")
	a.click(".rule-form button", "Save alert")
	a.awaitText(".rule-form .error", "Enter the webhook URL again")
	a.shot("restored")
	a.click(".rule-form button", "Continue without")

	a.once(".rule-form button", "Save alert", func() { a.replaceField("[name=name]", "", "Renamed") })
	a.awaitText(".rule-form", "Saved Typo", "later changes are not saved")
	a.once(".rule-form button", "Save alert", nil)
	a.awaitText(".rule-form", "Saved Renamed")
	a.requireCount("rule_groups", `"alert":"Typo"`, 0)
	a.requireCount("rule_groups", `"alert":"Renamed","expr":"queue \u003e 5"`, 1)

	// The editor of a stored rule stays open for the edits during its save.
	a.click(".rule-form a", "View rule")
	a.click(".row.rule", "Renamed")
	a.click(".details button", "Edit")
	a.replaceField("[name=threshold]", "", "6")
	a.once(".rule-form button", "Save rule", func() { a.replaceField("[name=threshold]", "", "7") })
	a.awaitText(".rule-form", "later changes are not saved")

	// The draft remains reachable after a colleague has deleted the rule.
	a.colleague.send(http.StatusAccepted, "DELETE", "/config/v1/rules/alerts/Typo", "")
	a.reload()
	a.click(".other-draft button", "Open draft")
	a.click(".rule-form button", "Save rule")
	a.awaitText(".conflict", "deleted or renamed")
	a.colleague.send(http.StatusAccepted, "POST", "/config/v1/rules/alerts", "{name: Typo, rules: [{alert: Renamed, expr: queue > 8}]}")
	a.click(".conflict button", "Add my draft")
	a.awaitText(".conflict", "changed this rule", "queue > 8")
	a.once(".conflict button", "Replace it with my draft", nil)
	a.requireCount("rule_groups", `"alert":"Renamed","expr":"queue \u003e 7"`, 1)
}

func (a *actionsPage) checkSLO() {
	const theirs = `{"target": %d, "good": "good", "total": "all"}`
	a.visit("/alerts?show=objectives&new=slo")
	a.replaceField("[name=name]", "", "checkout")
	for _, field := range []string{"good", "total"} {
		a.click("[data-field="+field+"] .cm-content", "")
		a.paste(field + "_events")
	}
	a.click(".slo-form label", "Backfill")
	a.replaceField("[name=labels]", "", "team=shop env=prod")
	a.once(".slo-form button", "Save SLO", func() { a.replaceField("[name=target]", "", "95") })
	a.requireCount("slo/checkout", `"labels":{"env":"prod","team":"shop"}`, 1)
	a.awaitText(".slo-form", "Edit checkout", "later changes are not saved")

	a.colleague.send(http.StatusOK, "PUT", "/api/v1/slo/checkout", fmt.Sprintf(theirs, 90))
	a.click(".slo-form button", "Save SLO")
	a.awaitText(".conflict", "changed this SLO", "target: 90")
	a.colleague.send(http.StatusOK, "DELETE", "/api/v1/slo/checkout", "")
	a.click(".conflict button", "Replace it with my draft")
	a.awaitText(".conflict", "deleted this SLO")
	a.once(".conflict button", "Create it again", nil)
	a.requireCount("slo/checkout", `"target":95`, 1)

	a.await("the form to close", `!document.querySelector('.slo-form')`)
	a.click("tbody th a", "checkout")
	a.once(".slo-page button", "Recompute history", nil)
	a.click(".detail-head button", "Edit SLO")
	a.awaitText(".slo-form", "Delete SLO")
	a.colleague.send(http.StatusOK, "PUT", "/api/v1/slo/checkout", fmt.Sprintf(theirs, 91))
	a.onceConfirmed(".slo-form button", "Delete SLO")
	a.awaitText(".conflict", "target: 91", "It was not deleted")
	a.onceConfirmed(".conflict button", "Delete it anyway")
	a.colleague.send(http.StatusNotFound, "GET", "/api/v1/slo/checkout", "")
}

func (a *actionsPage) checkUsers() {
	const (
		stored     = `JSON.stringify([sessionStorage, localStorage])`
		restored   = `document.querySelector('[name=name]')?.value === 'Private' && document.querySelector('[name=webhook]').value.endsWith('T0KEN')`
		onlySignIn = `document.querySelector('main').children.length === 1 && !/Private|shop/.test(document.body.innerHTML) && ` + asked
	)
	reconfigure := func(users ...string) {
		a.configure(users...)
		a.server.signal(syscall.SIGHUP)
	}
	a.visit("/graph?g0.expr=vector(7)")
	a.editAll(".cm-content")
	a.enter("vector(77)")
	a.visit("/dashboards")
	a.click("main button", "New dashboard")
	a.replaceField(".editbar label", "Dashboard title", "Private board")
	a.press("Tab", 9, "")
	a.visit("/alerts?new=alert")
	a.replaceField("[name=name]", "", "Private")
	a.replaceField("[name=webhook]", "", "http://127.0.0.1/T0KEN")

	// The user is removed and restored. The old cookie stays invalid, but the same user gets the unsaved work back.
	cookie := a.cookie()
	reconfigure("bank")
	a.await("only the sign-in form", onlySignIn)
	reconfigure("bank", "shop")
	await(a.t, "the restored user", func() error {
		_, err := get(a.t.Context(), strings.Replace(a.server.base, "//", "//shop:pw@", 1)+"/api/v1/status/buildinfo")
		return err
	})
	require.Equal(a.t, http.StatusUnauthorized, replay(a.t, a.server.base, cookie))
	a.signIn("shop", "pw")
	a.await("the draft", restored)
	for _, text := range []string{"Private board", "vector(77)"} {
		require.Contains(a.t, a.read(stored), text)
	}

	// Another user signs in after the session has expired, while a second tab has a copy of the drafts.
	a.call("Runtime.evaluate", map[string]any{"expression": `void open(location.href, 'second')`, "userGesture": true})
	const second = `open('', 'second')`
	a.await("the draft in the second tab", second+`.document.querySelector('[name=name]')?.value === 'Private'`)
	a.call("Network.clearBrowserCookies", map[string]any{})
	a.click(".tabs a", "Rules")
	a.await("only the sign-in form", onlySignIn)
	a.awaitReload(func() { a.signIn("bank", "pw") })
	a.awaitText("footer", "Team: bank")
	a.await("the new user in the second tab", second+`.document.querySelector('footer')?.innerText.includes('Team: bank') && `+second+`.location.search === ''`)
	require.NotRegexp(a.t, `Private|vector|shop`, a.read(stored+` + JSON.stringify(`+second+`.sessionStorage)`))

	// Signing out asks about unsaved work, and empties both tabs.
	a.read(second + `.location.href = ` + quote(a.server.base+"/graph?g0.expr=vector(7)&g0.end_input=2020-02-02T10:00:00"))
	a.await("the graph in the second tab", second+`.document.querySelector('.legend tbody')?.innerText.includes('7')`)
	a.click(".tabs a", "Rules")
	a.click("main a", "New alert")
	a.replaceField("[name=name]", "", "Private")
	a.awaitReload(func() { a.clickAndConfirm(".person button", "Sign out") })
	a.await("the sign-in form in the second tab", second+`.document.querySelector('.signin') !== null && !`+second+`.document.querySelector('.legend')`)
	require.Equal(a.t, "[{},{}]{}", a.read(stored+` + JSON.stringify(`+second+`.sessionStorage)`))
}
