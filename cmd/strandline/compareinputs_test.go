package main

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

// serverWith starts a server that has the samples of some JSON lines, and returns its URL.
func serverWith(t *testing.T, lines string, args ...string) string {
	t.Helper()
	p := start(t, t.TempDir(), append([]string{"--retention=0", "--self-scrape-interval=0"}, args...)...)
	if lines != "" {
		tool(t, "import", tempFile(t, "samples.jsonl", lines), "--server", p.url)
	}
	return p.url
}

// upLine returns a JSON line with a sample of up from ten minutes ago. labels starts with a comma.
func upLine(labels string) string {
	return fmt.Sprintf(`{"metric":{"__name__":"up","job":"a"%s},"values":[1],"timestamps":[%d]}`+"\n",
		labels, time.Now().Add(-10*time.Minute).UnixMilli())
}

func TestCompareRequiresData(t *testing.T) {
	t.Parallel()
	full := serverWith(t, upLine(""))
	empty := serverWith(t, "")
	file := tempFile(t, "rules.yml", `groups: [{name: g, rules: [{alert: Down, expr: up == 0}, {alert: Watchdog, expr: vector(1)},
  {alert: Gone, expr: absent(nosuch)}]}]`)
	compare := func(server, with string) string {
		return combinedOutput("compare", "--server", server, "--with", with, file)
	}
	require.Regexp(t, `(?s)input +\{__name__="up"\}: 1 of 1 series only on the other server; first: up\{job="a"\}.*exit status 1`, compare(empty, full))
	require.Regexp(t, `(?s)nothing was compared.*exit status 1`, compare(empty, empty))
	require.Regexp(t, `2 match, 0 differ; 1 have no data.*\n<nil>`, compare(full, full))
}

// TestCompareIgnoresStartTimestamps compares a server that has start timestamps with one that has none, as Prometheus by default.
func TestCompareIgnoresStartTimestamps(t *testing.T) {
	t.Parallel()
	at := time.Now().Add(-10 * time.Minute).UnixMilli()
	samples := fmt.Sprintf(`{"metric":{"__name__":"errors_total"},"values":[1,1],"timestamps":[%d,%d]`, at, at+15_000)
	with := serverWith(t, samples+fmt.Sprintf(`,"start_timestamps":[%d,%[1]d]}`+"\n", at-1000))
	without := serverWith(t, samples+"}\n")
	file := tempFile(t, "rules.yml", "groups: [{name: g, rules: [{record: errors, expr: 'increase(errors_total[5m])'}]}]")

	require.Regexp(t, `1 match, 0 differ.*\n<nil>`, combinedOutput("compare", "--server", with, "--with", without, file))
	require.Regexp(t, `(?s)results differ.*exit status 1`,
		combinedOutput("compare", "--server", without, "--with", with, "--with-header", "X-Prometheus-Use-Start-Timestamps: true", file))
}

func TestCompareReportsMetricsQLRulesIndividually(t *testing.T) {
	t.Parallel()
	here := serverWith(t, "")
	const nothing = `{"resultType":"matrix","result":[]}`
	there := answering(t, map[string]string{"rate(m)": nothing, "m default 0": nothing, "m": nothing})
	file := tempFile(t, "rules.yml", `groups:
- name: g
  concurrency: 2
  eval_delay: 1m
  rules: [{record: first, expr: rate(m)}, {record: valid, expr: m}, {alert: Second, expr: m default 0}]
`)
	out := combinedOutput("compare", "--server", here, "--with", there, file)
	for _, want := range []string{"group g: first", "requires a range", "group g: Second", "vector(0)", "3 expressions: 0 match, 2 differ; 1 have no data",
		"use query_offset", "exit status 1"} {
		require.Contains(t, out, want)
	}
	require.NotContains(t, out, "concurrency")
}

func TestCompareDetectsSeriesThatExternalLabelsSplit(t *testing.T) {
	t.Parallel()
	line := upLine("")
	old := serverWith(t, line, "--external-labels=site=here")
	split := serverWith(t, line+upLine(`,"site":"here"`))
	file := tempFile(t, "rules.yml", "groups: [{name: g, rules: [{alert: Down, expr: up == 0}]}]")
	require.Regexp(t, `(?s)series are split by external labels.*exit status 1`, combinedOutput("compare", "--server", split, "--with", old, file))
	require.Regexp(t, `<nil>$`, combinedOutput("compare", "--server", split, "--with", old, "--ignore-label", "site", file))
}

// answering is a server whose answers to queries and other paths are given.
func answering(t *testing.T, answers map[string]string) string {
	s := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		key := r.URL.Path
		if q := r.FormValue("query"); q != "" {
			key = q
		}
		text, ok := answers[key]
		if !ok {
			w.WriteHeader(http.StatusUnprocessableEntity)
			fmt.Fprintf(w, `{"status":"error","errorType":"execution","error":"no %s"}`, strings.ReplaceAll(key, `"`, "'"))
			return
		}
		fmt.Fprintf(w, `{"status":"success","data":%s}`, text)
	}))
	t.Cleanup(s.Close)
	return s.URL
}
