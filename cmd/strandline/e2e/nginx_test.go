package e2e

import (
	"crypto/sha256"
	"fmt"
	"net/http"
	"net/url"
	"os/exec"
	"path/filepath"
	"testing"
	"time"

	"github.com/prometheus/prometheus/prompb"
	"github.com/stretchr/testify/require"
)

// nginxConfig strips the prefix, and so decodes and normalizes paths. The arguments are a directory and two addresses.
const nginxConfig = `daemon off;
master_process off;
pid %[1]s/pid;
events {}
http {
  access_log off;
  client_body_temp_path %[1]s/body;
  proxy_temp_path %[1]s/proxy;
  fastcgi_temp_path %[1]s/fastcgi;
  uwsgi_temp_path %[1]s/uwsgi;
  scgi_temp_path %[1]s/scgi;
  server {
    listen %[2]s;
    location ` + pagePrefix + `/ {
      proxy_pass http://%[3]s/;
      proxy_http_version 1.1;
      proxy_set_header Host $http_host;
      proxy_set_header Upgrade $http_upgrade;
      proxy_set_header Connection upgrade;
    }
  }
}
`

// behindNginx returns a server as it is reached through nginx.
func behindNginx(t *testing.T, s *strandline) *strandline {
	t.Helper()
	nginx := need(t, "apt-get install nginx-light", func() (string, error) { return exec.LookPath("/usr/sbin/nginx") })
	dir, addr := t.TempDir(), freeAddr(t)
	config := filepath.Join(dir, "nginx.conf")
	write(t, config, fmt.Sprintf(nginxConfig, dir, addr, s.addr()))
	base := "http://" + addr + pagePrefix
	awaitReady(t, start(t, nginx, "-e", "stderr", "-p", dir, "-c", config), base+"/-/ready")
	return &strandline{child: s.child, base: base}
}

const editorConfig = `teams:
- {name: shop, scope: ['{namespace=~"shop-.*"}']}
tokens:
- {name: admin, sha256: %x, role: admin}
- {name: ann, sha256: %x, role: editor, team: shop}
`

