package scraper

import (
	"fmt"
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
		require.Contains(c, fmt.Sprint(s.targets.Failures(time.Now())),
			`job "large" failed, so its targets may be missing or outdated: scrape memory limit exceeded: the discovery response is larger than 1048576 bytes`)
	})
	require.Empty(t, discoveredAddresses(s.targets, "large"))
	for line := range strings.Lines(log.String()) {
		if strings.Contains(line, "limit exceeded") {
			require.NotContains(t, line, "small", "the limit must apply to each response separately")
		}
	}
}
