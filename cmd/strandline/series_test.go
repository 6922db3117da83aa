package main

import (
	"fmt"
	"io"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
)

// TestLimitsOfSeries: they refuse with their name, are seen coming, and are raised by a reload.
func TestLimitsOfSeries(t *testing.T) {
	file := filepath.Join(t.TempDir(), "config.yml")
	put := func(series int) {
		t.Helper()
		text := fmt.Sprintf("self-scrape-interval: 0s\nmax-series-per-metric: 3\nseries-limits:\n- {selector: '{job=\"a\"}', series: %d}\n", series)
		if err := os.WriteFile(file, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	put(2)
	p := start(t, t.TempDir(), "--config", file)
	defer p.stop()
	write := func(i, code int, want string) {
		t.Helper()
		res, err := http.Post(p.url+"/write", "text/plain", strings.NewReader(fmt.Sprintf("m,job=a,i=%d value=1", i)))
		if err != nil {
			t.Fatal(err)
		}
		defer res.Body.Close()
		if body, _ := io.ReadAll(res.Body); res.StatusCode != code || !strings.Contains(string(body), want) {
			t.Errorf("series %d: %d %s", i, res.StatusCode, body)
		}
	}
	write(1, 204, "")
	write(2, 204, "")
	write(3, 400, "raise series-limits")
	write(1, 204, "")
	for path, want := range map[string]string{
		"/metrics":                `strandline_series_limit_used_ratio{of="{job=\"a\"}",setting="series-limits"} 1`,
		"/api/v1/status/capacity": `"seriesByJob":[{"name":"a","series":2}]`,
		"/api/v1/notifications":   "raise series-limits",
	} {
		if _, body := p.get(path); !strings.Contains(body, want) {
			t.Errorf("%s lacks %s: %.1000s", path, want, body)
		}
	}
	put(10)
	if err := p.cmd.Process.Signal(syscall.SIGHUP); err != nil {
		t.Fatal(err)
	}
	p.waitFor("config reloaded")
	write(3, 204, "")
	write(4, 400, "raise max-series-per-metric")
}

// TestSeriesFloodUnderMemoryLimit sends 40 MB of labels to a server whose series may use 8 MB.
//
//tier:long,cores
func TestSeriesFloodUnderMemoryLimit(t *testing.T) {
	t.Setenv("GOMEMLIMIT", "64MiB")
	p := start(t, t.TempDir(), "--self-scrape-interval=0")
	defer p.stop()
	write := func(batch int) (int, string) {
		t.Helper()
		var lines strings.Builder
		for i := range 100 {
			fmt.Fprintf(&lines, "m,id=%010000d value=1\n", 100*batch+i)
		}
		res, err := http.Post(p.url+"/write", "text/plain", strings.NewReader(lines.String()))
		if err != nil {
			t.Fatal(err)
		}
		defer res.Body.Close()
		body, _ := io.ReadAll(res.Body)
		return res.StatusCode, string(body)
	}
	for batch := range 40 {
		write(batch)
	}
	if code, body := write(40); code != http.StatusBadRequest || !strings.Contains(body, "raise the memory limit") {
		t.Errorf("new series: %d %.300s", code, body)
	}
	if code, body := write(0); code != http.StatusNoContent {
		t.Errorf("active series: %d %.300s", code, body)
	}
	if _, body := p.get("/api/v1/status/flags"); !strings.Contains(body, `"max-series":"131072"`) {
		t.Errorf("flags: %s", body)
	}
}
