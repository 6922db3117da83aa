package e2e

import (
	"fmt"
	"io"
	"log"
	"net"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"os"
	"os/exec"
	"path/filepath"
	"sync/atomic"
	"testing"

	"github.com/stretchr/testify/require"
)

const singleSignOnConfig = `teams:
- {name: shop, scope: ['{namespace="shop"}']}
- {name: bank, scope: ['{namespace="bank"}']}
oidc-providers:
- issuer: http://localhost:%s
  client-id: strandline
  client-secret-file: %s
  oauth-scopes: [email, groups]
  mappings: [{group: shop, role: editor, team: shop}, {group: bank, role: editor, team: bank}]
`

// TestPageSingleSignOn signs in through a real provider on another site. The cluster starts before the provider, and is
// below a path of a load balancer that sends consecutive requests to different nodes.
//
//tier:browser
func TestPageSingleSignOn(t *testing.T) {
	t.Parallel()
	const install = "install Node, and run npm ci in server/web"
	node := need(t, install, func() (string, error) { return exec.LookPath("node") })
	module := need(t, install, func() (string, error) {
		path, _ := filepath.Abs("../../../server/web/node_modules/oidc-provider/lib/index.js")
		_, err := os.Stat(path)
		return path, err
	})
	p, dir, providerAddr := newSignedOutTab(t), t.TempDir(), freeAddr(t)
	_, port, err := net.SplitHostPort(providerAddr)
	require.NoError(t, err)
	write(t, filepath.Join(dir, "secret"), "s3cret")
	write(t, filepath.Join(dir, "config.yml"), fmt.Sprintf(singleSignOnConfig, port, filepath.Join(dir, "secret")))

	balancer := httptest.NewUnstartedServer(nil)
	t.Cleanup(balancer.Close)
	base := "https://" + balancer.Listener.Addr().String() + "/metrics-db/"
	c := newTrioInProcess(t, func(string) []string {
		return []string{"--config", filepath.Join(dir, "config.yml"), "--external-url", base}
	})
	var requests atomic.Int64
	balancer.Config.ErrorLog = log.New(io.Discard, "", 0) // The browser does not trust the certificate at first.
	balancer.Config.Handler = &httputil.ReverseProxy{ErrorLog: balancer.Config.ErrorLog, Rewrite: func(r *httputil.ProxyRequest) {
		r.SetURL(&url.URL{Scheme: "http", Host: c.addrs[requests.Add(1)%3]})
	}}
	balancer.StartTLS()
	awaitReady(t, start(t, node, "testdata/provider.mjs", module, port, base+"api/v1/login"), "http://"+providerAddr+"/jwks")
	for _, n := range c.nodes { // Each node must have received the session key.
		await(t, "single sign-on", func() error {
			req, _ := http.NewRequestWithContext(t.Context(), http.MethodGet, n.base+"/api/v1/login", nil)
			res, err := http.DefaultTransport.RoundTrip(req)
			if err == nil && res.Body.Close() == nil && res.StatusCode != http.StatusSeeOther {
				err = fmt.Errorf("status %s", res.Status)
			}
			return err
		})
	}

	signIn := func(p *tab, user string) {
		p.call("Security.setIgnoreCertificateErrors", map[string]any{"ignore": true})
		p.open(base + "graph?g0.expr=vector(7)")
		p.click(".signin button", "Sign in with single sign-on")
		p.await("the provider's form", `location.hostname === 'localhost' && document.activeElement.name === 'user'`)
		p.enter(user)
	}
	signIn(p, "shop")
	p.await("the view that was requested", shown+` && location.pathname === '/metrics-db/graph'`)
	require.Contains(t, p.read(person), "Signed in as shop@example.org (editor).")
	require.Equal(t, "403", p.status("GET", "status/config"), "the scope applies")
	require.Empty(t, p.read(`faults.join()`))
	require.Equal(t, "null", p.read(`String(document.querySelector('header .team'))`), "the team picker for a member of one team")
	p.signOut()
	p.await("the sign-in form", `document.querySelector('.signin') !== null && document.querySelector('.legend') === null`)

	member := newSignedOutTab(t)
	signIn(member, "bank-shop")
	checkTeamChoice(member, base)

	guest := newSignedOutTab(t)
	signIn(guest, "guests")
	guest.awaitText("body", "Sign-in failed: no mapping grants access")
}

// checkTeamChoice requires that live queries, saving and downloads follow the team that a member of shop and bank selects.
func checkTeamChoice(p *tab, base string) {
	p.resize(1280, 800)
	p.awaitText("footer", "Team: shop")
	p.await("the team picker", `document.querySelector('header .team').focus(); true`)
	p.awaitReload(func() { p.press("ArrowDown", 40, "") })
	p.awaitText("footer", "Team: bank", `{namespace="bank"}`)

	// The result of a rule gets the labels that the scope fixes, so each team can read only its own.
	p.await("a rule of the team", `{
		const request = new XMLHttpRequest()
		request.open('POST', 'api/v1/rule_groups?namespace=ns', false)
		request.setRequestHeader('X-Strandline-Team', 'bank')
		request.send('{name: g, interval: 1s, rules: [{record: clock, expr: vector(time() % 1000)}]}')
		request.status === 202 || request.responseText
	}`)
	p.open(base + "graph?g0.expr=clock&g0.range_input=1m")
	p.await("the team's series", state+` === 'live' && document.querySelector('.legend').innerText.includes('bank')`)
	const values = `document.querySelector('.legend tbody').innerText`
	p.await("a live update", values+` !== `+quote(p.read(values)))
	if *screenshots != "" {
		p.screenshot(filepath.Join(*screenshots, "team-picker.png"))
		p.resize(390, 700)
		p.screenshot(filepath.Join(*screenshots, "team-picker-phone.png"))
		p.resize(1280, 800)
	}

	p.click("header nav a", "Dashboards")
	p.click("main button", "New dashboard")
	p.click("main button.primary", "Save")
	p.await("the saved dashboard", `!document.querySelector('.editbar') && location.search.includes('id=new-dashboard')`)
	dir, id := p.t.TempDir(), p.read(`new URLSearchParams(location.search).get('id')`)
	p.call("Page.setDownloadBehavior", map[string]any{"behavior": "allow", "downloadPath": dir})
	p.click("button", "Share")
	p.click("button", "Export YAML")
	await(p.t, "the exported dashboard", func() error {
		_, err := os.Stat(filepath.Join(dir, id+".yaml"))
		return err
	})
	require.Equal(p.t, "404", p.status("GET", "dashboards/"+id), "the status of the dashboard for the first team")
	require.Empty(p.t, p.read(`faults.join()`))
}
