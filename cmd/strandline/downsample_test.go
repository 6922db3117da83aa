package main

import (
	"bufio"
	"fmt"
	"math/rand/v2"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"os/exec"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/prometheus/prometheus/model/labels"
	"github.com/stretchr/testify/require"

	"github.com/strandline-db/strandline/engine"
	"github.com/strandline-db/strandline/shard/model"
)

// downsampledDir returns a data directory with one downsampled day, and the start of that day.
func downsampledDir(t *testing.T) (string, time.Time) {
	dir, day := t.TempDir(), time.Now().Add(-20*24*time.Hour).Truncate(24*time.Hour)
	db, err := engine.Open(dir, &engine.Options{
		Shards: 2, Retention: -1, RetentionRules: []model.RetentionRule{{DownsampleAfter: 48 * time.Hour}},
	})
	require.NoError(t, err)
	var b model.Batch
	r, total := rand.New(rand.NewPCG(1, 2)), 0.0
	for i := range 5760 {
		total += float64(r.IntN(100))
		for name, v := range map[string]float64{"uptime": min(1, float64((i+200)/4%83)), "load": r.ExpFloat64(), "requests_total": total} {
			b.Add(labels.FromStrings("__name__", name), day.Add(time.Duration(15*i+4)*time.Second), v)
		}
	}
	_, err = db.Append(t.Context(), &b)
	require.NoError(t, err)
	for range 2 {
		require.NoError(t, db.Flush(t.Context()))
		require.NoError(t, db.Maintain(t.Context()))
	}
	require.NoError(t, db.Close())
	return dir, day
}

func combinedOutput(args ...string) string {
	out, err := exec.Command(binary, args...).CombinedOutput()
	return fmt.Sprint(string(out), err)
}

// responsesOf returns the responses, with their annotations, to aligned and unaligned queries of a day.
func responsesOf(p *process, day time.Time) (all []string) {
	for _, expr := range []string{"uptime", "load", "avg_over_time(uptime[1d])", "count_over_time(load[1h])", "rate(requests_total[5m])", "rate(load[1h])"} {
		for _, step := range []int{1800, 421} {
			_, body := p.get(fmt.Sprintf("/api/v1/query_range?query=%s&start=%d&end=%d&step=%d", url.QueryEscape(expr), day.Unix(), day.Unix()+86400, step))
			parts := strings.FieldsFunc(body, func(r rune) bool { return r == '"' })
			if i := slices.Index(parts, "infos"); i >= 0 { // their order is random
				slices.Sort(parts[i:])
			}
			all = append(all, strings.Join(parts, `"`))
		}
	}
	return all
}

//tier:long
func TestCopyOfDownsampledDataIsLossless(t *testing.T) {
	dir, day := downsampledDir(t)
	flags := []string{"--retention=0", "--self-scrape-interval=0"}
	source := start(t, dir, flags...)
	late := fmt.Sprintf(`{"metric":{"__name__":"requests_total"},"values":[1500],"timestamps":[%d]}`, day.UnixMilli()+500_000)
	require.Contains(t, combinedOutput("import", tempFile(t, "late.jsonl", late), "--server", source.url), "1 sample replaced estimates")
	want := responsesOf(source, day)
	require.Contains(t, want[0], "downsampled data: samples before")

	copyDir := t.TempDir()
	direct := start(t, copyDir, flags...)
	middle := fmt.Sprint(day.Unix() + 30_000) // inside a half hour
	tool(t, "import", "--from", source.url, "--server", direct.url, "--end", middle)
	tool(t, "import", "--from", source.url, "--server", direct.url, "--start", middle)
	require.Equal(t, want, responsesOf(direct, day))
	direct.stop()
	direct = start(t, copyDir, flags...)
	require.Equal(t, want, responsesOf(direct, day))
	direct.stop()

	for _, format := range []string{"jsonl", "csv"} {
		res, err := http.Get(source.url + "/api/v1/export?match[]=uptime&format=" + format)
		require.NoError(t, err)
		require.NoError(t, res.Body.Close())
		require.Contains(t, res.Header.Get("X-Strandline-Warning"), "counts and averages will be wrong")
	}
	source.stop()
	require.Contains(t, combinedOutput("export", "--data", dir, "--format", "csv", "--match", "uptime"), "note: samples before")
	file := tempFile(t, "export.jsonl", tool(t, "export", "--data", dir))
	fromFile := start(t, t.TempDir(), flags...)
	defer fromFile.stop()
	tool(t, "import", file, "--server", fromFile.url)
	require.Equal(t, want, responsesOf(fromFile, day))

	short := start(t, t.TempDir(), "--retention=7d", "--self-scrape-interval=0")
	defer short.stop()
	require.Regexp(t, `(?s)T00:00:04Z to .*T23:59:49Z\n0 samples stored.*older than the retention.*exit status 1`, combinedOutput("import", file, "--server", short.url))
}

