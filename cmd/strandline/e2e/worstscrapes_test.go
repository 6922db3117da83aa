package e2e

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"google.golang.org/protobuf/encoding/protowire"

	"github.com/strandline-db/strandline/bench/peers"
)

// worstScrape is a response of a scrape target, and part of the error that it causes.
type worstScrape struct{ name, contentType, body, cause string }

func worstScrapes() []worstScrape {
	const text, open, proto = "text/plain", "application/openmetrics-text", "application/vnd.google.protobuf"
	const long, expands = "longer than", "expands to more than"
	histogram := func(metric string) string {
		return string(protowire.AppendString(nil, protoFields("h", 1)+"\x18\x04"+protoFields(metric, 4)))
	}
	label := func(value string) string { return protoFields(protoFields("a", 1)+protoFields(value, 2), 1) }
	huge, lines := strings.Repeat("x", 17<<20), strings.Repeat("#xxxxxx\n", 17<<17)
	var descending strings.Builder
	for i := 500_000; i > 0; i-- {
		fmt.Fprintf(&descending, "h_bucket{le=\"%d\"} 1\n", i)
	}
	span := protoFields(string(protowire.AppendVarint([]byte{0x10}, 600_000)), 12)
	return []worstScrape{
		{"long label", text, `a{b="` + huge + "\"} 1\n", long},
		{"long label with newlines", text, "a{b=\"\\\"\n" + lines + "\"} 1\n", long},
		{"long name with newlines", open, "# HELP \"a\n" + lines + "\" b\n# EOF\n", long},
		{"long exemplar", open, `a 1 # {b="` + huge + "\"} 1\n# EOF\n", long},
		{"many labels", text, "a{" + joinIndexed(80_000, `b@="c"`, ",") + "} 1\n", expands},
		{"descending buckets", text, "# TYPE h histogram\n" + descending.String(), expands},
		{"large body", text, strings.Repeat("a 1\n", 9<<20), expands},
		{"repeated series", text, strings.Repeat("a 1\n", 7<<20), expands},
		{"protobuf long label", proto, histogram(label(huge)), long},
		{"protobuf empty families", proto, strings.Repeat("\x00", 20<<20), "have no metrics"},
		{"protobuf label on many buckets", proto, histogram(label(huge[:100_000]) + protoFields(strings.Repeat("\x1a\x00", 20_000), 7)), expands},
		{"protobuf sparse histogram", proto, histogram(protoFields(span+protoFields(strings.Repeat("\x02\x01", 300_000), 13), 7)), expands},
	}
}

// checkWorstScrapes scrapes each response from its own target. Each must fail its scrape within the CPU
// and memory limits, and the target must recover. The targets hold their requests until it is their
// turn, so that no case waits for a scrape interval.
func checkWorstScrapes(t *testing.T) {
	inputs, ordinary := worstScrapes(), gzipText(t, "a 1\n")
	turns, targets := make([]chan struct{}, len(inputs)), make([]string, len(inputs))
	var finished atomic.Int64
	for i, in := range inputs {
		body := gzipText(t, in.body)
		turns[i] = make(chan struct{})
		exporter := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			select {
			case <-turns[i]:
			case <-r.Context().Done():
				return
			}
			contentType, body := in.contentType, body
			if finished.Load() > int64(i) {
				contentType, body = "text/plain", ordinary
			}
			w.Header().Set("Content-Type", contentType)
			w.Header().Set("Content-Encoding", "gzip")
			_, _ = w.Write(body)
		}))
		t.Cleanup(exporter.Close)
		targets[i] = exporter.Listener.Addr().String()
	}
	config := filepath.Join(t.TempDir(), "prometheus.yml")
	require.NoError(t, os.WriteFile(config, fmt.Appendf(nil, `
scrape_configs:
- job_name: worst
  scrape_interval: %ds
  scrape_native_histograms: true
  convert_classic_histograms_to_nhcb: true
  metric_relabel_configs: [{action: labelmap, regex: (b.*), replacement: c$1}]
  static_configs: [{targets: [%s]}]
`, min(5*memoryFactor, 15), strings.Join(targets, ",")), 0o600))
	s := serveCapped(t, "--scrape-config", config)
	await := func(t *testing.T, i int, health, cause string) {
		require.EventuallyWithT(t, func(c *assert.CollectT) {
			active, _ := apiData(c, s.base, "targets").(map[string]any)["activeTargets"].([]any)
			k := slices.IndexFunc(active, func(target any) bool { return strings.Contains(fmt.Sprint(target), targets[i]+"/metrics") })
			require.GreaterOrEqual(c, k, 0)
			require.Equal(c, health, active[k].(map[string]any)["health"])
			require.Contains(c, active[k].(map[string]any)["lastError"], cause)
		}, 2*patience, 50*time.Millisecond)
	}
	for i, in := range inputs {
		if !t.Run(in.name, func(t *testing.T) {
			before, err := s.CPU()
			require.NoError(t, err)
			close(turns[i])
			await(t, i, "down", in.cause)
			finished.Add(1)
			after, err := s.CPU()
			require.NoError(t, err)
			peak, err := peers.PeakRSS(s.cmd.Process.Pid)
			require.NoError(t, err)
			t.Logf("CPU %s, peak memory %d MB", after-before, peak/1e6)
			require.LessOrEqual(t, after-before, worstCPU)
			require.LessOrEqual(t, float64(peak), float64(worstRSS))
		}) {
			return
		}
	}
	for i := range inputs {
		await(t, i, "up", "")
	}
	s.terminate(t)
}
