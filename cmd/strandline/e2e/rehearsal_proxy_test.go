package e2e

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"fmt"
	"io"
	"log"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/strandline-db/strandline/bench/peers"
)

const ingressPrefix = "/monitoring"

// ingress is a load balancer that serves the cluster below ingressPrefix. It uses TLS to reach the nodes, and sends
// requests only to those that are ready.
type ingress struct {
	externalURL string
	clusterURL  string      // as the standby reaches the cluster, even after a failover
	failedOver  atomic.Bool // externalURL reaches the standby
	backends    []*ingressBackend
	requests    atomic.Uint64
}

type ingressBackend struct {
	http.Handler
	ready atomic.Bool
}

// startIngress also sets the base URL of each node to a proxy that reaches only that node.
func startIngress(d *deployment) *ingress {
	in := &ingress{}
	for _, n := range d.nodes {
		backend := &ingressBackend{Handler: d.proxyTo(n)}
		in.backends = append(in.backends, backend)
		base := withUser(serveBelowPrefix(d.t, backend), operator)
		n.base = base
		d.t.Cleanup(inBackground(d.t, time.Second, func(ctx context.Context) error {
			backend.ready.Store(checkReady(ctx, base) == nil)
			return nil
		}))
	}
	in.clusterURL = d.publish(in).URL + ingressPrefix
	in.externalURL = serveBelowPrefix(d.t, http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if in.failedOver.Load() {
			d.standby.proxy.ServeHTTP(w, r)
		} else {
			in.ServeHTTP(w, r)
		}
	}))
	return in
}

// proxyTo returns a reverse proxy that reaches a node with TLS.
func (d *deployment) proxyTo(n *rehearsalNode) http.Handler {
	ca, err := os.ReadFile(filepath.Join(d.dir, "http", "ca.crt"))
	require.NoError(d.t, err)
	roots := x509.NewCertPool()
	require.True(d.t, roots.AppendCertsFromPEM(ca))

	transport := &http.Transport{
		DialContext:           peers.Dial,
		TLSClientConfig:       &tls.Config{RootCAs: roots, ServerName: n.name},
		TLSHandshakeTimeout:   10 * time.Second,
		ResponseHeaderTimeout: 30 * time.Second,
		MaxIdleConnsPerHost:   8,
	}
	d.t.Cleanup(transport.CloseIdleConnections)
	return forwardTo(d.t, fmt.Sprintf("https://%s:%d", d.network.Addr(n.host), rehearsalHTTPPort), transport)
}

// url returns the base URL with the credentials of a user.
func (in *ingress) url(user string) string { return withUser(in.externalURL, user) }

func (in *ingress) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	for range in.backends {
		backend := in.backends[in.requests.Add(1)%uint64(len(in.backends))]
		if backend.ready.Load() {
			backend.ServeHTTP(w, r)
			return
		}
	}
	http.Error(w, "no node is ready", http.StatusServiceUnavailable)
}

func withUser(base, user string) string {
	return strings.Replace(base, "://", "://"+user+":"+rehearsalPassword+"@", 1)
}

func serveBelowPrefix(t *testing.T, handler http.Handler) (base string) {
	mux := http.NewServeMux()
	mux.Handle(ingressPrefix+"/", handler)
	server := httptest.NewServer(mux)
	t.Cleanup(server.Close)
	return server.URL + ingressPrefix
}

func checkReady(ctx context.Context, base string) error {
	ctx, cancel := context.WithTimeout(ctx, 3*time.Second)
	defer cancel()
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, base+"/-/ready", nil)
	if err != nil {
		return err
	}
	res, err := http.DefaultClient.Do(req)
	if err != nil {
		return err
	}
	defer res.Body.Close()
	text, err := io.ReadAll(res.Body)
	if res.StatusCode != http.StatusOK {
		return fmt.Errorf("%s: %s", res.Status, text)
	}
	return err
}

// forwardTo returns a reverse proxy that keeps the path and the Host header.
func forwardTo(t *testing.T, target string, transport http.RoundTripper) http.Handler {
	to, err := url.Parse(target)
	require.NoError(t, err)
	return &httputil.ReverseProxy{
		Transport: transport,
		ErrorLog:  log.New(io.Discard, "", 0),
		Rewrite: func(r *httputil.ProxyRequest) {
			r.SetURL(to)
			r.Out.Host = r.In.Host
		},
	}
}

// failWhile returns a handler that responds like a proxy without a backend while unreachable is set.
func failWhile(unreachable *atomic.Bool, next http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if unreachable.Load() {
			http.Error(w, "the server is unreachable", http.StatusBadGateway)
			return
		}
		next.ServeHTTP(w, r)
	})
}

// publish serves a handler at an address that the nodes can reach.
func (d *deployment) publish(handler http.Handler) *httptest.Server {
	listener, err := d.network.Listen()
	require.NoError(d.t, err)
	server := &httptest.Server{Listener: listener, Config: &http.Server{Handler: handler}}
	server.Start()
	d.t.Cleanup(func() {
		server.CloseClientConnections()
		server.Close()
	})
	return server
}
