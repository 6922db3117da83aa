package app

import (
	"bytes"
	"context"
	"errors"
	"io"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"

	"github.com/strandline-db/strandline/server/config"
	"github.com/strandline-db/strandline/wal/vfs"
)

// testFlags returns the flags of a small server on dir. extra has names and values of more flags.
func testFlags(dir string, extra ...string) map[string]string {
	flags := map[string]string{"data": dir, "listen": "127.0.0.1:0", "shards": "2"}
	for i := 0; i < len(extra); i += 2 {
		flags[extra[i]] = extra[i+1]
	}
	return flags
}

// testConfig returns the configuration of a server with testFlags.
func testConfig(t *testing.T, dir string, extra ...string) Config {
	flags := testFlags(dir, extra...)
	return Config{Log: t.Output(), Settings: func() (*config.Config, error) { return config.Load(nil, flags) }}
}

// runServer runs a server in this process and waits until it is ready. stop returns the result of Run.
func runServer(t *testing.T, c Config) (addr string, stop func() error) {
	t.Helper()
	ctx, cancel := context.WithCancel(context.Background())
	ready, done := make(chan string, 1), make(chan error, 1)
	c.OnReady = func(addr string) { ready <- addr }
	go func() { done <- Run(ctx, c) }()
	select {
	case addr = <-ready:
	case err := <-done:
		t.Fatalf("Run returned before the server was ready: %v", err)
	}
	stop = sync.OnceValue(func() error {
		http.DefaultClient.CloseIdleConnections()
		cancel()
		return <-done
	})
	t.Cleanup(func() { _ = stop() }) // tests that care about the result call stop themselves
	return addr, stop
}

// TestExternalURL checks that links default to the host name and the listen port.
func TestExternalURL(t *testing.T) {
	host, err := os.Hostname()
	if err != nil {
		t.Fatal(err)
	}
	for want, c := range map[string]config.Config{
		"http://" + host + ":9595":     {},
		"https://" + host + ":9595":    {TLSCert: "c.pem"},
		"http://metrics.example/below": {TLSCert: "c.pem", ExternalURL: "http://metrics.example/below"},
	} {
		if got := publicURL(&c, "0.0.0.0:9595"); got == nil || got.String() != want {
			t.Errorf("got %v, want %s", got, want)
		}
	}
}

func TestCancelDuringStartupReleasesDataDirectory(t *testing.T) {
	ctx, cancel := context.WithCancel(t.Context())
	cancel()
	for name, flags := range map[string][]string{
		"standalone":         nil,
		"waiting for a peer": {"cluster-node", "n1", "cluster-peers", "n1=127.0.0.1:0,n2=" + unresponsiveAddr(t)},
	} {
		dir := t.TempDir()
		if err := Run(ctx, testConfig(t, dir, flags...)); err != nil {
			t.Fatalf("%s: %v", name, err)
		}
		lock, err := vfs.OS{}.Lock(filepath.Join(dir, "LOCK"))
		if err != nil {
			t.Fatalf("%s: %v", name, err)
		}
		if err := lock.Close(); err != nil {
			t.Fatal(err)
		}
	}
}

// unresponsiveAddr returns the address of a listener that never accepts a connection.
func unresponsiveAddr(t *testing.T) string {
	t.Helper()
	ln, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = ln.Close() })
	return ln.Addr().String()
}

// newTestInstance returns the main loop's state for a server whose startup never finishes.
func newTestInstance(t *testing.T, log io.Writer) *instance {
	t.Helper()
	c := testConfig(t, t.TempDir())
	c.Log = log
	c.ensureDefaults()
	s, err := loadSettings(&c)
	if err != nil {
		t.Fatal(err)
	}
	env := newEnvironment(s, c)
	return &instance{config: c, env: env, front: newCore(env, coreOptions(env)), startup: &startup{}}
}

func TestStorageFailureEndsRun(t *testing.T) {
	in := newTestInstance(t, t.Output())
	if err := in.front.listen(nil); err != nil {
		t.Fatal(err)
	}
	cause, failed := errors.New("disk is gone"), make(chan error, 1)
	failed <- cause
	in.failed, in.config.OwnsProcess = failed, true
	if err := in.serve(t.Context()); !errors.Is(err, ErrStorage) || !errors.Is(err, cause) {
		t.Fatalf("got %v", err)
	}
}

func TestReadyIsLoggedOnlyWhenReady(t *testing.T) {
	var out bytes.Buffer
	in := newTestInstance(t, &out)
	in.env.health.stopping.Store(true)
	if in.reportReady() == nil || out.Len() > 0 {
		t.Errorf("not ready, but logged %q", out.String())
	}
	in.env.health.stopping.Store(false)
	if in.reportReady() != nil || !strings.Contains(out.String(), "msg=ready") {
		t.Errorf("ready, but logged %q", out.String())
	}
}
