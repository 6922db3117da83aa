package main

import (
	"crypto/sha256"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

// mixedLines returns five samples from an hour ago, among them a NaN, a stale marker and one with a start timestamp.
func mixedLines() string {
	at := time.Now().Add(-time.Hour).UnixMilli()
	return fmt.Sprintf(`{"metric":{"__name__":"m","job":"a"},"values":[0.1,"NaN",3,"NaN:7ff0000000000002"],"timestamps":[%d,%d,%d,%d]}
{"metric":{"__name__":"c_total"},"values":[7],"timestamps":[%[1]d],"start_timestamps":[1000]}
`, at, at+1000, at+2000, at+3000)
}

// proxyTo returns the URL of a proxy. If intercept returns a status code, the proxy responds with it.
func proxyTo(t *testing.T, target string, intercept func(*http.Request) int) string {
	u, err := url.Parse(target)
	require.NoError(t, err)
	proxy := httputil.NewSingleHostReverseProxy(u)
	s := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if code := intercept(r); code != 0 {
			w.WriteHeader(code)
			return
		}
		proxy.ServeHTTP(w, r)
	}))
	t.Cleanup(s.Close)
	return s.URL
}

//tier:long
func TestCopyAndCompareSamples(t *testing.T) {
	t.Parallel()
	source := serverWith(t, mixedLines(), "--external-labels=site=here")
	destination := serverWith(t, "")
	compare := func(server, with string) string {
		return combinedOutput("compare", "--samples", "--server", server, "--with", with)
	}
	require.Regexp(t, `(?s)nothing was compared.*exit status 1`, compare(destination, destination))
	require.Regexp(t, `(?s)missing +\{__name__="m", job="a"\}: 4 samples from .*0 samples match, 5 are missing.*exit status 1`, compare(destination, source))

	args := []string{"copy", "--server", source, "--to", destination + "/api/v1/write"}
	require.Regexp(t, `(?s)specify --external-labels keep.*exit status 1`, combinedOutput(args...))
	args = append(args, "--external-labels=drop")
	require.Equal(t, "5 of 5 samples would be sent\n", tool(t, append(args, "--dry-run")...))
	require.Equal(t, "5 samples sent with remote write 2.0, 5 of 5 verified\n", tool(t, args...))
	require.Equal(t, "0 samples sent, 5 of 5 verified\n", tool(t, args...))
	require.Regexp(t, `5 samples match, 0 are missing, 0 are extra.*\n<nil>`, compare(destination, source))

	tool(t, append(args, "--external-labels=keep", "--accept-existing")...)
	require.Regexp(t, `(?s)split +\{__name__="c_total"\}.*exit status 1`, compare(destination, source))
}

//tier:long
func TestCopyRejectsExternalLabelsThatSplitSeries(t *testing.T) {
	t.Parallel()
	plain := upLine("")
	labeled := strings.Replace(plain, `"job":"a"`, `"job":"a","site":"here"`, 1)
	source := serverWith(t, plain+mixedLines(), "--external-labels=site=here")
	for _, c := range []struct{ existing, wrong, right string }{{plain, "keep", "drop"}, {labeled, "drop", "keep"}} {
		args := []string{"copy", "--server", source, "--to", serverWith(t, c.existing) + "/api/v1/write"}
		require.Regexp(t, `(?s)would split series.*specify --external-labels `+c.right+`.*exit status 1`, combinedOutput(append(args, "--external-labels", c.wrong)...))
		require.Contains(t, tool(t, append(args, "--external-labels", c.right)...), "5 samples sent")
		require.Contains(t, tool(t, args...), "0 samples sent, 6 of 6 verified", "without the flag")
		forced := combinedOutput(append(args, "--external-labels", c.wrong, "--accept-existing")...)
		require.Regexp(t, `(?s)warning: .*would split series.*6 samples sent`, forced)
		require.NotContains(t, forced, "exit status")
		require.Regexp(t, `(?s)specify --external-labels keep.*exit status 1`, combinedOutput(args...), "the destination has both forms")
	}
}

