package e2e

import (
	"fmt"
	"net/http"
	"net/url"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

func TestRelabeling(t *testing.T) {
	t.Parallel()
	const rules = `write-relabel-configs:
- {source_labels: [n], regex: %s, action: drop}
- {regex: writer, action: labeldrop}
- {target_label: env, replacement: prod}
`
	file := filepath.Join(t.TempDir(), "strandline.yml")
	write(t, file, fmt.Sprintf(rules, "1"))
	s := serve(t, t.TempDir(), "--config", file)
	now := time.Now().UnixMilli()
	send := func(path, contentType, body string) {
		t.Helper()
		res, err := http.Post(s.base+path, contentType, strings.NewReader(body))
		require.NoError(t, err)
		require.NoError(t, res.Body.Close())
		require.Less(t, res.StatusCode, 300, path)
		require.Equal(t, "1", res.Header.Get("X-Strandline-Samples-Dropped"), path)
	}
	stored := func(want ...string) {
		t.Helper()
		var m matrix
		require.NoError(t, query(t.Context(), s.base, "query", url.Values{"query": {`{n!=""}[1h]`}}, &m))
		var got []string
		for _, series := range m {
			require.Equal(t, "prod", series.Metric["env"])
			require.Len(t, series.Metric, 3)
			got = append(got, series.Metric["__name__"]+series.Metric["n"])
		}
		require.ElementsMatch(t, want, got)
	}
	body, _ := newLedger().request(0, 2, now)
	send("/api/v1/write", v1, string(body))
	send("/write", "text/plain", "influx,n=0,writer=a value=1\ninflux,n=1 value=1")
	send("/api/v1/import", "text/plain", "text{n=\"0\",writer=\"a\"} 1\ntext{n=\"1\"} 1\n")
	point := `{"timeUnixNano":"%d000000","asDouble":1,"attributes":[{"key":"n","value":{"stringValue":"%d"}}]}`
	send("/api/v1/otlp/v1/metrics", "application/json",
		fmt.Sprintf(`{"resourceMetrics":[{"scopeMetrics":[{"metrics":[{"name":"otlp","gauge":{"dataPoints":[`+point+","+point+`]}}]}]}]}`, now, 0, now, 1))
	stored("ledger0", "influx0", "text0", "otlp0")
	require.Equal(t, "4", metric(t, s, `strandline_relabel_dropped_samples_total{action="drop",rule="1"}`))

	// Series that collide are merged, and the last value wins.
	send("/write?precision=ms", "text/plain", fmt.Sprintf("merged,n=0,writer=a value=1 %d\nmerged,n=0,writer=b value=2 %[1]d\nmerged,n=1 value=3", now))
	var m matrix
	require.NoError(t, query(t.Context(), s.base, "query", url.Values{"query": {`merged[1h]`}}, &m))
	require.Len(t, m[0].Values, 1)
	require.Equal(t, `"2"`, string(m[0].Values[0][1]))
	require.Equal(t, "1", metric(t, s, "strandline_relabel_collisions_total"))

	// Until the reload, the server and the file have different rules.
	write(t, file, fmt.Sprintf(rules, "0"))
	require.Contains(t, strand(t, "relabel", "--server", s.base, `m{n="1"}`), "dropped by rule 1 (drop)")
	tried := strand(t, "relabel", "--config", file, `m{n="1",writer="a"}`, `m{n="1",writer="b"}`)
	require.Contains(t, tried, `stored as {__name__="m", env="prod", n="1"}`)
	require.Contains(t, tried, `mixed with those of {__name__="m", n="1", writer="a"}`)
	reload := func() int {
		res, err := http.Post(s.base+"/-/reload", "", nil)
		require.NoError(t, err)
		require.NoError(t, res.Body.Close())
		return res.StatusCode
	}
	require.Equal(t, http.StatusOK, reload())
	write(t, file, fmt.Sprintf(rules, "'('"))
	out, err := run(t, "check", "config", file)
	require.Error(t, err)
	require.Contains(t, out, "line 2: write-relabel-configs: rule 1")
	require.NotEqual(t, http.StatusOK, reload())
	require.Contains(t, strand(t, "relabel", "--server", s.base, `m{n="0"}`), "dropped by rule 1 (drop)")
	send("/api/v1/write", v1, string(body))
	stored("ledger0", "ledger1", "influx0", "text0", "otlp0", "merged0")
}
