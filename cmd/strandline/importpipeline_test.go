package main

import (
	"crypto/sha256"
	"encoding/json"
	"fmt"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/strandline-db/strandline/cmd/strandline/internal/client"
)

// startForImport starts a server that stores only what a test sends to it.
func startForImport(t *testing.T, flags ...string) *process {
	t.Helper()
	t.Setenv("XDG_CACHE_HOME", t.TempDir())
	return start(t, t.TempDir(), append([]string{"--self-scrape-interval=0"}, flags...)...)
}

// scrapeLine returns a JSON line with n samples, one every 15 seconds. metric is the contents of a JSON object.
func scrapeLine(metric string, first time.Time, n int) string {
	var times []string
	for i := range n {
		times = append(times, fmt.Sprint(first.UnixMilli()+int64(i)*15_000))
	}
	return fmt.Sprintf(`{"metric":{%s},"values":[1%s],"timestamps":[%s]}`+"\n", metric, strings.Repeat(",1", n-1), strings.Join(times, ","))
}

func (p *process) postLines(lines ...string) {
	p.t.Helper()
	res, err := http.Post(p.url+"/api/v1/import", "application/stream+json", strings.NewReader(strings.Join(lines, "")))
	require.NoError(p.t, err)
	require.NoError(p.t, res.Body.Close())
	require.Less(p.t, res.StatusCode, 300, "status of a write")
}

// samplesBySeries returns the number of samples of each stored series.
func (p *process) samplesBySeries() map[string]int {
	p.t.Helper()
	_, body := p.get("/api/v1/export?match[]=" + url.QueryEscape(`{__name__!=""}`))
	counts := map[string]int{}
	for text := range strings.Lines(body) {
		var line struct {
			Metric     map[string]string
			Timestamps []int64
		}
		require.NoError(p.t, json.Unmarshal([]byte(text), &line))
		counts[client.SeriesName(line.Metric)] += len(line.Timestamps)
	}
	return counts
}

func mustImport(t *testing.T, args ...string) string {
	t.Helper()
	out, ok := importOutput(args...)
	require.True(t, ok, "the import failed: %s", out)
	return out
}

// twoHoursAgo is early enough for all samples of a test to be history.
func twoHoursAgo() time.Time { return time.Now().Add(-2 * time.Hour).Truncate(time.Second) }

func TestImportSkipsOverlap(t *testing.T) {
	source, destination, first := startForImport(t), startForImport(t), twoHoursAgo()
	const both, onlySource = `"__name__":"up","instance":"a"`, `"__name__":"up","instance":"b"`
	source.postLines(scrapeLine(both, first, 100), scrapeLine(onlySource, first, 100))
	destination.postLines(scrapeLine(both, first.Add(59*15*time.Second+7*time.Second), 50))
	args := []string{"--from", source.url, "--server", destination.url}

	out := mustImport(t, append(args, "--dry-run")...)
	require.Regexp(t, `(?s)Overlap: +the destination has its own samples of 1 series.*skips 40 samples.*instance +2 +"[ab]", "[ab]".*160 samples in 2 series`, out)
	require.Equal(t, map[string]int{`up{instance="a"}`: 50}, destination.samplesBySeries(), "after a dry run")
	for range 2 {
		require.Contains(t, mustImport(t, args...), "skips 40 samples")
		require.Equal(t, map[string]int{`up{instance="a"}`: 110, `up{instance="b"}`: 100}, destination.samplesBySeries())
	}
	mustImport(t, append(args, "--overlap=keep")...)
	require.Equal(t, 150, destination.samplesBySeries()[`up{instance="a"}`], "with --overlap=keep")
}

// startWithTokens starts a server with further settings, and returns the files with its tokens, by name.
func startWithTokens(t *testing.T, settings string) (p *process, files map[string]string) {
	t.Helper()
	settings += "tokens:\n"
	files = map[string]string{}
	for name, access := range map[string]string{
		"writer": "role: write", "reader": "role: read", "admin": "role: admin",
		"team-writer": `role: write, scope: ['{team="a"}']`, "team-reader": `role: read, scope: ['{team="a"}']`,
	} {
		token := "secret-0123456789abcdef-of-the-" + name
		settings += fmt.Sprintf("- {name: %s, sha256: '%x', %s}\n", name, sha256.Sum256([]byte(token)), access)
		files[name] = tempFile(t, name, token)
	}
	return startForImport(t, "--config", tempFile(t, "config.yml", settings)), files
}