// VictoriaMetrics responds with 204 to samples outside its retention, and to remote write 2.0.
func TestImportDoesNotTrustAnotherDatabase(t *testing.T) {
	t.Parallel()
	destination := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.URL.Path != "/api/v1/write" {
			http.NotFound(w, r)
			return
		}
		w.WriteHeader(http.StatusNoContent)
	}))
	defer destination.Close()
	out := combinedOutput("import", tempFile(t, "samples.jsonl", upLine("")), "--server", destination.URL)
	require.Regexp(t, `(?s)sent 1 sample, but .* did not confirm.*strandline copy.*exit status 1`, out)
	require.NotContains(t, out, "1 sample stored")
}

// The destination ignores remote write 2.0 as VictoriaMetrics does, and lacks remote read as Thanos does.
func TestCopyNegotiatesAndVerifiesWithQueries(t *testing.T) {
	t.Parallel()
	destination := proxyTo(t, serverWith(t, ""), func(r *http.Request) int {
		switch {
		case strings.Contains(r.Header.Get("Content-Type"), "write.v2"):
			return http.StatusNoContent
		case r.URL.Path == "/api/v1/read" || r.URL.Path == "/api/v1/export":
			return http.StatusNotFound
		}
		return 0
	})
	out := combinedOutput("copy", "--server", serverWith(t, mixedLines()), "--to", destination+"/api/v1/write")
	for _, want := range []string{"5 samples sent with remote write 1.0, 4 of 5 verified\n<nil>", "1 start timestamps were omitted", "1 stale markers cannot be verified"} {
		require.Contains(t, out, want)
	}
}

func TestCopyFailsIfTheDestinationDiscardsSamples(t *testing.T) {
	t.Parallel()
	source := serverWith(t, mixedLines())
	destination := proxyTo(t, serverWith(t, ""), func(r *http.Request) int {
		if r.URL.Path == "/push" {
			return http.StatusNoContent
		}
		return 0
	})
	args := []string{"copy", "--server", source, "--to", destination + "/push"}
	require.Regexp(t, `(?s)set --to-query-url.*exit status 1`, combinedOutput(args...))
	require.Contains(t, tool(t, append(args, "--no-verify")...), "none verified")
	require.Regexp(t, `(?s)0 of 5 verified.*5 samples are missing or different.*exit status 1`,
		combinedOutput(append(args, "--to-query-url", destination, "--verify-wait=0s")...))
}

// The destination's samples have the timestamps of the source, as if a run on another machine had altered them.
func TestCopyFailsIfNothingIsVerified(t *testing.T) {
	t.Parallel()
	line := upLine("")
	destination := serverWith(t, strings.Replace(line, `"values":[1]`, `"values":[2]`, 1))
	require.Regexp(t, `(?s)0 of 1 verified.*no sample was copied or verified.*exit status 1`,
		combinedOutput("copy", "--server", serverWith(t, line), "--to", destination+"/api/v1/write", "--accept-existing"))
}

func TestRepeatedCopyReportsAlteredSamples(t *testing.T) {
	t.Parallel()
	line := upLine("")
	unchanged := upLine(`,"unchanged":"1"`)
	altered := strings.Replace(line, `"values":[1]`, `"values":[2]`, 1)
	server := serverWith(t, unchanged)
	destination := proxyTo(t, server, func(r *http.Request) int {
		if r.URL.Path == "/api/v1/write" {
			r.URL.Path = "/api/v1/import"
			r.Header = http.Header{"Content-Type": {"application/json"}}
			r.Body = io.NopCloser(strings.NewReader(altered))
			r.ContentLength = int64(len(altered))
		}
		return 0
	})
	args := []string{"copy", "--server", serverWith(t, line+unchanged), "--to", destination + "/api/v1/write", "--verify-wait=0s"}
	for range 2 {
		require.Regexp(t, `(?s)1 of 2 verified.*1 samples are missing or different.*exit status 1`, combinedOutput(args...))
	}
	require.Regexp(t, `(?s)1 samples are skipped and not verified.*1 of 2 verified\n<nil>`, combinedOutput(append(args, "--accept-existing")...))
}

