package main

import (
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

func TestHeaderFlag(t *testing.T) {
	var h headerFlag
	for _, invalid := range []string{"X-Scope-OrgID=a", ": a", "X Y: a", "X: a\nY: b"} {
		require.Error(t, h.Set(invalid), invalid)
	}
	for _, valid := range []string{"x-a:1", "X-A: b: c, d ", "Host: mimir.example"} {
		require.NoError(t, h.Set(valid))
	}
	require.Equal(t, headerFlag{"X-A": {"1", "b: c, d"}, "Host": {"mimir.example"}}, h)
}

// tenantProxy forwards requests to target, and fails the test if one has another X-Scope-OrgID.
func tenantProxy(t *testing.T, target, tenant string) string {
	u, err := url.Parse(target)
	require.NoError(t, err)
	proxy := httputil.NewSingleHostReverseProxy(u)
	s := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if got := r.Header.Get("X-Scope-OrgID"); got != tenant {
			t.Errorf("%s: got the tenant %q, want %q", r.URL.Path, got, tenant)
		}
		proxy.ServeHTTP(w, r)
	}))
	t.Cleanup(s.Close)
	return s.URL
}

func TestHeadersAreSentOnlyToTheOldServer(t *testing.T) {
	t.Setenv("XDG_CACHE_HOME", t.TempDir())
	old := tenantProxy(t, start(t, t.TempDir(), "--self-scrape-interval", "0").url, "team-a")
	destination := tenantProxy(t, start(t, t.TempDir(), "--self-scrape-interval", "0").url, "")
	req, err := http.NewRequest("POST", old+"/api/v1/import", strings.NewReader(fmt.Sprintf("m 1 %d\n", time.Now().Add(-time.Hour).UnixMilli())))
	require.NoError(t, err)
	req.Header.Set("X-Scope-OrgID", "team-a")
	res, err := http.DefaultClient.Do(req)
	require.NoError(t, err)
	require.NoError(t, res.Body.Close())

	const header = "X-Scope-OrgID: team-a"
	require.Equal(t, "1 sample stored\n", tool(t, "import", "--server", destination, "--from", old, "--from-header", header))
	rules := filepath.Join(t.TempDir(), "rules.yml")
	require.NoError(t, os.WriteFile(rules, []byte("groups: [{name: g, rules: [{record: r, expr: m}]}]"), 0o600))
	require.Contains(t, tool(t, "compare", "--server", destination, "--with", old, "--with-header", header, rules), "1 match")
}

func TestCopiesKeepOwnersOfMetadata(t *testing.T) {
	t.Setenv("XDG_CACHE_HOME", t.TempDir())
	newServer := func() string {
		return start(t, t.TempDir(), "--self-scrape-interval", "0", "--tenant-label", "tenant").url
	}
	send := func(tenant, method, target, body string) string {
		req, err := http.NewRequest(method, target, strings.NewReader(body))
		require.NoError(t, err)
		req.Header.Set("X-Scope-OrgID", tenant)
		res, err := http.DefaultClient.Do(req)
		require.NoError(t, err)
		defer res.Body.Close()

		text, err := io.ReadAll(res.Body)
		require.NoError(t, err)
		return string(text)
	}

	source, imported, copied := newServer(), newServer(), newServer()
	sample := fmt.Sprintf("m 1 %d\n", time.Now().Add(-time.Hour).UnixMilli())
	require.Empty(t, send("a", "POST", source+"/api/v1/import/prometheus", "# HELP m Secret.\n"+sample))
	require.Empty(t, send("b", "POST", source+"/api/v1/import/prometheus", sample))

	tool(t, "import", "--server", imported, "--from", source)
	tool(t, "copy", "--server", source, "--to", copied+"/api/v1/write")
	for _, server := range []string{imported, copied} {
		require.Contains(t, send("a", "GET", server+"/api/v1/metadata", ""), "Secret.")
		require.NotContains(t, send("b", "GET", server+"/api/v1/metadata", ""), "Secret.")
	}
}