func TestImportWithWriteOnlyToken(t *testing.T) {
	source := startForImport(t)
	source.postLines(scrapeLine(`"__name__":"m"`, twoHoursAgo(), 3))
	destination, tokens := startWithTokens(t, "")
	writer, admin := tokens["writer"], tokens["admin"]
	earlierRelease := proxyTo(t, destination.url, func(r *http.Request) int {
		r.Header.Del("X-Strandline-Skip-Overlap")
		return 0
	})
	args := []string{"--from", source.url, "--server", earlierRelease, "--token-file"}

	require.Regexp(t, `(?s)Warning: +the destination cannot be read.*note: overlaps and label conflicts were not checked.*3 samples stored`,
		mustImport(t, append(args, writer)...))
	require.NotContains(t, mustImport(t, append(args, admin)...), "not checked")

	out, ok := importOutput(append(args, writer, "--overlap=skip")...)
	require.False(t, ok, out)
	require.Contains(t, out, "cannot check the destination for overlapping samples")
}

//tier:long
func TestServerSkipsOverlapForWriteToken(t *testing.T) {
	p, tokens := startWithTokens(t, "")
	first := twoHoursAgo()
	const metric = `"__name__":"up","instance":"a"`
	for team, selector := range map[string]string{"": `up{team=""}`, "team-": `up{team="a"}`} {
		importLines := func(lines string, flags ...string) string {
			return mustImport(t, append(flags, "--server", p.url, "--token-file", tokens[team+"writer"], tempFile(t, "samples.jsonl", lines))...)
		}
		requireStored := func(want string) {
			out := tool(t, "query", "--server", p.url, "--token-file", tokens["admin"], "count_over_time("+selector+"[1d]) == "+want)
			require.Contains(t, out, `instance="a"`, "expected %s samples of %s", want, selector)
		}
		importLines(scrapeLine(metric, first.Add(59*15*time.Second+7*time.Second), 50))
		require.Regexp(t, `(?s)skipped 10 samples.*\n0 samples stored`, importLines(scrapeLine(metric, first.Add(20*time.Minute), 10)))
		history := scrapeLine(metric, first, 100)
		for range 2 {
			require.Regexp(t, `(?s)skipped 40 samples.*\n60 samples stored`, importLines(history))
			requireStored("110")
		}
		outOfOrder := scrapeLine(`"__name__":"other"`, first, 1) + scrapeLine(metric, first.Add(time.Second), 10)
		require.Regexp(t, `(?s)skipped 80 samples`, importLines(history+outOfOrder+history))
		requireStored("120")
		importLines(history, "--overlap=keep")
		requireStored("160")
	}
}

func TestOwnLabelThatEqualsAnExternalLabel(t *testing.T) {
	source := startForImport(t, "--external-labels=region=eu,site=here")
	destination := startForImport(t, "--external-labels=region=eu,site=here")
	first := time.Now().Add(-30 * time.Minute)
	source.postLines(scrapeLine(`"__name__":"up","region":"eu"`, first, 10), scrapeLine(`"__name__":"up"`, first.Add(5*time.Minute), 20),
		scrapeLine(`"__name__":"up","region":"us"`, first, 30))
	mustImport(t, "--from", source.url, "--server", destination.url)
	require.Equal(t, source.samplesBySeries(), destination.samplesBySeries())
	require.Contains(t, tool(t, "compare", "--samples", "--server", destination.url, "--with", source.url), "60 samples match")
	require.Contains(t, mustImport(t, "--from", source.url, "--server", startForImport(t).url, "--external-labels=keep"), "60 samples stored")
}

