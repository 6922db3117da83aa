package e2e

import (
	"crypto/sha256"
	"fmt"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

// pagePrefix is the path below which browser tests reach a server.
const pagePrefix = "/metrics-db"

// servePage starts a server as the web UI is usually deployed: it requires credentials, and is behind a proxy
// that strips a prefix. A tab from newTab signs in to it as an admin.
func servePage(t *testing.T, dir string, args ...string) *strandline {
	t.Helper()
	return behindProxy(t, serve(t, dir, withAdmin(t, args...)...))
}

// adminConfig returns the settings of the token secret("admin").
func adminConfig() string {
	return fmt.Sprintf("tokens: [{name: admin, sha256: %x, role: admin}]\n", sha256.Sum256([]byte(secret("admin"))))
}

// withAdmin returns the flags of a server with adminConfig added. If they have a --config file, it uses a copy.
func withAdmin(t *testing.T, args ...string) []string {
	t.Helper()
	config := adminConfig()
	if i := slices.Index(args, "--config"); i >= 0 {
		text, err := os.ReadFile(args[i+1])
		require.NoError(t, err)
		config += string(text)
		args = slices.Concat(args[:i], args[i+2:])
	}
	file := filepath.Join(t.TempDir(), "config.yml")
	write(t, file, config)
	return append(slices.Clip(args), "--config", file)
}

// behindProxy returns a server as it is reached through prefixProxy.
func behindProxy(t *testing.T, s *strandline) *strandline {
	return &strandline{child: s.child, base: prefixProxy(t, s.addr())}
}

// prefixProxy returns the URL of a proxy that strips pagePrefix and, like nginx, decodes the rest of the path. It
// adds the admin's token to the requests of the test itself, but never to those of the browser.
func prefixProxy(t *testing.T, addr string) string {
	forward := &httputil.ReverseProxy{
		Rewrite: func(r *httputil.ProxyRequest) {
			r.Out.URL.Scheme = "http"
			r.Out.URL.Host = addr
			r.Out.URL.RawPath = ""
			if !strings.HasPrefix(r.In.UserAgent(), "Mozilla/") && r.In.Header.Get("Authorization") == "" {
				r.Out.Header.Set("Authorization", "Bearer "+secret("admin"))
			}
		},
		ErrorHandler: func(w http.ResponseWriter, _ *http.Request, _ error) { w.WriteHeader(http.StatusBadGateway) },
	}
	mux := http.NewServeMux()
	mux.Handle(pagePrefix+"/", http.StripPrefix(pagePrefix, forward))
	proxy := httptest.NewServer(mux)
	t.Cleanup(func() {
		proxy.CloseClientConnections()
		proxy.Close()
	})
	return proxy.URL + pagePrefix
}

// newTab opens an empty page that signs in as the admin before it first opens a server. It opens only servers
// behind prefixProxy, so that no test passes only because its server has no authentication or no prefix.
func newTab(t *testing.T) *tab {
	t.Helper()
	p := newSignedOutTab(t)
	p.sessions = map[string]bool{}
	return p
}

// ensureSession signs in to the server of a URL, without loading the web UI.
func (p *tab) ensureSession(url string) {
	p.t.Helper()
	origin, _, hasPrefix := strings.Cut(url, pagePrefix)
	if !strings.HasPrefix(url, "http") || p.sessions[origin] {
		return
	}
	require.True(p.t, hasPrefix, "%s is not behind prefixProxy; use servePage, or newSignedOutTab", url)
	health := origin + pagePrefix + "/-/healthy"
	p.call("Page.navigate", map[string]any{"url": health})
	p.await("a page of the server", `location.href === `+quote(health))
	p.await("a session", `{
		const request = new XMLHttpRequest()
		request.open('POST', '../api/v1/session?cookie_path=`+pagePrefix+`/', false)
		request.setRequestHeader('Authorization', `+quote("Bearer "+secret("admin"))+`)
		request.send()
		request.status === 200 || request.responseText
	}`)
	p.sessions[origin] = true
}
