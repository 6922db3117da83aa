package embedded

import (
	"context"
	"fmt"
	"time"

	commonmodel "github.com/prometheus/common/model"
	"github.com/prometheus/prometheus/promql"

	"github.com/strandline-db/strandline/query"
)

// client identifies the program's own queries in the web UI and the log.
const client = "program"

// Query evaluates a PromQL expression at one time, or now if that is zero. It returns one sample per series, with the
// time of the evaluation. For a range selector such as temperature[1h], it returns all stored samples with their own times.
//
// A result with a native histogram is an error. Use a function such as histogram_quantile.
func (db *DB) Query(ctx context.Context, expr string, at time.Time) ([]Sample, error) {
	if err := db.checkOpen(); err != nil {
		return nil, err
	}
	if at.IsZero() {
		at = time.Now()
	}
	result, err := db.query.Instant(ctx, expr, at, query.QueryOptions{Client: client})
	if err != nil {
		return nil, err
	}
	defer result.Close()
	db.logWarnings(expr, result)

	switch v := result.Value.(type) {
	case promql.Vector:
		return copyVector(v)
	case promql.Scalar:
		return []Sample{{Labels: Labels{}, Time: time.UnixMilli(v.T), Value: v.V}}, nil
	case promql.Matrix:
		series, err := copyMatrix(v)
		return flatten(series), err
	}
	return nil, fmt.Errorf("the result of %s is a %s, not a number", expr, result.Value.Type())
}

// QueryRange evaluates a PromQL expression at each step from start to end, as a graph does. A zero end means now.
// See Query for native histograms.
func (db *DB) QueryRange(ctx context.Context, expr string, start, end time.Time, step time.Duration) ([]Series, error) {
	if err := db.checkOpen(); err != nil {
		return nil, err
	}
	if end.IsZero() {
		end = time.Now()
	}
	if start.IsZero() || end.Before(start) {
		return nil, fmt.Errorf("the range from %v to %v is invalid; set a start that is not after the end", start, end)
	}

	result, err := db.query.Range(ctx, expr, start, end, step, query.QueryOptions{Client: client})
	if err != nil {
		return nil, err
	}
	defer result.Close()
	db.logWarnings(expr, result)

	matrix, err := result.Matrix()
	if err != nil {
		return nil, err
	}
	return copyMatrix(matrix)
}

// logWarnings logs the warnings of a result, for example that it is an estimate.
func (db *DB) logWarnings(expr string, result *query.Result) {
	warnings, _ := result.Warnings.AsStrings(expr, 0, 0)
	for _, warning := range warnings {
		db.log.Warn("a query returned a warning", "query", expr, "warning", warning)
	}
}

func copyVector(v promql.Vector) ([]Sample, error) {
	samples := make([]Sample, len(v))
	for i, s := range v {
		if s.H != nil {
			return nil, fmt.Errorf("%s: %w", s.Metric, errHistogram)
		}
		name, others := copyLabels(s.Metric, commonmodel.MetricNameLabel)
		samples[i] = Sample{Name: name, Labels: others, Time: time.UnixMilli(s.T), Value: s.F}
	}
	return samples, nil
}

func copyMatrix(m promql.Matrix) ([]Series, error) {
	series := make([]Series, len(m))
	for i, s := range m {
		if len(s.Histograms) > 0 {
			return nil, fmt.Errorf("%s: %w", s.Metric, errHistogram)
		}
		points := make([]Point, len(s.Floats))
		for j, p := range s.Floats {
			points[j] = Point{Time: time.UnixMilli(p.T), Value: p.F}
		}
		name, others := copyLabels(s.Metric, commonmodel.MetricNameLabel)
		series[i] = Series{Name: name, Labels: others, Points: points}
	}
	return series, nil
}

// flatten returns the samples of one series after the other. Those of a series share their Labels.
func flatten(series []Series) (samples []Sample) {
	for _, s := range series {
		for _, p := range s.Points {
			samples = append(samples, Sample{Name: s.Name, Labels: s.Labels, Time: p.Time, Value: p.Value})
		}
	}
	return samples
}