func TestImportReportsSeriesThatAnExternalLabelMerges(t *testing.T) {
	source, first := startForImport(t, "--external-labels=region=eu"), twoHoursAgo()
	args := []string{"--from", source.url, "--server", startForImport(t).url, "--dry-run", "--external-labels"}
	source.postLines(scrapeLine(`"__name__":"m","region":"eu"`, first, 3), scrapeLine(`"__name__":"other"`, first, 3))
	require.NotContains(t, mustImport(t, append(args, "keep")...), "are merged")
	source.postLines(scrapeLine(`"__name__":"m"`, first, 3))
	require.Contains(t, mustImport(t, append(args, "keep")...), `are merged, such as {__name__="m", region="eu"}`)
	require.NotContains(t, mustImport(t, append(args, "drop")...), "are merged")
}

func TestImportFailsIfAnExternalLabelOverwritesSamples(t *testing.T) {
	source, first := startForImport(t, "--external-labels=region=eu,site=here"), twoHoursAgo()
	different := strings.Replace(scrapeLine(`"__name__":"m"`, first, 3), "[1,1,1]", "[1,5,1]", 1)
	source.postLines(scrapeLine(`"__name__":"m","region":"eu"`, first, 3), different)
	args := []string{"--from", source.url, "--server", startForImport(t).url}
	for _, mode := range []string{"--dry-run", "--dry-run=false"} {
		out, ok := importOutput(append(args, "--external-labels=keep", mode)...)
		require.False(t, ok, out)
		require.Contains(t, out, `overwrite 1 sample, such as {__name__="m", region="eu", site="here"}`)
	}
	require.Contains(t, mustImport(t, append(args, "--external-labels=drop")...), "6 samples stored")
}

//tier:long
func TestImportChecksOverlapsWithReadToken(t *testing.T) {
	p, tokens := startWithTokens(t, "")
	first := twoHoursAgo()
	for _, team := range []string{"", "team-"} {
		metric := fmt.Sprintf(`"__name__":"up","instance":"%sa"`, team)
		args := []string{"--server", p.url, "--token-file", tokens[team+"writer"]}
		mustImport(t, append(args, tempFile(t, "own.jsonl", scrapeLine(metric, first.Add(59*15*time.Second+7*time.Second), 50)))...)
		args = append(args, tempFile(t, "old.jsonl", scrapeLine(metric, first, 100)), "--read-token-file")

		out, ok := importOutput(append(args, tokens[team+"writer"])...)
		require.False(t, ok, "the import succeeded with a read token that cannot read: %s", out)
		require.Regexp(t, `(?s)skips 40 samples.*\n60 samples stored`, mustImport(t, append(args, tokens[team+"reader"])...))
	}
	out, ok := importOutput(tempFile(t, "any.jsonl", scrapeLine(`"__name__":"m"`, first, 1)), "--server", p.url,
		"--token-file", tokens["writer"], "--read-token-file", tokens["team-reader"])
	require.False(t, ok, out)
	require.Contains(t, out, "does not include all series")
}

func TestImportReportsUnknownScope(t *testing.T) {
	source, destination := startForImport(t), startForImport(t)
	line := scrapeLine(`"__name__":"m"`, twoHoursAgo(), 3)
	source.postLines(line)
	target, err := url.Parse(destination.url)
	require.NoError(t, err)
	withSessionStatus := func(status int) string {
		mux := http.NewServeMux()
		mux.Handle("/", httputil.NewSingleHostReverseProxy(target))
		mux.HandleFunc("/api/v1/session", func(w http.ResponseWriter, _ *http.Request) { w.WriteHeader(status) })
		proxy := httptest.NewServer(mux)
		t.Cleanup(proxy.Close)
		return proxy.URL
	}
	failing := withSessionStatus(http.StatusServiceUnavailable)
	out, ok := importOutput("--from", source.url, "--server", failing)
	require.False(t, ok, "the import succeeded without the scope: %s", out)
	require.Regexp(t, "cannot check the destination for overlapping samples: failed to read the scope.*503", out)
	require.Empty(t, destination.samplesBySeries(), "series after the failed import")

	require.Contains(t, mustImport(t, tempFile(t, "export.jsonl", line), "--server", failing), "not checked: failed to read the scope")
	require.NotContains(t, mustImport(t, "--from", source.url, "--server", withSessionStatus(http.StatusNotFound)), "not checked")
}

