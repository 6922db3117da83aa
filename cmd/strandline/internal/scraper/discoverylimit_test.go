package scraper

import (
	"fmt"
	"io"
	"net"
	"net/http"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

func TestDiscoveryResponseLimit(t *testing.T) {
	const limit = 1 << 20
	var requests atomic.Int64
	addr := startExporter(t, func(w http.ResponseWriter, r *http.Request) {
		w.Header().Set("Content-Type", "application/json")
		if r.URL.Path == "/large" {
			fmt.Fprint(w, strings.Repeat(" ", limit), `[{"targets": ["127.0.0.1:1"]}]`)
			return
		}
		// Together, the responses exceed the limit.
		fmt.Fprintf(w, `%s[{"targets": ["127.0.0.1:%d"]}]`, strings.Repeat(" ", limit*3/4), min(requests.Add(1), 3))
	})
	job := func(name string) string {
		return fmt.Sprintf("\n- {job_name: %s, http_sd_configs: [{url: 'http://%s/%[1]s', refresh_interval: 1s}], %[3]s}", name, addr, dropAll)
	}
	s, _, log := startScraper(t, Options{MemoryBytes: 10 * limit}, "scrape_configs:"+job("large")+job("small"))
	eventually(t, func(c *assert.CollectT) {
		require.Equal(c, []string{"127.0.0.1:3"}, discoveredAddresses(s.targets, "small"))
		require.Contains(c, fmt.Sprint(s.targets.failures.list(time.Now())),
			`job "large" failed, so its targets may be missing or outdated: scrape memory limit exceeded: the discovery response is larger than 1048576 bytes`)
	})
	require.Empty(t, discoveredAddresses(s.targets, "large"))
	for line := range strings.Lines(log.String()) {
		if strings.Contains(line, "limit exceeded") {
			require.NotContains(t, line, "small", "the limit must apply to each response separately")
		}
	}
}

// endlessConn fills the buffer of each read.
type endlessConn struct{ net.Conn }

func (endlessConn) Read(p []byte) (int, error) { return len(p), nil }
func (endlessConn) Close() error               { return nil }

func TestConcurrentDiscoveryResponsesShareLimit(t *testing.T) {
	const maxBytes = 4 * smallTarget
	limit := newDiscoveryLimit(maxBytes)
	receive := func(size int64) (net.Conn, error) {
		conn := limit.wrap(endlessConn{})
		_, err := io.CopyN(io.Discard, conn, size)
		return conn, err
	}
	first, err := receive(maxBytes)
	require.NoError(t, err)
	_, err = receive(maxBytes)
	require.NoError(t, err)
	rejected, err := receive(maxBytes)
	require.ErrorContains(t, err, "concurrent discovery responses are larger than 8388608 bytes together")
	_, err = receive(smallTarget)
	require.NoError(t, err, "a small response must not fail because of others")

	require.NoError(t, first.Close())
	_, err = rejected.Read(make([]byte, 1))
	require.Error(t, err, "a response must not continue after a part of it was discarded")
	require.NoError(t, rejected.Close())
	_, err = receive(maxBytes)
	require.NoError(t, err, "closed connections must release their share")
}
