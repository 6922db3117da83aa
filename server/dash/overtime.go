package dash

import (
	"cmp"
	"context"
	"slices"
	"time"

	"github.com/prometheus/prometheus/promql"
	"github.com/prometheus/prometheus/promql/parser"
	"github.com/prometheus/prometheus/util/annotations"

	"github.com/strandline-db/strandline/query"
)

// evaluation fills a table with the results of a PromQL function of each window.
type evaluation struct {
	engine    *query.Engine
	span      *span
	windows   *windows
	table     *table
	maxSeries int
	notes     annotations.Annotations
}

// run evaluates all windows. Consecutive windows of the same length need only one range query.
func (v *evaluation) run(ctx context.Context) (warnings []string, _ error) {
	w := v.windows
	for first := 0; first < w.complete; {
		last := first
		for last+1 < w.complete && w.length(last+1) == w.length(first) {
			last++
		}
		if err := v.addRange(ctx, first, last); err != nil {
			return nil, err
		}
		first = last + 1
	}

	if w.count() > w.complete {
		if err := v.addOpenWindow(ctx); err != nil {
			return nil, err
		}
	}

	warnings, _ = v.notes.AsStrings("", 0, 0)
	slices.Sort(warnings)
	return warnings, nil
}

// expr returns the PromQL for a window.
func (v *evaluation) expr(window int) string {
	function := v.span.agg
	if function != "rate" {
		function += "_over_time"
	}
	m := &parser.MatrixSelector{VectorSelector: v.span.selector, Range: v.windows.length(window)}
	return function + "(" + m.String() + ")"
}

func (v *evaluation) options() query.QueryOptions {
	return query.QueryOptions{Limit: v.maxSeries + 1, Client: "dashboard"}
}

// addRange evaluates the windows from first to last, which have the same length.
func (v *evaluation) addRange(ctx context.Context, first, last int) error {
	w := v.windows
	res, err := v.engine.Range(ctx, v.expr(first), time.UnixMilli(w.edges[first+1]), time.UnixMilli(w.edges[last+1]), w.length(first), v.options())
	if err != nil {
		return err
	}
	defer res.Close()

	matrix, err := res.Matrix()
	if err != nil {
		return err
	}
	for _, series := range matrix {
		if _, err := v.table.rowOf(series.Metric); err != nil {
			return err
		}
	}
	if len(v.table.rows) > v.maxSeries {
		return seriesLimitError(v.maxSeries)
	}

	for _, series := range matrix {
		if err := v.add(series); err != nil {
			return err
		}
	}
	v.notes.Merge(res.Warnings)
	return nil
}

func (v *evaluation) addOpenWindow(ctx context.Context) error {
	w := v.windows
	end := w.edges[w.complete+1]
	res, err := v.engine.Instant(ctx, v.expr(w.complete), time.UnixMilli(end), v.options())
	if err != nil {
		return err
	}
	defer res.Close()

	vector, err := res.Vector()
	if err != nil {
		return err
	}
	for _, sample := range vector {
		series := promql.Series{Metric: sample.Metric}
		if sample.H == nil {
			series.Floats = []promql.FPoint{{T: end, F: sample.F}}
		} else {
			series.Histograms = []promql.HPoint{{T: end, H: sample.H}}
		}
		if err := v.add(series); err != nil {
			return err
		}
	}
	v.notes.Merge(res.Warnings)
	return nil
}

// add copies a series whose points are later than all that the table has.
func (v *evaluation) add(series promql.Series) error {
	r, err := v.table.rowOf(series.Metric)
	if err != nil {
		return err
	}
	if err := v.table.reserve(len(series.Floats) + len(series.Histograms)); err != nil {
		return err
	}

	earlier := len(r.points)
	for _, p := range series.Floats {
		r.points = append(r.points, point{window: v.windows.indexOf(p.T), value: p.F})
	}
	for _, p := range series.Histograms {
		r.points = append(r.points, histogramPoint(v.windows.indexOf(p.T), p.H))
	}
	slices.SortFunc(r.points[earlier:], func(a, b point) int { return cmp.Compare(a.window, b.window) })
	return nil
}
