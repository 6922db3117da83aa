package compat_test

import (
	"context"
	"fmt"
	"math"
	"net"
	"net/http"
	"net/http/httptest"
	"os"
	"os/exec"
	"runtime/debug"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/strandline-db/strandline/cmd/strandline/app"
	"github.com/strandline-db/strandline/query/live"
	"github.com/strandline-db/strandline/server/config"
)

const formType = "application/x-www-form-urlencoded"

// fromFlags returns a value for Config.Settings.
func fromFlags(flags map[string]string) func() (*config.Config, error) {
	return func() (*config.Config, error) { return config.Load(nil, flags) }
}

// startServer runs a server until the end of the test.
func startServer(t *testing.T, c app.Config) *app.Server {
	t.Helper()
	server, err := app.Start(t.Context(), c)
	require.NoError(t, err)
	t.Cleanup(func() { require.NoError(t, server.Close()) })
	return server
}

// serveOnListener runs a server with default settings until the end of the test, and returns its URL.
func serveOnListener(t *testing.T, dir string) (_ *app.Server, url string) {
	t.Helper()
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	require.NoError(t, err)
	server := startServer(t, app.Config{Settings: fromFlags(map[string]string{"data": dir}), Listener: listener})
	return server, "http://" + listener.Addr().String()
}

// TestAppStart embeds the whole server in a service, and uses its handler and its engines.
func TestAppStart(t *testing.T) {
	t.Parallel()
	gatherer, setQueueLength := serviceMetrics()
	setQueueLength(7)
	log, logged := newLog(t)
	server := startServer(t, app.Config{
		Settings: fromFlags(map[string]string{"data": t.TempDir(), "self-scrape-interval": "1s"}),
		Gatherer: gatherer,
		Files:    serviceFiles(),
		Log:      log,
	})
	stopped := make(chan error, 1)
	go func() { stopped <- server.Wait() }()

	service := httptest.NewServer(server.Handler("/metrics/ui"))
	defer service.Close()
	require.Contains(t, get(t, service.URL+"/metrics/ui/api/v1/dashboards/service"), "Example service")
	await(t, "the program's metric", func() bool {
		return evaluate(t, server.Query(), `sum(queue_length{job="app"})`, time.Now())["{}"] == 7
	})

	require.NoError(t, server.DB().Write(t.Context(), temperature("attic"), time.Now().Add(-time.Minute), 21.5))
	results, err := server.Live().Follow(t.Context(), live.Request{Query: "temperature", Step: time.Second})
	require.NoError(t, err)
	defer results.Close()
	result, err := results.Next(t.Context())
	require.NoError(t, err)
	require.Len(t, result.Vector, 1)
	require.Equal(t, 21.5, result.Vector[0].F)

	require.Empty(t, stopped, "Wait returned before Close")
	require.NoError(t, server.Close())
	require.NoError(t, receive(t, "the result of Wait", stopped))
	require.NotEmpty(t, logged())
}

// TestAppRun serves on the listen address until its context is canceled.
func TestAppRun(t *testing.T) {
	t.Parallel()
	ready := make(chan string, 1)
	c := app.Config{
		Settings: fromFlags(map[string]string{"data": t.TempDir(), "listen": "127.0.0.1:0", "log-level": "error"}),
		OnReady:  func(addr string) { ready <- addr },
	}
	ctx, stop := context.WithCancel(t.Context())
	defer stop()
	stopped := make(chan error, 1)
	go func() { stopped <- app.Run(ctx, c) }()

	url := "http://" + receive(t, "the address", ready)
	post(t, url+"/write", formType, "temperature,room=kitchen value=21.5")
	require.Contains(t, post(t, url+"/api/v1/query", formType, `query={room="kitchen"}`), `"21.5"]`)

	stop()
	require.NoError(t, receive(t, "the result of Run", stopped))
}

// TestAppReload changes the contents of its configuration file.
func TestAppReload(t *testing.T) {
	t.Parallel()
	flags := map[string]string{"data": t.TempDir()}
	var file atomic.Value
	file.Store("retention: 30d\n")
	reload := make(chan struct{}, 1)
	server := startServer(t, app.Config{
		Settings: func() (*config.Config, error) { return config.Load([]byte(file.Load().(string)), flags) },
		Reload:   reload,
	})
	await(t, "the first retention", func() bool { return server.DB().Retention().Retention == 30*day })

	file.Store("retention: 60d\n")
	reload <- struct{}{}
	await(t, "the new retention", func() bool { return server.DB().Retention().Retention == 60*day })
}

// redirectingNetwork connects to one address, whichever is requested.
type redirectingNetwork struct{ destination string }

func (redirectingNetwork) Listen(addr string) (net.Listener, error) { return net.Listen("tcp", addr) }

func (n redirectingNetwork) Dial(ctx context.Context, _, _ string) (net.Conn, error) {
	return new(net.Dialer).DialContext(ctx, "tcp", n.destination)
}

// newExporter returns the address of a target that reports 21.5 degrees for the kitchen.
func newExporter(t *testing.T) string {
	exporter := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		fmt.Fprintln(w, `temperature{room="kitchen"} 21.5`)
	}))
	t.Cleanup(exporter.Close)
	return exporter.Listener.Addr().String()
}

// TestAppNetwork scrapes a target that has metrics only on the program's own network.
func TestAppNetwork(t *testing.T) {
	t.Parallel()
	onHostNetwork := httptest.NewServer(http.NotFoundHandler())
	defer onHostNetwork.Close()
	target := onHostNetwork.Listener.Addr().String()
	server := startServer(t, app.Config{
		Settings: fromFlags(map[string]string{"data": t.TempDir(), "config.file": writeScrapeConfig(t, target)}),
		Network:  redirectingNetwork{destination: newExporter(t)},
	})

	await(t, "a scrape", func() bool { return evaluate(t, server.Query(), "sum(temperature)", time.Now())["{}"] == 21.5 })
}

// TestAppOwnsProcess runs itself in another process, because the server then changes the settings of the Go runtime.
func TestAppOwnsProcess(t *testing.T) {
	t.Parallel()
	const childVariable = "STRANDLINE_TEST_OWNS_PROCESS"
	if os.Getenv(childVariable) == "" {
		child := exec.CommandContext(t.Context(), os.Args[0], "-test.run=^TestAppOwnsProcess$", "-test.v")
		child.Env = append(os.Environ(), childVariable+"=1")
		out, err := child.CombinedOutput()
		require.NoError(t, err, "%s", out)
		require.Contains(t, string(out), "--- PASS: TestAppOwnsProcess")
		return
	}

	startServer(t, app.Config{Settings: fromFlags(map[string]string{"data": t.TempDir()}), OwnsProcess: true})
	require.Less(t, debug.SetMemoryLimit(-1), int64(math.MaxInt64), "the memory limit")
}
