package remotedata

import (
	"bytes"
	"context"
	"fmt"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/prometheus/prometheus/model/labels"
	"github.com/stretchr/testify/require"

	"github.com/strandline-db/strandline/cmd/strandline/internal/client"
	"github.com/strandline-db/strandline/shard/model"
)

// TestExportIsDeduplicated imitates VictoriaMetrics with -dedup.minScrapeInterval=30s, which keeps the last sample of
// each interval within the requested range, unless an export sets reduce_mem_usage.
func TestExportIsDeduplicated(t *testing.T) {
	t.Parallel()
	const edge, interval = 80_000 * window, 30_000
	raw := &victoria{times: []int64{edge - 45_000, edge - 30_000, edge - 15_000, edge, edge + 15_000, edge + 30_000}}
	deduplicated := func(minT, maxT int64) (kept []int64) {
		times := raw.between(minT, maxT)
		for i, at := range times {
			if i+1 == len(times) || (at-1)/interval != (times[i+1]-1)/interval {
				kept = append(kept, at)
			}
		}
		return kept
	}
	_, got, err := importAll(t, http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		switch {
		case r.URL.Path == "/api/v1/query":
			start, end := countedRange(r)
			writeNumber(w, len(deduplicated(start+1, end)))
		case r.URL.Path == "/api/v1/export" && r.FormValue("reduce_mem_usage") == "":
			for _, at := range deduplicated(integer(r.FormValue("start"))*1000, integer(r.FormValue("end"))*1000) {
				fmt.Fprintf(w, `{"metric":{"__name__":"a"},"values":[1],"timestamps":[%d]}`+"\n", at)
			}
		default:
			raw.ServeHTTP(w, r)
		}
	}))
	require.NoError(t, err)
	require.Equal(t, []int64{edge - 30_000, edge, edge + 30_000}, got)
}

const seriesResponse = `{"status":"success","warnings":["data"],"data":[{"__name__":"a"},{"__name__":"b"}]}`

func TestTruncatedSeriesListIsAnError(t *testing.T) {
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) { fmt.Fprint(w, seriesResponse) }))
	defer server.Close()
	var names []string
	s := &Server{o: &Options{Client: &client.Client{URL: server.URL}}}
	require.NoError(t, s.eachSeries(t.Context(), nil, span{0, 1}, 0, func(ls labels.Labels) { names = append(names, ls.Get(nameLabel)) }))
	require.Equal(t, []string{"a", "b"}, names)
	for n := range strings.LastIndex(seriesResponse, "]") {
		require.Error(t, decodeSeries(strings.NewReader(seriesResponse[:n]), func(labels.Labels) {}), "the first %d bytes", n)
	}
}

func TestRejectedCheckForMergedSeriesIsReported(t *testing.T) {
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		http.Error(w, "too many series", http.StatusUnprocessableEntity)
	}))
	defer server.Close()
	s := &Server{o: &Options{Client: &client.Client{URL: server.URL}}, external: map[string]string{"site": "here"}}
	readNothing := func(context.Context, []*labels.Matcher, int64, int64, func(*model.Batch) error) error { return nil }
	require.NoError(t, s.byOrigin(readNothing, "site")(t.Context(), nil, 0, 1, nil))
	require.Len(t, s.Notes(), 1)
	require.Contains(t, s.Notes()[0], "may have overwritten each other")
}

func FuzzDecodeSeries(f *testing.F) {
	f.Add([]byte(seriesResponse))
	f.Fuzz(func(t *testing.T, b []byte) {
		series := 0
		err := decodeSeries(bytes.NewReader(b), func(labels.Labels) { series++ })
		if series > len(b)/2 {
			t.Errorf("%d bytes were decoded as %d series; error: %v", len(b), series, err)
		}
	})
}