// awkwardName has the characters that are special in a URL, and some that are special in YAML and PromQL.
const awkwardName = `I/O errors? 5%2F #1 +"é"\`

// TestPageAsEditorBehindNginx performs the main tasks as an editor with a scope, behind a real nginx.
//
//tier:browser
func TestPageAsEditorBehindNginx(t *testing.T) {
	t.Parallel()
	_, alertmanager := startAlertmanager(t)
	config := filepath.Join(t.TempDir(), "config.yml")
	write(t, config, fmt.Sprintf(editorConfig, sha256.Sum256([]byte(secret("admin"))), sha256.Sum256([]byte(secret("shop")))))
	direct := serve(t, t.TempDir(), "--config", config, "--alertmanagers", alertmanager, "--rule-interval=1s", "--alert-resend-delay=1s")
	s, admin := behindNginx(t, direct), behindProxy(t, direct)
	send := func(minutes int, value float64, namespace string) {
		series := gaugeSeries(time.Now(), minutes, func(int) float64 { return value }, "queue", "app.io/name", namespace+"-app", "namespace", namespace)
		status, text := sendV1(t, admin.base, &prompb.WriteRequest{Timeseries: []prompb.TimeSeries{series}})
		require.Equal(t, http.StatusNoContent, status, text)
	}

	p := newSignedOutTab(t)
	p.resize(1280, 800)
	p.open(s.base + "/")
	p.signIn("", secret("shop"))
	editor := rulerClient{t: t, s: s, token: secret("shop")}
	step := func(name string, check func()) {
		t.Run(name, func(t *testing.T) {
			p.t = t
			editor.t = t
			send(0, 20, "shop-prod")
			check()
			// A preview of a query that is still being typed gets 400.
			const failed = `performance.getEntriesByType('resource').filter(r => r.responseStatus > 400).map(r => r.name).join()`
			require.Empty(t, p.read(`faults.join() + `+failed), "script errors and failed requests")
		})
		p.t = t
	}
	send(30, 20, "shop-prod")
	send(30, 500, "bank")
	step("explore and live", func() {
		p.click(".query-box", "")
		p.await("the query editor", `document.activeElement.matches('.cm-content')`)
		p.enter("sum(queue)")
		p.await("the team's sum", state+` === 'live' && document.querySelector('.legend tbody td').innerText === '20'`)
		send(0, 3, "shop-dev")
		p.awaitText(".legend tbody", "23")
	})
	step("rule", func() { checkEditorRule(p, editor) })
	step("silence", func() { checkEditorSilence(p, editor) })
	step("rule deletion", func() { checkEditorRuleDeletion(p, editor) })
	step("SLO", func() { checkEditorSLO(p, editor) })
	step("dashboard", func() { checkEditorDashboard(p, editor) })
	step("ruler API", func() { checkRulerNames(editor) })
	p.signOut()
	p.await("the sign-in form", asked)
	require.JSONEq(t, `{"cookies":[]}`, string(p.cookies()), "the cookies after signing out")
}

// replaceField replaces the text of the field with a label.
func (p *tab) replaceField(selector, label, text string) {
	p.t.Helper()
	p.click(selector, label)
	p.ctrlKey("a")
	p.fill(text)
}

func checkEditorRule(p *tab, editor rulerClient) {
	p.open(editor.s.base + "/graph?g0.expr=sum(queue)")
	p.click(".tools button", "Create alert")
	p.await("the threshold field", `document.activeElement.name === 'threshold'`)
	p.fill("100")
	p.replaceField("[name=pending]", "", "0s")
	p.click(".rule-form label", "Alert name")
	p.enter(awkwardName)
	p.click(".rule-form a", "View rule")
	p.click(".row.rule", awkwardName)

	p.click(".details button", "Pause")
	editor.await("/api/v1/rule_groups", `"paused":true`)
	p.click(".stopped button", "Resume")
	p.click(".details button", "Edit")
	p.await("the query editor", ruleEditorFocused)
	p.ctrlKey("a")
	p.fill("sum(queue) > 10")
	p.click(".rule-form button", "Save rule")
	editor.await("/api/v1/alerts", `"state":"firing"`)
}

func checkEditorSilence(p *tab, editor rulerClient) {
	p.open(editor.s.base + "/alerts")
	p.click(".row", awkwardName)
	p.awaitText(".details", "this time range")
	p.click(".details button", "Silence")
	p.click(".details form label", "Comment")
	p.enter("deploy")
	p.awaitText(".details", "by ann: deploy")
	p.awaitText(".choice", "silenced 1")
	p.clickAndConfirm(".details button", "Expire silence")
	p.awaitText(".choice", "silenced 0")

	p.click(".tabs a", "Silences")
	p.replaceField("[name=labels]", "", "namespace=shop-prod")
	p.click("[name=comment]", "")
	p.enter("maintenance")
	p.awaitText(".silence", `namespace="shop-prod"`, "maintenance")
	p.clickAndConfirm(".silence button", "Expire silence")
	p.awaitText("main", "No active or planned silences")
}

func checkEditorRuleDeletion(p *tab, editor rulerClient) {
	p.open(editor.s.base + "/alerts?show=rules")
	p.click(".row.rule", awkwardName)
	p.click(".details button", "Delete rule")
	editor.await("/api/v1/rule_groups", `"groups":[]`)
	p.click(".deleted summary", "Deleted groups (1)")
	p.awaitText(".deleted", awkwardName)
	p.click(".deleted button", "Restore")
	editor.await("/api/v1/rule_groups", "sum(queue)")
	p.click(".details button", "Delete rule")
	editor.await("/api/v1/rule_groups", `"groups":[]`)
}

func checkEditorSLO(p *tab, editor rulerClient) {
	p.open(editor.s.base + "/alerts?show=objectives")
	p.click("main a", "New SLO")
	p.await("the form", `document.activeElement.name === 'name'`)
	for _, text := range []string{"/" + awkwardName, "queue", "queue"} {
		p.fill(text)
		p.press("Escape", 27, "") // or Tab could accept a completion
		p.press("Tab", 9, "")
	}
	p.replaceField("[name=window]", "", "7d")
	p.enter("")
	p.awaitText(".slo-form .error", "does not start or end with a slash")
	p.replaceField("[name=name]", "", awkwardName)
	p.enter("")
	p.awaitText("tbody tr", awkwardName, "written")

	p.editSLO()
	p.replaceField("[name=target]", "", "95")
	p.enter("")
	p.awaitText("tbody tr", "target 95")
	editor.await("/api/v1/slo/"+url.PathEscape(awkwardName), `"target":95`)
	p.editSLO()
	p.clickAndConfirm("form button", "Delete SLO")
	p.awaitText("main", "No SLOs yet")
}

// delayDashboardRequests makes a save wait for resumeSave, and never completes the reload that follows it.
const delayDashboardRequests = `(() => {
	const send = fetch
	const resumed = new Promise(resolve => window.resumeSave = resolve)
	window.fetch = (url, init) => {
		if (!String(url).includes('/dashboards/') || init?.method === 'DELETE') return send(url, init)
		return init?.method === 'PUT' ? resumed.then(() => send(url, init)) : new Promise(() => {})
	}
	return ''
})()`

func checkEditorDashboard(p *tab, editor rulerClient) {
	p.open(editor.s.base + "/dashboards")
	p.click("main button", "New dashboard")
	p.replaceField(".editbar label .what", "Dashboard title", awkwardName)
	p.enter("")
	p.click("button", "Add panel")
	p.editAll(`[aria-label="Panel"] .cm-content`)
	p.enter("max(queue)")
	p.awaitText(".panel", "20")
	p.click("main button.primary", "Save")
	p.await("the saved dashboard", `!document.querySelector('.editbar') && `+state+` === 'live'`)
	path := "/api/v1/dashboards/" + p.read(`new URLSearchParams(location.search).get('id')`)
	editor.await(path, "max(queue)")

	p.click("button", "Edit")
	p.replaceField(".editbar label .what", "Dashboard title", "Renamed")
	p.enter("")
	p.read(delayDashboardRequests)
	p.click("main button.primary", "Save")
	p.await("no deletion during the save", `document.querySelector('.editbar .danger').disabled`)
	p.read(`(resumeSave(), '')`)
	editor.await(path, "Renamed")
	p.await("the saved dashboard", `!document.querySelector('.editbar')`)
	p.click("button", "Edit")
	p.click("button", "Delete dashboard")
	p.click("dialog.confirm button", "Delete dashboard")
	p.await("the list", `document.querySelector('.dashboards') !== null`)
	editor.send(404, "GET", path, "")

	editor.send(200, "PUT", "/api/v1/dashboards/apps", "{title: Apps, variables: [{name: app, label: app.io/name, match: queue}], rows: []}")
	p.open(editor.s.base + "/dashboards?id=apps")
	p.awaitText("main", "shop-")
}

// checkRulerNames uses the ruler API as mimirtool does.
func checkRulerNames(editor rulerClient) {
	namespace := "/prometheus/config/v1/rules/" + url.PathEscape("team/shop?%")
	group := namespace + "/" + url.PathEscape("I/O errors? 5% #1")
	for _, name := range []string{"I/O errors? 5% #1", "other"} {
		editor.send(202, "POST", namespace, "{name: '"+name+"', rules: [{record: total, expr: sum(queue)}]}")
	}
	require.Contains(editor.t, editor.send(200, "GET", group, ""), "I/O errors? 5% #1")
	editor.send(202, "DELETE", group, "")
	editor.send(404, "GET", group, "")
	require.Contains(editor.t, editor.send(200, "GET", namespace, ""), `"team/shop?%":`)
	editor.send(202, "DELETE", namespace, "")
	editor.send(404, "GET", namespace, "")
}
