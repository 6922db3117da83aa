package remotedata

import (
	"errors"
	"fmt"
	"math"
	"net/http"
	"net/http/httptest"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/strandline-db/strandline/cmd/strandline/internal/client"
	"github.com/strandline-db/strandline/cmd/strandline/internal/transfer"
	"github.com/strandline-db/strandline/shard/model"
)

const day = 24 * hour

var countQuery = regexp.MustCompile(`\[(\d+)ms\] offset (\d+)ms`)

// countedRange returns the start and end of the range in a query of Server.count.
func countedRange(r *http.Request) (start, end int64) {
	m := countQuery.FindStringSubmatch(r.FormValue("query"))
	end = integer(r.FormValue("time"))*1000 - integer(m[2])
	return end - integer(m[1]), end
}

func integer(s string) int64 {
	n, _ := strconv.ParseInt(s, 10, 64)
	return n
}

func writeNumber(w http.ResponseWriter, n int) {
	fmt.Fprintf(w, `{"status":"success","data":{"resultType":"vector","result":[{"metric":{},"value":[0,"%d"]}]}}`, n)
}

// victoria imitates VictoriaMetrics with one series. Its series API rejects every request.
type victoria struct {
	times    []int64
	maxRange int64               // exports of longer ranges are rejected; 0: no limit
	noCount  bool                // queries are rejected
	unnamed  bool                // there are series without a metric name
	failing  string              // a path that returns 503
	omit     func(at int64) bool // whether an export silently omits a sample
}

func (v *victoria) between(minT, maxT int64) []int64 {
	return slices.DeleteFunc(slices.Clone(v.times), func(at int64) bool { return at < minT || at > maxT })
}

func (v *victoria) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	start, end := integer(r.FormValue("start"))*1000, integer(r.FormValue("end"))*1000
	switch path := r.URL.Path; {
	case path == v.failing:
		w.WriteHeader(http.StatusServiceUnavailable)
	case path == "/api/v1/query" && !v.noCount:
		start, end = countedRange(r)
		writeNumber(w, len(v.between(start+1, end)))
	case path != "/api/v1/export" || v.maxRange > 0 && end-start > v.maxRange:
		http.Error(w, "too many series", http.StatusUnprocessableEntity)
	case strings.Contains(r.FormValue("match[]"), `__name__=""`):
		if v.unnamed {
			fmt.Fprintln(w, `{"metric":{"b":"c"},"values":[1],"timestamps":[1]}`)
		}
	default:
		for _, at := range v.between(start, end) {
			if v.omit == nil || !v.omit(at) {
				fmt.Fprintf(w, `{"metric":{"__name__":"a"},"values":[1],"timestamps":[%d]}`+"\n", at)
			}
		}
	}
}

// importAll reads a server without a time range, and returns the timestamps and the parts' errors.
func importAll(t *testing.T, h http.Handler) (s *Server, times []int64, incomplete error) {
	t.Helper()
	server := httptest.NewServer(h)
	defer server.Close()
	s, err := Open(t.Context(), &Options{Client: &client.Client{URL: server.URL}, MinT: math.MinInt64 / 4, MaxT: math.MaxInt64 / 4})
	require.NoError(t, err)
	for _, p := range s.Parts() {
		err := p.Read(t.Context(), func(b *model.Batch) error { times = append(times, b.T...); return nil }, func(int64) {})
		incomplete = errors.Join(incomplete, err)
	}
	return s, times, incomplete
}

func TestImportFindsAllHistory(t *testing.T) {
	t.Parallel()
	const edge = 80_000 * window
	times := []int64{0, edge - 400*day, edge - 5*day, edge - 1, edge, edge + 1, 4_000_000_000_000}
	for name, v := range map[string]*victoria{
		"gaps and future samples": {times: times},
		"large ranges rejected":   {times: times, maxRange: 3000 * day},
		"queries rejected":        {times: times, noCount: true},
	} {
		s, got, err := importAll(t, v)
		require.NoError(t, err, name)
		require.Equal(t, times, got, name)
		require.LessOrEqual(t, len(s.Parts()), 1+probeWindows*len(times), name)
		require.Equal(t, v.noCount, len(s.Notes()) > 0, name)
	}
}

func TestImportReportsMissingData(t *testing.T) {
	t.Parallel()
	times := []int64{first, first + 1, first + 30*day}
	for want, c := range map[string]struct {
		victoria
		imported []int64
	}{
		"has 2 samples but delivered 1": {victoria{omit: func(at int64) bool { return at == first }}, times[1:]},
		"has 1 samples but delivered 0": {victoria{omit: func(at int64) bool { return at == times[2] }}, times[:2]},
		"without a metric name":         {victoria{unnamed: true}, times},
		"metadata was skipped":          {victoria{failing: "/api/v1/metadata"}, times},
		"exemplars were skipped":        {victoria{failing: "/api/v1/query_exemplars"}, times},
	} {
		c.times = times
		_, got, err := importAll(t, &c.victoria)
		require.ErrorIs(t, err, transfer.ErrIncomplete, want)
		require.ErrorContains(t, err, want)
		require.Equal(t, c.imported, slices.Compact(got), want)
	}
}

// TestShortReadIsRepeated covers both references: a count, and a second read.
func TestShortReadIsRepeated(t *testing.T) {
	t.Parallel()
	for _, noCount := range []bool{false, true} {
		reads, shortRead := 0, 1
		if noCount {
			shortRead = 2
		}
		server := httptest.NewServer(&victoria{noCount: noCount, times: []int64{first}, omit: func(int64) bool { reads++; return reads == shortRead }})
		defer server.Close()
		s := &Server{o: &Options{Client: &client.Client{URL: server.URL}}, exports: true}
		var got tally
		require.NoError(t, s.readRange(t.Context(), s.verified(s.export), s.o.Match, first, first+hour, got.add))
		require.EqualValues(t, 1, got.samples)
	}
}

// TestRemoteReadIsVerified uses a stream that ends cleanly between two frames.
func TestRemoteReadIsVerified(t *testing.T) {
	t.Parallel()
	for _, c := range []struct{ series, rangeSamples int }{{1, 1}, {2, 1}, {1, 2}} {
		mux := http.NewServeMux()
		mux.HandleFunc("/api/v1/series", func(w http.ResponseWriter, _ *http.Request) { fmt.Fprint(w, `{"data":[]}`) })
		mux.HandleFunc("/api/v1/read", func(w http.ResponseWriter, _ *http.Request) {
			w.Header().Set("Content-Type", "application/x-streamed-protobuf")
			_, _ = w.Write(streamed(t))
		})
		mux.HandleFunc("/api/v1/query", func(w http.ResponseWriter, r *http.Request) {
			if strings.Contains(r.FormValue("query"), "vector(1)") {
				writeNumber(w, c.rangeSamples)
				return
			}
			start, end := countedRange(r)
			if c.rangeSamples == 1 { // Prometheus 3 excludes the start
				start++
			}
			switch {
			case start < 0:
				t.Errorf("the counted range starts at %d", start)
			case start <= 2000 && end >= 0:
				writeNumber(w, c.series)
			default:
				writeNumber(w, 0)
			}
		})
		_, got, err := importAll(t, mux)
		require.Equal(t, []int64{0, 1000, 2000}, got[:3])
		if c.series == 1 {
			require.NoError(t, err)
		} else {
			require.ErrorContains(t, err, "has 2 series but delivered 1")
		}
	}
}
