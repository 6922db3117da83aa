package server

import (
	"crypto/sha256"
	"fmt"
	"net/url"
	"testing"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/stretchr/testify/require"
	"github.com/valyala/fasthttp"

	"github.com/strandline-db/strandline/server/auth"
)

// hostServer returns a function that sends a request to a new server, and returns its status. The request has the bearer
// token "admin", which a server without authentication ignores.
func hostServer(t *testing.T, o *Options) func(method, path, host, origin string) int {
	s, err := newWithStubs(o)
	require.NoError(t, err)
	s.mountStubs(respondOK, fakeAPI)

	return func(method, path, host, origin string) int {
		rc := &fasthttp.RequestCtx{}
		h := &rc.Request.Header
		h.SetMethod(method)
		h.SetRequestURI(path)
		h.SetHost(host)
		h.Set("Authorization", "Bearer admin")
		if origin != "" {
			h.Set("Origin", origin)
		}

		s.handle(rc)
		return rc.Response.StatusCode()
	}
}

func TestOnlyPrivateAndConfiguredHostsAreAccepted(t *testing.T) {
	accepted := []string{
		"127.0.0.1:9595", "[::1]:9595", "[::1]", "192.0.2.7", "LOCALHOST", "app.localhost:9595",
		"strandline:9595", "strandline.shop_default", "host.docker.internal", "nas.home.arpa", "strandline.service.consul",
		"strandline.metrics:9595", "strandline.monitoring", "strandline.prod.svc", "strandline-0.strandline-nodes",
		"strandline.dev.svc.cluster.local.", "strandline.dev.svc.east.kube",
		"external.example", "Machine.Example.:9595",
	}
	rejected := []string{
		"stranger.example", "stranger.com:9595", "stranger.com.", "stranger.com..", "stranger.dev", "stranger.prod", "stranger.co.za",
		"stranger.github.io", "stranger.amazonaws.com", "a.stranger.ck", "stranger.xn--p1ai", "stranger.local",
		"localhost.stranger.com", "127.0.0.1.stranger.com", "a.b.svc.stranger.com", "cluster.local.stranger.com",
		"external.example.stranger.com", "sub.external.example",
	}

	for _, hosts := range [][]string{nil, {"listed.example"}} {
		send := hostServer(t, &Options{Hosts: hosts, OwnHosts: []string{"machine.example"},
			ExternalURL: &url.URL{Scheme: "https", Host: "external.example:8443"}})

		for _, host := range append(hosts, accepted...) {
			require.Equal(t, 200, send("GET", "/api/v1/query", host, ""), host)
			require.Equal(t, 200, send("POST", "/api/v1/write", host, "http://"+host), host)
		}
		for _, host := range rejected {
			for _, path := range []string{"/", "/api/v1/query", "/api/v1/live", "/debug/pprof/"} {
				require.Equal(t, 421, send("GET", path, host, ""), host+path)
			}
			require.Equal(t, 421, send("POST", "/api/v1/query", host, "http://"+host), host)
			require.Equal(t, 421, send("POST", "/api/v1/query", host, "null"), host)
			require.Equal(t, 421, send("POST", "/api/v1/admin/tsdb/delete_series", host, "http://"+host), host)
			require.Equal(t, 421, send("POST", "/api/v1/admin/tsdb/delete_series", host, ""), host)
			require.Equal(t, 503, send("POST", "/api/v1/write", host, "http://"+host), host)
			require.Equal(t, 200, send("GET", "/-/healthy", host, ""), host)
		}
	}
}

func TestSendersAndQueriesWorkUnderAnyHostByDefault(t *testing.T) {
	send := hostServer(t, nil)
	require.Equal(t, 200, send("POST", "/api/v1/write", "strandline.prod:9595", ""))
	require.Equal(t, 200, send("POST", "/api/v1/query", "strandline.prod:9595", ""))
}

func TestAuthenticationAcceptsAnyHostByDefault(t *testing.T) {
	a, err := auth.New(&auth.Options{Tokens: []auth.Token{{Name: "admin", Hash: fmt.Sprintf("%x", sha256.Sum256([]byte("admin"))), Role: auth.Admin}}})
	require.NoError(t, err)

	require.Equal(t, 200, hostServer(t, &Options{Auth: a})("GET", "/api/v1/query", "metrics.example", ""))
	require.Equal(t, 421, hostServer(t, &Options{Auth: a, Hosts: []string{"listed.example"}})("GET", "/api/v1/query", "metrics.example", ""))
}

func TestSenderWithUnlistedHostRetriesAndIsCounted(t *testing.T) {
	reg := prometheus.NewRegistry()
	send := hostServer(t, &Options{Hosts: []string{"listed.example"}, Registerer: reg})

	require.Equal(t, 503, send("POST", "/api/v1/write", "metrics.example", ""))
	require.Equal(t, map[string]float64{" wrong_url": 1}, writeCounts(t, reg))
}

func TestForwardedHostIsChecked(t *testing.T) {
	s, err := newWithStubs(&Options{OwnHosts: []string{"machine.example"}})
	require.NoError(t, err)
	s.mountStubs(respondOK, fakeAPI)

	for forwarded, want := range map[string]int{"stranger.com": 421, "stranger.com, proxy": 421, "machine.example:443": 200, "localhost": 200} {
		rc := &fasthttp.RequestCtx{}
		rc.Request.Header.SetRequestURI("/api/v1/query")
		rc.Request.Header.SetHost("127.0.0.1:9595")
		rc.Request.Header.Set("X-Forwarded-Host", forwarded)

		s.handle(rc)
		require.Equal(t, want, rc.Response.StatusCode(), forwarded)
	}
}
