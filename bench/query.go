package main

import (
	"context"
	"encoding/json"
	"fmt"
	"math"
	"net/http"
	"net/url"
	"slices"
	"strconv"

	"github.com/strandline-db/strandline/bench/peers"
)

// point identifies a value in a query result. The series excludes the metric name, which
// VictoriaMetrics keeps in more cases than Prometheus.
type point struct {
	series string
	time   string
}

// getPoints returns the result of an instant or range query.
func getPoints(ctx context.Context, u string) (map[point]float64, error) {
	var data struct {
		Result []struct {
			Metric map[string]string
			Value  []json.RawMessage
			Values [][]json.RawMessage
		}
	}
	if err := getData(ctx, http.DefaultClient, u, &data); err != nil {
		return nil, err
	}
	points := map[point]float64{}
	for _, r := range data.Result {
		delete(r.Metric, "__name__")
		series := fmt.Sprint(r.Metric)
		if r.Value != nil {
			r.Values = append(r.Values, r.Value)
		}
		for _, pair := range r.Values {
			var text string
			if len(pair) != 2 || json.Unmarshal(pair[1], &text) != nil {
				return nil, fmt.Errorf("%w: invalid sample %s", errQuery, pair)
			}
			v, err := strconv.ParseFloat(text, 64)
			if err != nil {
				return nil, err
			}
			points[point{series, string(pair[0])}] = v
		}
	}
	return points, nil
}

// queryNumber evaluates expr at ms and returns its only value, or 0 if there is none.
func queryNumber(ctx context.Context, base, extra, expr string, ms int64) (float64, error) {
	points, err := getPoints(ctx, fmt.Sprintf("%s/api/v1/query?query=%s&time=%.3f%s", base, url.QueryEscape(expr), float64(ms)/1000, extra))
	for _, v := range points {
		return v, nil
	}
	return 0, err
}

// relativeErrors returns the sorted relative errors of got, for the points of either result. The
// error of a point that only one of them has is infinite.
func relativeErrors(got, want map[point]float64) []float64 {
	var errs []float64
	for p, w := range want {
		g, ok := got[p]
		switch {
		case !ok || math.IsNaN(g) != math.IsNaN(w):
			errs = append(errs, math.Inf(1))
		case g == w || math.IsNaN(w):
			errs = append(errs, 0)
		default:
			errs = append(errs, math.Abs((g-w)/w))
		}
	}
	for p := range got {
		if _, ok := want[p]; !ok {
			errs = append(errs, math.Inf(1))
		}
	}
	slices.Sort(errs)
	return errs
}

// roughlyEqual tolerates the differences between PromQL and MetricsQL, which does not extrapolate
// rates and also uses the last sample before a window.
func roughlyEqual(got, want map[point]float64) error {
	if len(got) == 0 || len(want) == 0 {
		return fmt.Errorf("%w: the results have %d and %d points", errQuery, len(got), len(want))
	}
	errs := relativeErrors(got, want)
	if median, p98 := errs[len(errs)/2], errs[len(errs)*98/100]; median > 0.02 || p98 > 0.2 {
		return fmt.Errorf("%w: the results, with %d and %d points, differ by %.3g (median) and %.3g (98th percentile)", errQuery, len(got), len(want), median, p98)
	}
	return nil
}

// checkResults verifies that all servers return roughly the same, non-empty result for a query.
func checkResults(ctx context.Context, servers []*peers.Process, path string) error {
	results := make([]map[point]float64, len(servers))
	for i, p := range servers {
		var err error
		if results[i], err = getPoints(ctx, p.Base+path+p.Query); err == nil {
			err = roughlyEqual(results[0], results[i])
		}
		if err != nil {
			return fmt.Errorf("%s: %w", p.Name, err)
		}
	}
	return nil
}

// checkLabels verifies that all servers return the same, non-empty list of label names or values.
func checkLabels(ctx context.Context, servers []*peers.Process, path string) error {
	results := make([][]string, len(servers))
	for i, p := range servers {
		if err := getData(ctx, http.DefaultClient, p.Base+path+p.Query, &results[i]); err != nil {
			return fmt.Errorf("%s: %w", p.Name, err)
		}
		if len(results[i]) == 0 || !slices.Equal(results[0], results[i]) {
			return fmt.Errorf("%w: %s returned %q, and %s returned %q", errQuery, servers[0].Name, results[0], p.Name, results[i])
		}
	}
	return nil
}
