package main

import (
	"net/url"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"syscall"
	"testing"
	"time"
)

// TestRetentionCommand previews rules, reloads them, and checks that an invalid rule changes nothing.
func TestRetentionCommand(t *testing.T) {
	file := filepath.Join(t.TempDir(), "config.yml")
	put := func(rules string) {
		t.Helper()
		if err := os.WriteFile(file, []byte("self-scrape-interval: 0s\n"+rules), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	put("")
	p := start(t, t.TempDir(), "--config", file, "--retention=0")
	defer p.stop()
	for _, name := range []string{"slo", "dev", "other"} {
		for _, days := range []int{1, 10, 100, 1000} {
			p.write(name, time.Now().AddDate(0, 0, -days), 1)
		}
	}
	nonZero := regexp.MustCompile(`[1-9]\d*\.\d b`)
	preview := func(want string, args ...string) {
		t.Helper()
		out, err := exec.Command(binary, append([]string{"retention", "--server", p.url}, args...)...).CombinedOutput()
		if got := nonZero.ReplaceAllString(strings.Join(strings.Fields(string(out)), " "), "N b"); err != nil || got != "RULE KEEP MATCHED SERIES SAMPLES BYTES "+want {
			t.Errorf("%v: %v\n%s", args, err, out)
		}
	}
	reload := func(rules, result string) {
		t.Helper()
		put(rules)
		if err := p.cmd.Process.Signal(syscall.SIGHUP); err != nil {
			t.Fatal(err)
		}
		p.waitFor(result)
	}
	const rules = "retention-rules:\n- {match: slo, keep: 0}\n- {match: '{__name__=~\"slo|dev\"}', keep: 7d}\n"
	const effects = `{__name__="slo"} forever 1 0 0 0.0 b {__name__=~"slo|dev"} 1w 1 1 3 N b (all other series) `
	put(rules)
	preview("(all other series) forever 3 0 0 0.0 b")
	preview(effects+"forever 1 0 0 0.0 b", "--config", file)
	preview(effects+"30d 1 1 2 N b", "--config", file, "--retention", "30d")
	put("retention-rules: [{match: dev, keep: 1y, downsample-after: 5d}]\n")
	preview(`DOWNSAMPLE-AFTER DOWNSAMPLED {__name__="dev"} 1y 1 1 1 N b 5d 2 (all other series) forever 2 0 0 0.0 b never 0`, "--config", file)

	reload(rules, "config reloaded")
	reload(rules+"- {match: other, keep: soon}\n", "line 5: retention-rules")
	preview(effects + "forever 1 0 0 0.0 b")
	p.expect(`count_over_time(dev[5y])`, time.Now(), "4")
	for path, want := range map[string]string{
		"/metrics":              "strandline_retention_rules_pending 1",
		"/api/v1/notifications": "will delete or downsample 3 samples",
		"/api/v1/status/config": `retention-rules:\n- {match: '{__name__=\"slo\"}', keep: 0s}`,
		"/api/v1/admin/retention/dry_run?rules=" + url.QueryEscape("- {match: a, keep: 1d}\n- {match: b}"): `"bad_data","error":"invalid parameter \"rules\": line 2`,
		"/api/v1/admin/retention/dry_run?retention=soon":                                                   `"bad_data"`,
	} {
		if _, body := p.get(path); !strings.Contains(body, want) {
			t.Errorf("%s lacks %s: %.1000s", path, want, body)
		}
	}
}
