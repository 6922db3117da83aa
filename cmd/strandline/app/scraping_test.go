package app

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"net/url"
	"os"
	"path/filepath"
	"sync/atomic"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/strandline-db/strandline/server/config"
)

// TestScrapeReload also checks that scraped samples are subject to the limits and the relabeling of
// the write path.
func TestScrapeReload(t *testing.T) {
	exporter := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		fmt.Fprint(w, "kept 1\nunwanted 1\n")
		for i := range 100 {
			fmt.Fprintf(w, "exploding{id=\"%d\"} 1\n", i)
		}
	}))
	t.Cleanup(exporter.Close)
	file := filepath.Join(t.TempDir(), "prometheus.yml")
	setJob := func(job, more string) {
		text := fmt.Sprintf("scrape_configs: [{job_name: %s, scrape_interval: 200ms, static_configs: [{targets: [%q]}], %s}]", job, exporter.Listener.Addr(), more)
		require.NoError(t, os.WriteFile(file, []byte(text), 0o600))
	}
	flags := testFlags(t.TempDir(), "scrape-config", file, "max-series-per-metric", "20", "self-scrape-interval", "0")
	var moreRules atomic.Value
	moreRules.Store("")
	settings := func() (*config.Config, error) {
		return config.Load(fmt.Appendf(nil, "write-relabel-configs: [{source_labels: [__name__], regex: unwanted, action: drop}, %s]", moreRules.Load()), flags)
	}
	setJob("first", "")
	addr, stop := runServer(t, Config{Log: t.Output(), Settings: settings})
	f := &fixture{t: t, url: "http://" + addr}
	f.await("/api/v1/query?query=kept", `"job":"first"`)
	f.await("/api/v1/targets", "series were rejected")
	_, text := f.request("GET", "/api/v1/label/__name__/values", "")
	require.NotContains(t, text, "unwanted")
	_, text = f.request("GET", "/metrics", "")
	require.Regexp(t, `strandline_ingest_refused_series_total{reason="series_limit"} [1-9]`, text)

	setJob("second", "ec2_sd_configs: [{}]")
	res, text := f.request("POST", "/-/reload", "")
	require.Equal(t, http.StatusInternalServerError, res.StatusCode)
	require.Contains(t, text, "ec2_sd_configs is not supported")
	c, err := settings()
	require.NoError(t, err)
	_, err = Check(c)
	require.ErrorContains(t, err, "ec2_sd_configs is not supported")
	f.await("/api/v1/targets", `"scrapePool":"first"`)

	setJob("second", "")
	res, _ = f.request("POST", "/-/reload", "")
	require.Equal(t, http.StatusOK, res.StatusCode)
	f.await("/api/v1/scrape_pools", `["second"]`)
	f.await("/api/v1/query?query=kept", `"job":"second"`)
	f.await("/api/v1/query?query=absent(kept{job=%22first%22})", `"1"`)

	moreRules.Store("{target_label: site, replacement: east}")
	f.mustSucceed("POST", "/-/reload", "")
	f.await("/api/v1/query?query="+url.QueryEscape(`kept{site="east"} unless on () kept{site=""}`), `"value"`)
	require.NoError(t, stop())
}