// TestLossyCopyOfDownsampledDataIsReported uses a proxy that behaves as earlier releases do.
//
//tier:long
func TestLossyCopyOfDownsampledDataIsReported(t *testing.T) {
	older := func(p *process) string {
		target, err := url.Parse(p.url)
		require.NoError(t, err)
		proxy := httputil.NewSingleHostReverseProxy(target)
		s := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			r.Header.Del("X-Strandline-Accept-JSON-Lines")
			r.Header.Set("Content-Type", strings.Replace(r.Header.Get("Content-Type"), "strandline.", "unknown.", 1))
			proxy.ServeHTTP(w, r)
		}))
		t.Cleanup(s.Close)
		return s.URL
	}
	dir, _ := downsampledDir(t)
	source, destination := start(t, dir, "--retention=0", "--self-scrape-interval=0"), start(t, t.TempDir(), "--retention=0", "--self-scrape-interval=0")
	defer source.stop()
	defer destination.stop()
	require.Contains(t, combinedOutput("import", "--from", older(source), "--server", destination.url), "sent only the samples that it kept")
	require.Regexp(t, `(?s)upgrade the server.*exit status 1`, combinedOutput("import", "--from", source.url, "--server", older(destination)))
}

func TestRulesSLOsAndLiveFramesHaveAnnotations(t *testing.T) {
	dir, _ := downsampledDir(t)
	const expr, warning = "quantile_over_time(0.95, rate(requests_total[5m])[30d:5m])", `"warnings":["PromQL warning: downsampled data: quantile_over_time`
	rules := tempFile(t, "rules.yml", "groups: [{name: g, interval: 1s, rules: [{record: r, expr: '"+expr+"'}, {alert: a, expr: '"+expr+"'}]}]")
	config := tempFile(t, "config.yml", "slo: [{name: s, target: 99, error-ratio: '"+strings.Replace(expr, "30d", "$window", 1)+" / 1000'}]")
	p := start(t, dir, "--retention=0", "--self-scrape-interval=0", "--config", config, "--rule-files", rules)
	defer p.stop()
	require.Eventually(t, func() bool {
		_, body := p.get("/api/v1/rules?rule_group[]=g")
		return strings.Count(body, warning) == 2 && strings.Count(body, `"infos":["PromQL info: downsampled data`) == 2
	}, time.Minute, 50*time.Millisecond)
	_, body := p.get("/api/v1/slo")
	require.Contains(t, body, warning)

	cmd := exec.CommandContext(t.Context(), binary, "live", expr, "--server", p.url, "--step", "1s")
	out, err := cmd.StdoutPipe()
	require.NoError(t, err)
	require.NoError(t, cmd.Start())
	line, err := bufio.NewReader(out).ReadString('\n')
	require.NoError(t, cmd.Process.Kill())
	require.Error(t, cmd.Wait())
	require.NoError(t, err)
	require.Contains(t, line, warning)
}

