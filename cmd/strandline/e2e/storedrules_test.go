package e2e

import (
	"crypto/sha256"
	"errors"
	"fmt"
	"io"
	"net/http"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"github.com/stretchr/testify/require"
)

// rulerClient sends requests with a token and, if it is set, a tenant header.
type rulerClient struct {
	t             *testing.T
	s             *strandline
	token, tenant string
}

// send requires a status and returns the body. It retries while a cluster is electing leaders.
func (c rulerClient) send(status int, method, path, body string) (text string) {
	c.t.Helper()
	var got int
	await(c.t, method+" "+path, func() error {
		got, text = c.sendOnce(method, path, body)
		if got == http.StatusServiceUnavailable && got != status {
			return errors.New(text)
		}
		return nil
	})
	require.Equal(c.t, status, got, "%s %s: %s", method, path, text)
	return text
}

func (c rulerClient) sendOnce(method, path, body string) (int, string) {
	c.t.Helper()
	req, err := http.NewRequest(method, c.s.base+path, strings.NewReader(body))
	require.NoError(c.t, err)
	req.Header.Set("Authorization", "Bearer "+c.token)
	if c.tenant != "" {
		req.Header.Set("X-Scope-OrgID", c.tenant)
	}
	res, err := http.DefaultClient.Do(req)
	require.NoError(c.t, err)
	defer res.Body.Close()
	text, err := io.ReadAll(res.Body)
	require.NoError(c.t, err)
	return res.StatusCode, string(text)
}

func (c rulerClient) await(path, want string) (text string) {
	c.t.Helper()
	await(c.t, want, func() error {
		if text = c.send(200, "GET", path, ""); !strings.Contains(text, want) {
			return errors.New(text)
		}
		return nil
	})
	return text
}

// TestStoredRules combines stored rules with tenants, scopes, a changed configuration, and a backup.
func TestStoredRules(t *testing.T) {
	t.Parallel()
	config, backups, restored := filepath.Join(t.TempDir(), "config.yml"), t.TempDir(), t.TempDir()
	setTeam := func(team string) {
		write(t, config, fmt.Sprintf(`{tenant-label: tenant, rule-interval: 1s, tokens: [{name: admin, sha256: "%x", role: admin},
  {name: shop, sha256: "%x", role: editor, team: %s, scope: ['{tenant="a"}']}]}`, sha256.Sum256([]byte("admin")), sha256.Sum256([]byte("shop")), team))
	}
	setTeam("shop")
	s := serve(t, t.TempDir(), "--config", config, "--backup-dir", backups, "--promql-features=promql-experimental-functions")
	admin, a, b, shop := rulerClient{t, s, "admin", ""}, rulerClient{t, s, "admin", "a"}, rulerClient{t, s, "admin", "b"}, rulerClient{t, s, "shop", ""}
	const root, load = "/prometheus/config/v1/rules", "{name: g, rules: [{record: load, expr: vector(%d)}]}"
	a.send(202, "POST", root+"/ns", fmt.Sprintf(load, 1))
	b.send(202, "POST", root+"/ns", fmt.Sprintf(load, 5))
	b.send(202, "POST", root+"/ns", fmt.Sprintf(load, 2))
	admin.send(404, "DELETE", root+"/ns", "")
	rulerClient{t, s, "admin", "a|b"}.send(403, "DELETE", root+"/ns", "")
	require.NotContains(t, a.await(root, "vector(1)"), "vector(2)")
	require.NotContains(t, a.send(200, "GET", "/api/v1/rule_group_versions?id=ns/g", ""), "replaced")
	require.NotContains(t, a.await("/api/v1/rules", "vector(1)"), "vector(2)")
	admin.await("/api/v1/query?query=sum(load)", `"3"`)

	shop.send(202, "POST", root+"/ns", `{name: g, rules: [{alert: Own, expr: sum(load), annotations: {sum: '{{ query "sum(load)" | first | value }}'}},
  {alert: Foreign, expr: vector(1), labels: {tenant: b}}]}`)
	require.Contains(t, shop.await("/api/v1/alerts", `{"alertname":"Own","tenant":"a"}`), `{"sum":"1"}`)
	shop.await("/api/v1/alerts", `{"alertname":"Foreign","exported_tenant":"b","tenant":"a"}`)
	require.Contains(t, b.send(200, "GET", "/api/v1/alerts", ""), `"alerts":[]`)

	admin.send(202, "POST", root+"/ns", `{name: g, rules: [{record: sorted, expr: 'sort_by_label(load, "a")'}]}`)
	admin.send(200, "POST", "/api/v1/admin/backup?name=b", "")
	setTeam("renamed")
	s.signal(syscall.SIGHUP)
	admin.await("/metrics", "\nstrandline_config_last_reload_successful 0\n")
	s.terminate(t)

	out, err := run(t, "restore", "--from", filepath.Join(backups, "b"), "--data", restored)
	require.NoError(t, err, out)
	setTeam("shop")
	*s = *serve(t, restored, "--config", config)
	b.await("/api/v1/rule_group_versions?id=ns/g", "replaced")
	shop.await("/api/v1/alerts", `{"alertname":"Own","tenant":"a"}`)
	admin.await("/api/v1/notifications", "are not evaluated, such as ns/g")
	admin.await("/api/v1/rules", "invalid with the current settings")
	admin.await(root, "# NOT EVALUATED")
}