func TestImportFindsExternalLabelsWithScopedToken(t *testing.T) {
	source, tokens := startWithTokens(t, "external-labels: site=eu\n")
	first := twoHoursAgo()
	lines := scrapeLine(`"__name__":"m","team":"a"`, first, 3) + scrapeLine(`"__name__":"own","site":"eu","team":"a"`, first, 3)
	mustImport(t, tempFile(t, "export.jsonl", lines), "--server", source.url, "--token-file", tokens["admin"])
	destination := startForImport(t)
	require.Contains(t, mustImport(t, "--from", source.url, "--from-token-file", tokens["team-reader"], "--server", destination.url), `site="eu" is dropped`)
	require.Equal(t, map[string]int{`m{team="a"}`: 3, `own{site="eu", team="a"}`: 3}, destination.samplesBySeries())
}

func TestImportDoesNotMergeTwoServers(t *testing.T) {
	eu, us, destination := startForImport(t, "--external-labels=site=eu"), startForImport(t, "--external-labels=site=us"), startForImport(t)
	const metric = `"__name__":"up","instance":"localhost:9100"`
	eu.postLines(scrapeLine(metric, twoHoursAgo(), 10))
	us.postLines(scrapeLine(metric, twoHoursAgo().Add(7*time.Second), 10))
	for range 2 {
		mustImport(t, "--from", eu.url, "--server", destination.url)
	}
	out, ok := importOutput("--from", us.url, "--server", destination.url)
	require.False(t, ok, out)
	require.Contains(t, out, `cannot decide whether to import the external label site="us"`)
	require.Equal(t, map[string]int{`up{instance="localhost:9100"}`: 10}, destination.samplesBySeries())
}

func TestImportDoesNotMergeServersThatScrapeOnlyThemselves(t *testing.T) {
	eu, us, destination := startForImport(t, "--external-labels=site=eu"), startForImport(t, "--external-labels=site=us"), startForImport(t)
	lines := func(first time.Time) string {
		return scrapeLine(`"__name__":"up","job":"strandline"`, first, 10) + scrapeLine(`"__name__":"orders"`, first, 10)
	}
	eu.postLines(lines(twoHoursAgo()))
	us.postLines(lines(twoHoursAgo().Add(7 * time.Second)))
	mustImport(t, "--from", eu.url, "--server", destination.url)
	out, ok := importOutput("--from", us.url, "--server", destination.url)
	require.False(t, ok, out)
	require.Contains(t, out, `cannot decide whether to import the external label site="us"`)
}

func TestOnlyAdminsImportBeyondSeriesLimits(t *testing.T) {
	p, tokens := startWithTokens(t, "series-limits: [{selector: '{team=\"a\"}', series: 5}]\n")
	writer, admin := tokens["writer"], tokens["admin"]
	var lines strings.Builder
	for i := range 20 {
		lines.WriteString(scrapeLine(fmt.Sprintf(`"__name__":"m","team":"a","pod":"%d"`, i), twoHoursAgo(), 1))
	}
	args := []string{tempFile(t, "export.jsonl", lines.String()), "--server", p.url, "--token-file"}
	out, ok := importOutput(append(args, writer)...)
	require.False(t, ok, out)
	require.Regexp(t, `(?s)\n5 samples stored.*exempt only for an admin`, out)
	require.Contains(t, mustImport(t, append(args, admin)...), "20 samples stored")
}

func TestImportFollowsExternalLabelsOfTheDestination(t *testing.T) {
	source, first := startForImport(t, "--external-labels=site=eu"), twoHoursAgo()
	source.postLines(scrapeLine(`"__name__":"up","instance":"a"`, first, 3), scrapeLine(`"__name__":"own","site":"eu"`, first, 3))

	empty := startForImport(t)
	require.Contains(t, mustImport(t, "--from", source.url, "--server", empty.url), `site="eu" is dropped`)
	require.Equal(t, source.samplesBySeries(), empty.samplesBySeries(), "a copy has the stored labels")

	receiver := startForImport(t)
	receiver.postLines(scrapeLine(`"__name__":"up","instance":"a","site":"eu"`, first.Add(time.Hour), 1))
	args := []string{"--from", source.url, "--server", receiver.url}
	require.Regexp(t, `Label conflicts: .*additional labels \{site="eu"\}`, mustImport(t, append(args, "--external-labels=drop", "--dry-run")...))
	require.Contains(t, mustImport(t, args...), `site="eu" is kept`)
	got := receiver.samplesBySeries()
	require.Len(t, got, 2, "series after remote write and an import: %v", got)
	require.Equal(t, 4, got[client.SeriesName(map[string]string{"__name__": "up", "instance": "a", "site": "eu"})])
}