// summaryLine returns a downsampled half hour of 60 samples with a value, and the time of the first one.
func summaryLine(instance string, value, offset int64) (string, time.Time) {
	at := time.Now().Add(-72 * time.Hour).Truncate(time.Hour)
	first := at.UnixMilli() + offset
	return fmt.Sprintf(`{"metric":{"__name__":"m","instance":%q},"values":[%d,%[2]d,%[2]d],"timestamps":[%d,%d,%d],"downsampled":{"dropped":[49,8,0],"excess":[0,0,0],"before":%d}}`+"\n",
		instance, value, first, first+1_500_000, first+1_770_000, at.Add(time.Hour).UnixMilli()), at
}

func TestImportOfDownsampledDataWithStartTimestamps(t *testing.T) {
	p := start(t, t.TempDir(), "--self-scrape-interval=0")
	defer p.stop()
	line, at := summaryLine("a", 2, 1000)
	raw := fmt.Sprintf(`{"metric":{"__name__":"m","instance":"a"},"values":[5],"timestamps":[%d],"start_timestamps":[1000]}`, at.Add(45*time.Minute).UnixMilli())
	require.Contains(t, tool(t, "import", tempFile(t, "m.jsonl", raw+"\n"+line), "--server", p.url), "4 samples stored")
	_, body := p.get(fmt.Sprint("/api/v1/query?query=sum_over_time(m[1h])&time=", at.Add(time.Hour).Unix()))
	require.Contains(t, body, `,"125"]`)
}

func TestImportReportsDownsampledDataThatRelabelingLoses(t *testing.T) {
	config := tempFile(t, "config.yml", "write-relabel-configs: [{source_labels: [instance], regex: c, action: drop}, {regex: instance, action: labeldrop}]")
	p := start(t, t.TempDir(), "--self-scrape-interval=0", "--config", config)
	defer p.stop()
	a, _ := summaryLine("a", 2, 1000)
	b, _ := summaryLine("b", 3, 2000)
	c, _ := summaryLine("c", 4, 1000)
	require.Regexp(t, `(?s)3 samples were dropped.*\n0 samples stored`, combinedOutput("import", tempFile(t, "c.jsonl", c), "--server", p.url))
	require.Regexp(t, `stored\n<nil>$`, combinedOutput("import", tempFile(t, "aa.jsonl", a+a), "--server", p.url))
	both := tempFile(t, "ab.jsonl", a+b)
	require.Regexp(t, `(?s)3 samples were merged.*overwritten.*exit status 1`, combinedOutput("import", both, "--server", p.url))
	require.Regexp(t, `(?s)m\{instance="b"\} +\S+:00:02Z +3\n.*6 samples in 2 series`, combinedOutput("import", both, "--dry-run", "--server", p.url))
}

//tier:long
func TestImportWarnsOfDownsamplingWithoutConfirmation(t *testing.T) {
	config := tempFile(t, "config.yml", `retention-rules: [{match: exempt, keep: 0}, {match: '{job="node"}', downsample-after: 10d}]`)
	p := start(t, t.TempDir(), "--self-scrape-interval=0", "--config", config)
	defer p.stop()
	sample := func(series string, days int) string {
		return fmt.Sprintf("%s 1 %d\n", series, time.Now().AddDate(0, 0, -days).UnixMilli())
	}
	unaffected := tempFile(t, "unaffected.prom", sample(`recent{job="node"}`, 5)+sample(`exempt{job="node"}`, 30)+sample("unmatched", 30))
	affected := tempFile(t, "affected.prom", sample(`a{job="node"}`, 30)+sample(`b{job="node"}`, 30))
	for _, mode := range []string{"--dry-run=true", "--dry-run=false"} {
		out := combinedOutput("import", unaffected, mode, "--server", p.url)
		require.Contains(t, out, "3 samples")
		require.NotContains(t, out, "warning")
		out = combinedOutput("import", affected, mode, "--server", p.url)
		require.Equal(t, 1, strings.Count(out, `rule {job="node"} permanently downsamples imported samples older than 10d`), out)
		require.NotContains(t, out, "exit status")
	}
}
