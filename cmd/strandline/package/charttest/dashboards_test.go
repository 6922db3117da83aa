package charttest

import (
	"fmt"
	"net/http"
	"net/url"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/prometheus/common/model"
	"github.com/stretchr/testify/require"

	"github.com/strandline-db/strandline/server/dashboards"
)

// eachQuery calls f with a name and the expression of each query in the dashboards that the server lists.
func eachQuery(t *testing.T, r *release, f func(name, expr string)) {
	files, err := filepath.Glob(chart + "/dashboards/*.yaml")
	require.NoError(t, err)
	require.Len(t, files, 5)
	values := map[string]string{"namespace": "shop", "kind": "Deployment", "workload": "web", "pod": "web-5d-a", "node": "host-0", "__rate_interval": "2m"}
	for _, file := range files {
		require.NoError(t, r.get(t.Context(), "/api/v1/dashboards/"+strings.TrimSuffix(filepath.Base(file), ".yaml"), new(any)))
		text, err := os.ReadFile(file)
		require.NoError(t, err)
		d, err := dashboards.Parse(file, text)
		require.NoError(t, err)
		for _, row := range d.Rows {
			for _, panel := range row.Panels {
				for _, q := range panel.Queries {
					expr, err := dashboards.Fill(q.Expr, values)
					require.NoError(t, err)
					f(strings.TrimSuffix(d.Title+" / "+panel.Title+" / "+q.Name+q.Legend, " / "), expr)
				}
			}
		}
	}
}

// testDashboards checks that the chart's scrape jobs provide the labels that the queries need.
func testDashboards(t *testing.T, r *release) {
	eachQuery(t, r, func(_, expr string) { r.awaitResult(t, expr) })
}

// testDashboardValues imports two hours of testdata/history.txt, and compares all results with testdata/results.txt.
func testDashboardValues(t *testing.T, r *release) {
	text, err := os.ReadFile("testdata/history.txt")
	require.NoError(t, err)
	const length = 7200
	start := time.Now().Unix() - 2*length
	var body strings.Builder
	for line := range strings.Lines(string(text)) {
		series, value, ok := strings.Cut(strings.TrimSpace(line), "} ")
		if !ok {
			continue
		}
		number, counter := strings.CutSuffix(strings.Replace(value, "START", fmt.Sprint(start), 1), "/h")
		v, err := strconv.ParseFloat(number, 64)
		require.NoError(t, err, line)
		for s := int64(0); s <= length; s += 30 {
			sample := v
			if counter {
				sample = v * float64(s) / 3600
			}
			fmt.Fprintf(&body, "%s} %f %d\n", series, sample, (start+s)*1000)
		}
	}
	await(t, "the history is imported", func() error {
		_, err := request(t.Context(), http.MethodPost, r.endpoints(r.name)[0]+"/api/v1/import/prometheus", string(r.tokens["write"]), body.String())
		return err
	})

	var got strings.Builder
	eachQuery(t, r, func(name, expr string) {
		var data struct{ Result model.Vector }
		await(t, name, func() error {
			return r.get(t.Context(), fmt.Sprint("/api/v1/query?consistency=linearizable&time=", start+length, "&query=", url.QueryEscape(expr)), &data)
		})
		var results []string
		for _, s := range data.Result {
			results = append(results, strings.TrimPrefix(fmt.Sprintf("%s %.6g", s.Metric, float64(s.Value)), "{} "))
		}
		slices.Sort(results)
		fmt.Fprintf(&got, "%s: %s\n", name, strings.Join(results, "; "))
	})
	want, err := os.ReadFile("testdata/results.txt")
	require.NoError(t, err)
	require.Equal(t, string(want), got.String())
}
