package scraper

import (
	"fmt"
	"net/http"
	"path/filepath"
	"sync/atomic"
	"testing"

	"github.com/stretchr/testify/assert"
)

func TestRestartKeepsTargetsOfFailingDiscovery(t *testing.T) {
	first := startExporter(t, func(http.ResponseWriter, *http.Request) {})
	second := startExporter(t, func(http.ResponseWriter, *http.Request) {})
	var target atomic.Value // "" makes discovery fail
	service := startExporter(t, func(w http.ResponseWriter, _ *http.Request) {
		if target.Load() == "" {
			w.WriteHeader(http.StatusBadGateway)
			return
		}
		w.Header().Set("Content-Type", "application/json")
		fmt.Fprintf(w, `[{"targets": [%q]}]`, target.Load())
	})
	o := Options{StateFile: filepath.Join(t.TempDir(), "targets.json")}
	config := fmt.Sprintf("scrape_configs: [{job_name: web, http_sd_configs: [{url: 'http://%s', refresh_interval: 1s}]}]", service)
	target.Store(first)
	s, _, _ := startScraper(t, o, config)
	await := func(address string) {
		t.Helper()
		eventually(t, func(c *assert.CollectT) { assert.Equal(c, []string{address}, discoveredAddresses(s.targets, "web")) })
	}
	await(first)

	target.Store("")
	for range 2 {
		s.Close()
		s, _, _ = startScraper(t, o, config)
		await(first)
	}
	target.Store(second)
	await(second)
}