func TestCopyOfHAPairKeepsQueryResults(t *testing.T) {
	t.Parallel()
	at := time.Now().Add(-time.Hour).Truncate(10 * time.Minute).UnixMilli()
	source := serverWith(t, fmt.Sprintf(`{"metric":{"__name__":"m","__replica__":"a"},"values":[1,2,3],"timestamps":[%d,%d,%d]}
{"metric":{"__name__":"m","__replica__":"b"},"values":[1,2],"timestamps":[%d,%d]}
`, at+1000, at+16_000, at+31_000, at+5000, at+20_000))
	destination := start(t, t.TempDir(), "--retention=0", "--self-scrape-interval=0", "--replica-label=other")
	require.Contains(t, tool(t, "copy", "--server", source, "--to", destination.url+"/api/v1/write"), "3 of 3 verified")
	_, count := destination.get("/api/v1/query?query=" + url.QueryEscape("sum(count_over_time(m[1d]))"))
	require.Contains(t, count, `"3"]`, "a destination without HA deduplication must get one replica")
	require.Contains(t, tool(t, "compare", "--samples", "--server", destination.url, "--with", source), "3 samples match")
}

func TestCopyWithScopedToken(t *testing.T) {
	t.Parallel()
	const admin, shop = "admin-0123456789abcdef0123456789abcdef", "shop-0123456789abcdef0123456789abcdef"
	config := tempFile(t, "config.yml", fmt.Sprintf(`teams: [{name: shop, scope: ['{team="shop"}']}]
tokens:
- {name: admin, sha256: %x, role: admin}
- {name: shop, sha256: %x, role: read, team: shop}
`, sha256.Sum256([]byte(admin)), sha256.Sum256([]byte(shop))))
	source := serverWith(t, "", "--config", config, "--external-labels=site=here")
	lines := tempFile(t, "samples.jsonl", upLine(`,"team":"shop"`)+upLine(`,"team":"bank"`))
	tool(t, "import", lines, "--server", source, "--token-file", tempFile(t, "admin.token", admin))

	args := []string{"copy", "--server", source, "--token-file", tempFile(t, "shop.token", shop), "--to", serverWith(t, "") + "/api/v1/write"}
	require.Regexp(t, `(?s)cannot read the server's external labels.*exit status 1`, combinedOutput(append(args, "--external-labels=drop")...))
	require.Contains(t, tool(t, append(args, "--external-labels=keep")...), "1 of 1 verified")
}

func TestCopyOfDownsampledDataPreservesAlignedQueries(t *testing.T) {
	t.Parallel()
	dir, day := downsampledDir(t)
	source := start(t, dir, "--retention=0", "--self-scrape-interval=0")
	destination := serverWith(t, "")
	require.Regexp(t, `(?s)samples are estimates.*17280 of 17280 verified\n<nil>`, combinedOutput("copy", "--server", source.url, "--to", destination+"/api/v1/write"))
	rules := tempFile(t, "rules.yml", `groups: [{name: g, rules: [{record: a, expr: 'sum_over_time(uptime[1h])'},
  {record: b, expr: 'count_over_time(load[1h])'}, {record: c, expr: 'increase(requests_total[1h])'}]}]`)
	end := fmt.Sprint(day.Add(24 * time.Hour).Unix())
	require.Contains(t, tool(t, "compare", "--server", destination, "--with", source.url, "--time", end, "--range=1d", "--step=30m", "--tolerance=1e-12", rules), "3 match")
}

func TestCopyFollowsTheFormatOfBoundsAtTheDestination(t *testing.T) {
	t.Parallel()
	bucket := func(le string, age time.Duration) string {
		return fmt.Sprintf(`{"metric":{"__name__":"h_bucket","le":%q},"values":[1],"timestamps":[%d]}`+"\n", le, time.Now().Add(-age).UnixMilli())
	}
	source := serverWith(t, bucket("1.0", 48*time.Hour)+bucket("2.0", 48*time.Hour))
	destination := start(t, t.TempDir(), "--retention=0", "--self-scrape-interval=0")
	tool(t, "import", tempFile(t, "own.jsonl", bucket("1", time.Minute)), "--server", destination.url)
	require.Contains(t, tool(t, "copy", "--server", source, "--to", destination.url+"/api/v1/write"), "2 of 2 verified")
	_, values := destination.get("/api/v1/label/le/values")
	require.Contains(t, values, `["1","2.0"]`)
}

func TestCopyReportsValuesThatAnotherRunHasAltered(t *testing.T) {
	t.Parallel()
	lines := upLine("") + upLine(`,"unchanged":"1"`)
	destination := serverWith(t, strings.Replace(lines, `"values":[1]`, `"values":[2]`, 1))
	require.Regexp(t, `(?s)--tolerance.*--accept-existing.*1 of 2 verified.*exit status 1`,
		combinedOutput("copy", "--server", serverWith(t, lines), "--to", destination+"/api/v1/write"))
}

