package e2e

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"sync"
	"testing"

	"github.com/prometheus/prometheus/prompb"
)

// TestSlowQueriesEnd runs twenty queries that would take minutes. Half of them end because their
// clients disconnect, and the others at their timeout. TestMemoryLimit checks memory use.
func TestSlowQueriesEnd(t *testing.T) {
	const queries = 20
	s := serve(t, t.TempDir(), "--query-timeout=10m")
	fillHour(t, s.base)
	ctx, leave := context.WithCancel(t.Context())
	defer leave()
	var wg sync.WaitGroup
	for i := range queries {
		wg.Go(func() {
			of, timeout := t.Context(), "8s"
			if i%2 == 0 {
				of, timeout = ctx, "10m"
			}
			expr := fmt.Sprintf(`stddev_over_time(stddev_over_time(stddev_over_time(heavy[50m])[50m:1s])[50m:1s]) + %d`, i)
			status, text, err := ask(of, s.base+"/api/v1/query_range?start=1000&end=4600&step=1&timeout="+timeout+"&query="+url.QueryEscape(expr))
			switch {
			case i%2 == 0 && !errors.Is(err, context.Canceled):
				t.Errorf("a client that left got %d %v %.200s", status, err, text)
			case i%2 == 1 && (err != nil || status != http.StatusServiceUnavailable):
				t.Errorf("a query at its timeout got %d %v %.200s", status, err, text)
			}
		})
	}
	await(t, "all queries run", func() error { return activeQueries(t, s.base, queries) })
	leave()
	wg.Wait()
	await(t, "all end", func() error { return activeQueries(t, s.base, 0) })
	if status, text, err := ask(t.Context(), s.base+"/api/v1/query?time=4600&query=count(heavy)"); err != nil || status != http.StatusOK {
		t.Errorf("%d %s %v", status, text, err)
	}
}

// fillHour writes 200 series with a sample a second from 1000 to 4600 s.
func fillHour(t *testing.T, base string) {
	t.Helper()
	for from := int64(1000); from < 4600; from += 300 {
		req := &prompb.WriteRequest{}
		for i := range 200 {
			series := prompb.TimeSeries{Labels: []prompb.Label{{Name: "__name__", Value: "heavy"}, {Name: "i", Value: fmt.Sprint(i)}}}
			for at := from; at < from+300; at++ {
				series.Samples = append(series.Samples, prompb.Sample{Timestamp: at * 1000, Value: float64(at * int64(i) % 977)})
			}
			req.Timeseries = append(req.Timeseries, series)
		}
		if status, text := sendV1(t, base, req); status/100 != 2 {
			t.Fatal(status, text)
		}
	}
}

func ask(ctx context.Context, u string) (int, string, error) {
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, u, nil)
	if err != nil {
		return 0, "", err
	}
	res, err := http.DefaultClient.Do(req)
	if err != nil {
		return 0, "", err
	}
	defer res.Body.Close()
	text, err := io.ReadAll(res.Body)
	return res.StatusCode, string(text), err
}

// activeQueries returns an error unless so many run.
func activeQueries(t *testing.T, base string, want int) error {
	status, text, err := ask(t.Context(), base+"/api/v1/status/active_queries")
	var body struct {
		Data struct{ Queries []struct{ State string } }
	}
	if err := errors.Join(err, json.Unmarshal([]byte(text), &body)); err != nil {
		return fmt.Errorf("%d: %w", status, err)
	}
	if n := len(body.Data.Queries); n != want {
		return fmt.Errorf("%d run or wait, not %d", n, want)
	}
	return nil
}
