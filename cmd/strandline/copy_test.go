package main

import (
	"fmt"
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

	tool(t, append(args, "--external-labels=keep")...)
	require.Regexp(t, `(?s)split +\{__name__="c_total"\}.*exit status 1`, compare(destination, source))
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
