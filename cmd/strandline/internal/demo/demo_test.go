package demo

import (
	"bufio"
	"bytes"
	"context"
	"io"
	"net"
	"os"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/strandline-db/strandline/cmd/strandline/internal/client"
)

// takenAddress returns an address that is in use until the test ends.
func takenAddress(t *testing.T) string {
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	require.NoError(t, err)
	t.Cleanup(func() { require.NoError(t, listener.Close()) })
	return listener.Addr().String()
}

func TestTakenPort(t *testing.T) {
	var out bytes.Buffer
	o := &Options{Listen: takenAddress(t), Out: &out}
	_, err := listen(o)
	require.ErrorContains(t, err, o.Listen+" is already in use; specify another port")

	o.AnyPort = true
	listener, err := listen(o)
	require.NoError(t, err)
	defer listener.Close()
	require.Regexp(t, `^http://127\.0\.0\.1:\d+$`, urlOf(listener))
	require.Contains(t, out.String(), "so the demo uses another port")
}

func TestOtherAddressesRequireInsecure(t *testing.T) {
	_, err := listen(&Options{Listen: ":0"})
	require.ErrorContains(t, err, "add --insecure")
}

//tier:long
func TestRun(t *testing.T) {
	// The working directory is also the parent of the temporary one, so it shows all that the demo leaves behind.
	dir := t.TempDir()
	t.Chdir(dir)
	t.Setenv("TMPDIR", dir)
	t.Setenv("STRANDLINE_AUTO_RELOAD", "invalid")

	ctx, stop := context.WithCancel(t.Context())
	defer stop()
	output, terminal := io.Pipe()
	done := make(chan error, 1)
	go func() {
		defer terminal.Close()
		done <- Run(ctx, &Options{Listen: "127.0.0.1:0", Out: terminal, Log: t.Output(), history: recentHistory + 2*time.Hour})
	}()

	api := &client.Client{URL: readURL(output)}
	if api.URL == "" {
		t.Fatal("the demo did not start:", <-done)
	}
	go func() { _, _ = io.Copy(io.Discard, output) }()

	var flags map[string]string
	require.NoError(t, api.Get(ctx, "/api/v1/status/flags", nil, &flags))
	require.Equal(t, "true", flags["demo"])
	require.NoError(t, api.Get(ctx, "/api/v1/dashboards/shop", nil, new(any)))

	// The backfill of the recording rules is the last step.
	require.Eventually(t, func() bool {
		regions, err := api.Instant(ctx, "region:shop_revenue_dollars:increase1h offset 1d", time.Now())
		return err == nil && len(regions) == 3
	}, 5*time.Minute, 100*time.Millisecond)

	gapless, err := api.Instant(ctx, "count_over_time(shop_ledger_orders_total[25h] offset 1h) == 25 * 720 and resets(shop_ledger_orders_total[2d]) == 0", time.Now())
	require.NoError(t, err)
	require.Len(t, gapless, 1)

	// The two parts of the history are sent separately, and must add up.
	balanced, err := api.Instant(ctx, "sum(exact_increase(shop_orders_total[2d])) == sum(shop_ledger_orders_total)", time.Now())
	require.NoError(t, err)
	require.Len(t, balanced, 1)

	var notifications []any
	require.NoError(t, api.Get(ctx, "/api/v1/notifications", nil, &notifications))
	require.Empty(t, notifications)

	stop()
	require.NoError(t, <-done)
	left, err := os.ReadDir(dir)
	require.NoError(t, err)
	require.Empty(t, left)
}

// readURL returns the address of the web UI from the output of the demo, or "" if it has none.
func readURL(output io.Reader) string {
	for lines := bufio.NewScanner(output); lines.Scan(); {
		if _, url, ok := strings.Cut(lines.Text(), "Web UI:"); ok {
			return strings.TrimSpace(url)
		}
	}
	return ""
}