func TestCopyContinuesForwardedHAPair(t *testing.T) {
	t.Parallel()
	first := twoHoursAgo()
	scrapes := func(replica string, from, to int) string {
		offset := map[string]time.Duration{"b": 4 * time.Second}[replica]
		return scrapeLine(fmt.Sprintf(`"__name__":"m","__replica__":%q`, replica), first.Add(time.Duration(from)*15*time.Second+offset), to-from)
	}
	source := serverWith(t, scrapes("a", 0, 100)+scrapes("b", 0, 100))
	const a, b = `m{__replica__="a"}`, `m{__replica__="b"}`
	receiver := func(lines ...string) (*process, []string) {
		p := start(t, t.TempDir(), "--self-scrape-interval=0", "--replica-label=other")
		p.postLines(lines...)
		return p, []string{"copy", "--server", source, "--to", p.url + "/api/v1/write"}
	}

	both, args := receiver(scrapes("a", 60, 100), scrapes("b", 60, 100))
	require.Equal(t, "120 samples sent with remote write 2.0, 200 of 200 verified\n", tool(t, args...))
	require.Equal(t, map[string]int{a: 100, b: 100}, both.samplesBySeries())

	one, args := receiver(scrapes("a", 60, 100))
	require.Regexp(t, `(?s)only some of the HA replicas.*__replica__=~"\|a".*exit status 1`, combinedOutput(args...))
	tool(t, append(args, "--match", `{__replica__=~"|a"}`)...)
	require.Equal(t, map[string]int{a: 100}, one.samplesBySeries())

	_, args = receiver(scrapes("", 0, 60), scrapes("a", 60, 100), scrapes("b", 60, 100))
	require.Equal(t, "0 samples sent, 80 of 200 verified\n", tool(t, args...), "after a deduplicated copy")
}

//tier:long
func TestCopyAndCompareDivideALargeMetric(t *testing.T) {
	t.Parallel()
	first := time.Now().Truncate(6 * time.Hour).Add(-5 * time.Hour)
	lines := []string{scrapeLine(`"__name__":"m"`, first, 1000)}
	for i := range 899 {
		lines = append(lines, scrapeLine(fmt.Sprintf(`"__name__":"m","path":"(%d|\"."`, i), first, 1000))
	}
	source := serverWith(t, strings.Join(lines, ""))
	destination := serverWith(t, "")
	require.Contains(t, tool(t, "copy", "--server", source, "--to", destination+"/api/v1/write"), "900000 of 900000 verified")
	require.Contains(t, tool(t, "compare", "--samples", "--server", destination, "--with", source), "900000 samples match")
}

func TestCopyAndImportFollowTheBucketFormatOfEachJob(t *testing.T) {
	destination, first := startForImport(t), twoHoursAgo()
	buckets := func(pushed, scraped string, n int) string {
		const metric = `"__name__":"h_bucket","job":%q,"le":%q`
		return scrapeLine(fmt.Sprintf(metric, "pushed", pushed), first, n) + scrapeLine(fmt.Sprintf(metric, "scraped", scraped), first, n)
	}
	const pushed, scraped = `h_bucket{job="pushed", le="1"}`, `h_bucket{job="scraped", le="1.0"}`
	destination.postLines(buckets("1", "1.0", 1))
	mustImport(t, tempFile(t, "export.jsonl", buckets("1", "1", 2)), "--server", destination.url)
	require.Equal(t, map[string]int{pushed: 2, scraped: 2}, destination.samplesBySeries())
	tool(t, "copy", "--server", serverWith(t, buckets("1.0", "1.0", 3)), "--to", destination.url+"/api/v1/write")
	require.Equal(t, map[string]int{pushed: 3, scraped: 3}, destination.samplesBySeries())
}

func TestCopyAndImportLabelWithReplacementCharacter(t *testing.T) {
	source, destination := startForImport(t, "--external-labels=site=here"), startForImport(t)
	source.postLines(scrapeLine(`"__name__":"m","path":"/\ufffd"`, twoHoursAgo(), 3))
	require.Contains(t, tool(t, "copy", "--server", source.url, "--to", destination.url+"/api/v1/write", "--external-labels=drop"), "3 of 3 verified")
	require.Contains(t, mustImport(t, "--from", source.url, "--server", destination.url), "3 samples stored")
}
