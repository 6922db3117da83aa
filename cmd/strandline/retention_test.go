package main

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"net/url"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

// TestRetentionCommand previews rules, reloads them, and checks that an invalid rule changes nothing.
//
//tier:long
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
		"/api/v1/notifications": "would delete 3 samples",
		"/api/v1/status/config": `retention-rules:\n- {match: '{__name__=\"slo\"}', keep: 0s}`,
		"/api/v1/admin/retention/dry_run?rules=" + url.QueryEscape("- {match: a, keep: 1d}\n- {match: b}"): `"bad_data","error":"invalid parameter \"rules\": line 2`,
		"/api/v1/admin/retention/dry_run?retention=soon":                                                   `"bad_data"`,
	} {
		if _, body := p.get(path); !strings.Contains(body, want) {
			t.Errorf("%s lacks %s: %.1000s", path, want, body)
		}
	}
}

// TestRetentionReloadsWithRules replaces a short retention and a rule by a long retention and another rule,
// and then restarts without the file.
//
//tier:long
func TestRetentionReloadsWithRules(t *testing.T) {
	file, data := filepath.Join(t.TempDir(), "config.yml"), t.TempDir()
	require.NoError(t, os.WriteFile(file, []byte("retention: 30d\nretention-rules: [{match: slo, keep: 5y}]\n"), 0o600))
	p := start(t, data, "--config", file, "--self-scrape-interval=0")
	p.write("slo", time.Now().AddDate(0, 0, -1000), 1)
	const next = "retention: 5y\nretention-bytes: 1GiB\nretention-rules: [{match: '{env=\"dev\"}', keep: 7d}, {match: 'up{env=\"dev\"}', keep: 1y}]\n"
	require.NoError(t, os.WriteFile(file, []byte(next), 0o600))
	run := func(args ...string) string {
		t.Helper()
		out, err := exec.Command(binary, args...).CombinedOutput()
		require.NoError(t, err, "%s", out)
		return strings.Join(strings.Fields(string(out)), " ")
	}
	const shadowed, keepsAll = "never applies, because rule 1", "(all other series) 5y 1 0 0"
	require.Contains(t, run("check", "config", file), shadowed)
	preview := run("retention", "--server", p.url, "--config", file)
	require.Contains(t, preview, keepsAll)
	require.Contains(t, preview, shadowed)
	require.Contains(t, preview, `rule 1, {env="dev"}, applies to no stored series`)
	require.NoError(t, p.cmd.Process.Signal(syscall.SIGHUP))
	p.waitFor(shadowed)
	p.waitFor("config reloaded")
	_, body := p.get("/api/v1/status/runtimeinfo")
	require.Contains(t, body, `"storageRetention":"5y or 1GiB"`)
	_, body = p.get("/api/v1/notifications")
	require.NotContains(t, body, "will delete")
	p.stop()

	p = start(t, data, "--self-scrape-interval=0")
	defer p.stop()
	require.Contains(t, run("retention", "--server", p.url), keepsAll)
	_, body = p.get("/api/v1/notifications")
	require.Contains(t, body, "retention is not set, so the recorded value, 5y, stays in effect")
	require.Contains(t, body, "`retention-rules: []`")
	_, body = p.get("/api/v1/status/flags")
	require.Contains(t, body, `"retention":"5y"`)
	require.Contains(t, body, `"retention-bytes":"1GiB"`)
	p.expect(`count_over_time(slo[5y])`, time.Now(), "1")
}

//tier:long
func TestRetentionConfirmCommand(t *testing.T) {
	file := filepath.Join(t.TempDir(), "config.yml")
	require.NoError(t, os.WriteFile(file, []byte("retention: 1y\n"), 0o600))
	p := start(t, t.TempDir(), "--config", file, "--self-scrape-interval=0")
	defer p.stop()
	p.write("old", time.Now().AddDate(0, 0, -100), 1)
	confirm := func(answer string) (string, error) {
		cmd := exec.Command(binary, "retention", "confirm", "--server", p.url)
		cmd.Stdin = strings.NewReader(answer)
		out, err := cmd.CombinedOutput()
		return strings.Join(strings.Fields(string(out)), " "), err
	}

	out, err := confirm("yes\n")
	require.Error(t, err)
	require.Contains(t, out, "nothing to confirm")

	require.NoError(t, os.WriteFile(file, []byte("retention: 30d\nretention-bytes: 1GiB\n"), 0o600))
	require.NoError(t, p.cmd.Process.Signal(syscall.SIGHUP))
	p.waitFor("config reloaded")
	_, err = confirm("no\n")
	require.Error(t, err)
	p.expect(`count_over_time(old[1y])`, time.Now(), "1")

	out, err = confirm("yes\n")
	require.NoError(t, err, out)
	require.Contains(t, out, "new: retention: 30d, retention-rules: 0, retention-bytes: 1GiB")
	require.Contains(t, out, "(all other series) 30d 1 1 1")
	p.expect(`absent_over_time(old[1y])`, time.Now(), "1")
}

// Release 0.8.0 accepts a confirmation, but does not apply the reduction.
func TestRetentionConfirmFailsWithOlderServer(t *testing.T) {
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		fmt.Fprint(w, `{"status":"success","data":{"id":"1"}}`)
	}))
	defer server.Close()

	out, err := exec.Command(binary, "retention", "confirm", "--server", server.URL, "--yes", "--format", "json").CombinedOutput()
	require.Error(t, err)
	require.Contains(t, string(out), "run this command against an upgraded node")
}
