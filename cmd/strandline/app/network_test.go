package app

import (
	"context"
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/prometheus/prometheus/model/labels"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"golang.org/x/sync/errgroup"
)

// virtualNetwork maps addresses that do not exist to loopback listeners, and hides the type of their connections.
type virtualNetwork struct{ addrs sync.Map }

func (n *virtualNetwork) Listen(addr string) (net.Listener, error) {
	ln, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		return nil, err
	}
	n.addrs.Store(addr, ln.Addr().String())
	return virtualListener{ln, virtualAddr(addr), n}, nil
}

func (n *virtualNetwork) Dial(ctx context.Context, _, addr string) (net.Conn, error) {
	actual, ok := n.addrs.Load(addr)
	if !ok {
		return nil, fmt.Errorf("nothing listens on %s", addr)
	}
	return new(net.Dialer).DialContext(ctx, "tcp", actual.(string))
}

type virtualListener struct {
	net.Listener
	addr    virtualAddr
	network *virtualNetwork
}

func (l virtualListener) Close() error {
	l.network.addrs.Delete(string(l.addr))
	return l.Listener.Close()
}

func (l virtualListener) Addr() net.Addr { return l.addr }

func (l virtualListener) Accept() (net.Conn, error) {
	c, err := l.Listener.Accept()
	if err != nil {
		return nil, err
	}
	return struct{ net.Conn }{c}, nil
}

type virtualAddr string

func (virtualAddr) Network() string  { return "virtual" }
func (a virtualAddr) String() string { return string(a) }

// The addresses in these tests are on loopback, so a client that bypasses the network reaches no other host.
//
//tier:long
func TestNetworkCarriesClusterAndStandby(t *testing.T) {
	network := &virtualNetwork{}
	token := filepath.Join(t.TempDir(), "token")
	require.NoError(t, os.WriteFile(token, []byte(strings.Repeat("s", 32)), 0o600))
	node := []string{"cluster-peers", "n1=127.0.1.1:2,n2=127.0.1.2:2,n3=127.0.1.4:2", "standby-at", "http://127.0.1.3:1", "standby-token-file", token}
	flags := [][]string{
		append([]string{"listen", "127.0.1.1:1", "cluster-node", "n1"}, node...),
		append([]string{"listen", "127.0.1.2:1", "cluster-node", "n2"}, node...),
		append([]string{"listen", "127.0.1.4:1", "cluster-node", "n3"}, node...),
		{"listen", "127.0.1.3:1", "standby-of", "http://127.0.1.1:1", "standby-token-file", token},
	}
	servers := make([]*Server, len(flags))
	var starts errgroup.Group
	for i := range flags {
		c := embeddedConfig(t, t.TempDir(), append(flags[i], "self-scrape-interval", "0")...)
		c.Network = network
		starts.Go(func() (err error) {
			servers[i], err = Start(t.Context(), c)
			return err
		})
	}
	defer func() {
		var closes errgroup.Group
		for _, s := range servers {
			if s != nil {
				closes.Go(s.Close)
			}
		}
		require.NoError(t, closes.Wait())
	}()
	require.NoError(t, starts.Wait())

	require.Eventually(t, func() bool {
		err := servers[1].DB().Write(t.Context(), labels.FromStrings("__name__", "m"), time.Now(), 7)
		return err == nil && strings.Contains(serveRequest(servers[3].Handler(""), "GET", "/api/v1/query?query=m", "").Body.String(), `"7"`)
	}, time.Minute, 100*time.Millisecond)
	awaitValues(t, servers[0], "m", 7)
}

const networkTestConfig = `
global: {scrape_interval: 1s}
scrape_configs:
- job_name: discovered
  http_sd_configs: [{url: "http://127.0.1.9:1/discovery"}]
alerting:
  alertmanagers: [{path_prefix: /file, static_configs: [{targets: ["127.0.1.9:1"]}]}]
remote_write:
- {url: "http://127.0.1.9:1/forwarded", queue_config: {batch_send_deadline: 100ms}}
`

// startWithAllClients starts a server that uses every HTTP client of Config.Network, and waits until each has sent a
// request. stop closes the server.
func startWithAllClients(t *testing.T) (stop func()) {
	network := &virtualNetwork{}
	ln, err := network.Listen("127.0.1.9:1")
	require.NoError(t, err)
	var requested sync.Map
	peer := &http.Server{Handler: http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		_, _ = io.Copy(io.Discard, r.Body)
		requested.Store(strings.Split(r.URL.Path, "/")[1], true)
		switch {
		case r.URL.Path == "/discovery":
			w.Header().Set("Content-Type", "application/json")
			fmt.Fprint(w, `[{"targets": ["127.0.1.9:1"]}]`)
		case strings.HasPrefix(r.URL.Path, "/bucket"):
			w.WriteHeader(http.StatusForbidden)
		}
	})}
	go peer.Serve(ln)
	t.Cleanup(func() { _ = peer.Close() })

	t.Setenv("AWS_ACCESS_KEY_ID", "test")
	t.Setenv("AWS_SECRET_ACCESS_KEY", "test")
	file := filepath.Join(t.TempDir(), "prometheus.yml")
	require.NoError(t, os.WriteFile(file, []byte(networkTestConfig), 0o600))
	c := embeddedConfig(t, t.TempDir(), "config.file", file, "remote-write", "true", "alertmanagers", "http://127.0.1.9:1/flag",
		"webhook-allow", "127.0.1.9/32", "self-scrape-interval", "1s", "self-alerts", "false",
		"object-store-url", "s3://bucket", "object-store-endpoint", "http://127.0.1.9:1", "object-store-backup-keep", "1d")
	c.Network = network
	s := startEmbedded(t, c)
	const group = `{name: g, interval: 1s, rules: [{alert: A, expr: vector(1), webhook: {url: "http://127.0.1.9:1/webhook"}}]}`
	w := serveRequest(s.Handler(""), "POST", "/config/v1/rules/test", group)
	require.Equal(t, http.StatusAccepted, w.Code, w.Body)
	require.EventuallyWithT(t, func(c *assert.CollectT) {
		for _, client := range []string{"discovery", "metrics", "file", "flag", "forwarded", "webhook", "bucket"} {
			_, ok := requested.Load(client)
			assert.True(c, ok, client)
		}
	}, time.Minute, 20*time.Millisecond)
	return func() { require.NoError(t, s.Close()) }
}
