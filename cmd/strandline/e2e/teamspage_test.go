package e2e

import (
	"crypto/sha256"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

// startTeams starts a cluster that scrapes and alerts on the namespaces shop and bank. It has a token for
// an editor of each, and one for an admin.
func startTeams(t *testing.T, alertmanager string) *trio {
	exporter := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		w.Header().Set("Content-Type", "text/plain; version=0.0.4")
		_, _ = io.WriteString(w, "queue 20\n")
	}))
	t.Cleanup(exporter.Close)
	config := fmt.Sprintf("tokens:\n- {name: root, sha256: %x, role: admin}\n", sha256.Sum256([]byte(secret("admin"))))
	scrape := "global: {scrape_interval: 1s}\nscrape_configs:\n"
	for _, team := range []string{"shop", "bank"} {
		config += fmt.Sprintf("- {name: %s-editor, sha256: %x, role: editor, team: %[1]s, scope: ['{namespace=%[1]q}']}\n", team, sha256.Sum256([]byte(secret(team))))
		scrape += fmt.Sprintf("- {job_name: %s, static_configs: [{targets: [%q], labels: {namespace: %[1]s}}]}\n", team, exporter.Listener.Addr())
	}
	const rules = `groups: [{name: g, interval: 1s, rules: [{alert: QueueFull, expr: queue > 10}, {alert: Vault, expr: 'queue{namespace="bank"}'}]}]`
	args := []string{"--shards=1", "--alertmanagers", alertmanager, "--webhook-allow=127.0.0.0/8"}
	for flag, text := range map[string]string{"config": config, "scrape-config": scrape, "rule-files": rules} {
		file := filepath.Join(t.TempDir(), flag+".yml")
		require.NoError(t, os.WriteFile(file, []byte(text), 0o600))
		args = append(args, "--"+flag, file)
	}
	return newTrioInProcess(t, func(string) []string { return args })
}

// awaitTeamResponse waits until a response for a token of startTeams contains want, and returns it.
func awaitTeamResponse(t *testing.T, s *strandline, token, path, want string) (body string) {
	t.Helper()
	await(t, want+" in "+path, func() error {
		req, err := http.NewRequestWithContext(t.Context(), http.MethodGet, s.base+"/api/v1/"+path, nil)
		require.NoError(t, err)
		req.Header.Set("Authorization", "Bearer "+secret(token))
		res, err := http.DefaultClient.Do(req)
		if err != nil {
			return err
		}
		defer res.Body.Close()
		b, err := io.ReadAll(res.Body)
		if body = string(b); err == nil && !strings.Contains(body, want) {
			err = fmt.Errorf("got %s", body)
		}
		return err
	})
	return body
}

// TestPageForTeam uses each view as an editor with a scope, and checks the results on every node.
//
//tier:browser
func TestPageForTeam(t *testing.T) {
	t.Parallel()
	_, alertmanager := startAlertmanager(t)
	c, hook := startTeams(t, alertmanager), newReceiver(t)
	for _, s := range c.nodes {
		for _, path := range []string{"alerts", "rules", "targets", "scrape_pools"} {
			awaitTeamResponse(t, s, "admin", path, "bank")
			require.NotContains(t, awaitTeamResponse(t, s, "shop", path, "shop"), "bank")
		}
	}

	p, base := newSignedOutTab(t), behindProxy(t, c.nodes[0]).base
	p.open(base + "/alerts")
	p.signIn("", secret("shop"))
	p.awaitText("footer", "Team: shop", `{namespace="shop"}`)
	check := func() {
		t.Helper()
		require.NotRegexp(t, "bank|Vault|Cluster", p.read(`document.body.innerText`))
		require.Empty(t, p.read(`performance.getEntriesByType('resource').filter(e => e.responseStatus === 403).map(e => e.name).join()`))
		require.Empty(t, p.read(`document.querySelector('main .error')?.innerText ?? ''`))
	}
	p.click(".row", "QueueFull")
	p.awaitText(".details", "this time range")
	p.click(".details button", "Silence")
	p.click(".matchers label", "namespace=shop")
	p.click(".details form label", "Comment")
	p.enter("deploy")
	p.awaitText(".details form", "outside your scope")
	p.click(".matchers label", "namespace=shop")
	p.click(".details form button", "Create silence")
	p.awaitText(".details", "by shop-editor: deploy")
	check()
	require.NotContains(t, awaitTeamResponse(t, c.nodes[1], "bank", "silences", "success"), "deploy")

	p.open(base + "/alerts?show=subscriptions")
	p.click("main button", "New subscription")
	p.await("the form", `document.activeElement.name === 'query'`)
	for _, value := range []string{"sum(queue)", "", "1", "", hook.URL + "/hook", "", "Total"} {
		p.fill(value)
		p.press("Tab", 9, "")
	}
	p.click("main button", "Subscribe")
	p.awaitText(".details", "Created by shop-editor for team shop")
	check()

	p.open(base + "/dashboards")
	p.click("main button", "New dashboard")
	p.click("main button.primary", "Save")
	for _, s := range c.nodes {
		awaitTeamResponse(t, s, "shop", "alerts/subscribe", `"value":"20"`) // 40 without the scope
		awaitTeamResponse(t, s, "shop", "dashboards", "New dashboard")
		require.NotContains(t, awaitTeamResponse(t, s, "bank", "alerts/subscribe", "success"), "Total")
		require.NotContains(t, awaitTeamResponse(t, s, "bank", "dashboards", "success"), "New dashboard")
	}

	for view, want := range map[string]string{
		"/graph?g0.expr=queue": "shop", "/browse?show=size": "queue", "/alerts?show=rules": "QueueFull", "/alerts?show=objectives": "No SLOs",
		"/targets": "1 of 1 target up", "/cluster": "Top queries", "/": "What else changed?",
	} {
		p.open(base + view)
		p.awaitText("main", want)
		check()
	}

	p.open(base + "/graph?g0.expr=queue")
	p.click(".tools button", "Share")
	p.await("the team in the link", `new URL(document.querySelector('.share-link input').value).searchParams.get('team') === 'shop'`)

	p.open(base + "/manual")
	p.awaitText("main", "Select a page")
	require.Empty(t, p.read(`faults.join()`))
}