func TestImportFollowsBucketFormatOfTheDestination(t *testing.T) {
	destination, first := startForImport(t), twoHoursAgo()
	destination.postLines(scrapeLine(`"__name__":"scraped_bucket","le":"1.0"`, first.Add(time.Hour), 1),
		scrapeLine(`"__name__":"pushed_bucket","le":"1"`, first.Add(time.Hour), 1))
	var lines string
	for _, metric := range []string{"scraped_bucket", "pushed_bucket", "ended_bucket"} {
		lines += scrapeLine(fmt.Sprintf(`"__name__":%q,"le":"1"`, metric), first, 2)
	}
	out := mustImport(t, tempFile(t, "export.jsonl", lines), "--server", destination.url)
	require.Regexp(t, `"ended_bucket".*--le-format=float`, out)
	require.Equal(t, map[string]int{`scraped_bucket{le="1.0"}`: 3, `pushed_bucket{le="1"}`: 3, `ended_bucket{le="1"}`: 2}, destination.samplesBySeries())
}

func TestImportCopiesStartTimestamps(t *testing.T) {
	source, destination, at := startForImport(t), startForImport(t), twoHoursAgo().UnixMilli()
	line := fmt.Sprintf(`{"metric":{"__name__":"m_total"},"values":[1],"timestamps":[%d],"start_timestamps":[%d]}`+"\n", at, at-5000)
	source.postLines(line)
	mustImport(t, "--from", source.url, "--server", destination.url)
	_, body := destination.get("/api/v1/export?match[]=m_total")
	require.Equal(t, line, body)
}

func TestImportRenamesStoredSeries(t *testing.T) {
	p, first := startForImport(t), twoHoursAgo()
	p.postLines(scrapeLine(`"__name__":"old","pod":"a"`, first, 4), scrapeLine(`"__name__":"old","pod":"b"`, first.Add(time.Second), 4))
	relabel := func(rules string) (string, bool) {
		return importOutput("--from", p.url, "--server", p.url, "--match", "old", "--relabel", tempFile(t, "rules.yml", rules))
	}
	out, ok := relabel("- {source_labels: [pod], regex: b, action: drop}\n- {target_label: __name__, replacement: new}\n")
	require.True(t, ok, out)
	require.Contains(t, out, "--relabel dropped 4 samples")
	require.Equal(t, map[string]int{`old{pod="a"}`: 4, `old{pod="b"}`: 4, `new{pod="a"}`: 4}, p.samplesBySeries())

	for rules, message := range map[string]string{
		"- {regex: pod, action: labeldrop}": "would be merged",
		"- {regexp: pod}":                   "regexp",
		"# no rules":                        "expected a list of relabeling rules",
	} {
		out, ok = relabel(rules)
		require.False(t, ok, rules)
		require.Contains(t, out, message)
	}
}

func TestImportOfMoreSeriesThanTheLimit(t *testing.T) {
	const limit = 200
	p, first := startForImport(t, fmt.Sprint("--max-series=", limit)), twoHoursAgo()
	var lines strings.Builder
	for i := range 10 * limit {
		lines.WriteString(scrapeLine(fmt.Sprintf(`"__name__":"m","pod":"%d"`, i), first, 1))
	}
	require.Contains(t, mustImport(t, tempFile(t, "export.jsonl", lines.String()), "--server", p.url), " samples stored")
	p.write("live", time.Now(), 1)
	require.Len(t, p.samplesBySeries(), 10*limit+1)
}
