package main

import (
	"fmt"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

//tier:long
func TestDeleteWarnsOfEstimatesOutsideItsRange(t *testing.T) {
	const warning = "the deletion also removes the estimates"
	p := start(t, t.TempDir(), "--self-scrape-interval=0")
	defer p.stop()
	line, at := summaryLine("a", 2, 1000)
	raw := fmt.Sprintf(`{"metric":{"__name__":"raw"},"values":[1,2],"timestamps":[%d,%d]}`, at.UnixMilli(), at.UnixMilli()+900_000)
	tool(t, "import", tempFile(t, "m.jsonl", line+raw), "--server", p.url)
	after := func(d time.Duration) string { return at.Add(d).UTC().Format(time.RFC3339Nano) }
	for name, c := range map[string]struct {
		match, start, end string
		warnings          int
	}{
		"all time":                {"m", "", "", 0},
		"whole half hour":         {"m", after(0), after(30*time.Minute - time.Millisecond), 0},
		"all of its samples":      {"m", after(time.Second), "", 0},
		"before the first sample": {"m", "", after(0), 0},
		"raw series":              {"raw", "", after(time.Minute), 0},
		"first sample":            {"m", "", after(time.Second), 1},
		"second half":             {"m", after(15 * time.Minute), "", 1},
		"middle":                  {"m", after(time.Minute), after(26 * time.Minute), 1},
	} {
		out := combinedOutput("delete", "--dry-run", "--server", p.url, "--match", c.match, "--start", c.start, "--end", c.end)
		require.Contains(t, out, "samples that match", name)
		require.Equal(t, c.warnings, strings.Count(out, "warning:"), "%s: %s", name, out)
	}
	require.Regexp(t, "(?s)"+warning+".*Continue", combinedOutput("delete", "--server", p.url, "--match=m", "--end", after(time.Second)))

	res, err := http.PostForm(p.url+"/api/v1/admin/tsdb/delete_series?match[]=m&end="+after(time.Second), nil)
	require.NoError(t, err)
	require.NoError(t, res.Body.Close())
	require.Equal(t, http.StatusNoContent, res.StatusCode)
	require.Contains(t, res.Header.Get("X-Strandline-Warning"), warning)
	_, body := p.get("/api/v1/query?query=count_over_time(m[1h])&time=" + after(time.Hour))
	require.Contains(t, body, `,"2"]`, "only the kept samples remain")
}
