package e2e

import (
	"encoding/json"
	"io"
	"log"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"path/filepath"
	"strings"
	"testing"
)

// TestPageBelowAPath: behind proxies that speak HTTPS for the server the page, its requests and its
// cookie stay below the path at which people see it. One proxy takes the path off and passes on the
// header Host; the other does neither, and external-url tells what it hides.
//
//tier:browser
func TestPageBelowAPath(t *testing.T) {
	t.Parallel()
	file, addr := filepath.Join(t.TempDir(), "config.yml"), freeAddr(t)
	passwords(t, file, "pw")
	to, err := url.Parse("http://" + addr)
	if err != nil {
		t.Fatal(err)
	}
	pass := func(host bool) http.Handler {
		return &httputil.ReverseProxy{Rewrite: func(r *httputil.ProxyRequest) {
			r.SetURL(to)
			if host {
				r.Out.Host = r.In.Host
			}
		}}
	}
	mux := http.NewServeMux() // which has no other paths: what leaves them fails
	mux.Handle("/taken/off/", http.StripPrefix("/taken/off", pass(true)))
	mux.Handle("/kept/", pass(false))
	mux.Handle("/kept", pass(false))
	proxy := httptest.NewUnstartedServer(mux)
	proxy.Config.ErrorLog = log.New(io.Discard, "", 0) // the browser breaks off where it does not know the certificate
	proxy.StartTLS()
	t.Cleanup(proxy.Close)
	serveAt(t, addr, t.TempDir(), "--config", file, "--external-url", proxy.URL+"/kept/")
	p := newSignedOutTab(t)
	p.call("Security.setIgnoreCertificateErrors", map[string]any{"ignore": true})
	for below, first := range map[string]string{"/taken/off": "/taken/off/", "/kept": "/kept"} {
		p.open(proxy.URL + first)
		p.signIn("read", "pw")
		p.awaitText(`[aria-label="Send data"]`, proxy.URL+below+"/api/v1/write")
		p.fill("/")
		p.await("the editor", `document.activeElement.matches('.cm-content') && location.pathname === '`+below+`/graph'`)
		p.enter("vector(7)")
		p.await("live data below "+below, shown+` && location.pathname === '`+below+`/graph'`)
		p.read(`document.querySelector('.brand').click()`)
		p.await("the overview below "+below, `document.querySelector('.overview') !== null && location.pathname === '`+below+`/'`)
		if got := p.status("GET", "status/buildinfo"); got != "200" {
			t.Errorf("below %s: got %s", below, got)
		}
		if got := p.read(`faults.join()`); got != "" {
			t.Errorf("below %s the page did what it must not: %s", below, got)
		}
	}
	var got struct {
		Cookies []struct {
			Name, Path, SameSite string
			Secure, HTTPOnly     bool
		}
	}
	if err := json.Unmarshal(p.cookies(), &got); err != nil || len(got.Cookies) != 2 {
		t.Fatalf("got %+v, %v", got, err)
	}
	for _, c := range got.Cookies {
		if !strings.HasPrefix(c.Name, "__Secure-") || c.Path != "/kept/" && c.Path != "/taken/off/" || c.SameSite != "Strict" || !c.Secure || !c.HTTPOnly {
			t.Errorf("got %+v", c)
		}
	}
}
