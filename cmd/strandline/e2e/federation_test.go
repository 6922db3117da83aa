package e2e

import (
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

const readingConfig = `
global: {scrape_interval: 1s, scrape_timeout: 1s}
remote_read: [{url: "%[1]s/api/v1/read", read_recent: true}]
scrape_configs:
- job_name: federate
  honor_labels: true
  metrics_path: /federate
  params: {"match[]": ['go_goroutines', '{"http.active"}']}
  static_configs: [{targets: [%[2]q]}]
`

// TestPrometheusReads checks remote read and federation with a real Prometheus.
//
//tier:peers
func TestPrometheusReads(t *testing.T) {
	t.Parallel()
	prom := needPrometheus(t)
	s := serve(t, t.TempDir(), "--self-scrape-interval", "500ms", "--external-labels", "cluster=eu")
	res, err := http.Post(s.base+"/api/v1/import/prometheus", "text/plain", strings.NewReader(`{"http.active","host.name"="a"} 7`+"\n"))
	require.NoError(t, err)
	require.NoError(t, res.Body.Close())
	require.Equal(t, http.StatusNoContent, res.StatusCode)

	dir, addr := t.TempDir(), freeAddr(t)
	config := filepath.Join(dir, "prometheus.yml")
	if err := os.WriteFile(config, fmt.Appendf(nil, readingConfig, s.base, strings.TrimPrefix(s.base, "http://")), 0o600); err != nil {
		t.Fatal(err)
	}
	c := start(t, prom, "--config.file="+config, "--storage.tsdb.path="+filepath.Join(dir, "data"), "--web.listen-address="+addr)
	awaitReady(t, c, "http://"+addr+"/-/ready")
	for what, expr := range map[string]string{
		"remote read": `count_over_time(strandline_head_series{cluster="eu",job="strandline"}[1m]) > 2`,
		"federation":  `up{job="federate"} == 1 and on () scrape_samples_scraped{job="federate"} == 2`,
		// Remote read cannot supply this series, because only the scrape adds the job label.
		"UTF-8 names": `{"http.active", "host.name"="a", job="federate"} == 7`,
	} {
		await(t, what, func() error {
			var found []struct{}
			if err := query(t.Context(), "http://"+addr, "query", url.Values{"query": {expr}}, &found); err != nil {
				return err
			}
			if len(found) != 1 {
				return errors.New("no result")
			}
			return nil
		})
	}
}
