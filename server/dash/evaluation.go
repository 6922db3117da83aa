package dash

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/prometheus/prometheus/promql"
	"github.com/prometheus/prometheus/promql/parser"

	"github.com/strandline-db/strandline/query"
)

// maxCounterRange limits the time range of one query over counters, whose samples the engine holds for a whole series.
const maxCounterRange = 32 * 24 * time.Hour

// aggregation specifies how the values of a metric are computed from its samples.
type aggregation struct {
	selector    *parser.VectorSelector
	agg, reduce string
	by          grouping
}

func (a aggregation) isOfCounter() bool { return a.agg == "increase" || a.agg == "rate" }

// expr returns the PromQL for a window of a length.
func (a aggregation) expr(length time.Duration) string {
	samples := &parser.MatrixSelector{VectorSelector: a.selector, Range: length}

	var text string
	switch a.agg {
	case "increase":
		text = fmt.Sprintf("exact_increase(%s)", samples)
	case "rate":
		text = fmt.Sprintf("exact_increase(%s) / %g", samples, length.Seconds())
	default:
		text = fmt.Sprintf("%s_over_time(%s)", a.agg, samples)
	}

	if a.by == nil {
		return text
	}
	return fmt.Sprintf("%s by (%s) (%s)", a.reduce, a.by, text)
}

// evaluation collects the results of the query engine for each window.
type evaluation struct {
	aggregation
	engine   *query.Engine
	windows  *windows
	table    *table    // nil once there are too many series to list
	combined []reducer // of the floats in each window
	warnings []string
}

// evaluate returns the series or groups of an aggregation, and combines their values in each window.
func (d *Dash) evaluate(ctx context.Context, a aggregation, w *windows) (*result, error) {
	v := &evaluation{aggregation: a, engine: d.q, windows: w, table: d.newTable(ctx), combined: make([]reducer, w.count())}
	for first := 0; first < w.count(); {
		last := v.endOfRun(first)
		if err := v.addRange(ctx, first, last); err != nil {
			return nil, err
		}
		first = last + 1
	}

	res := &result{warnings: v.warnings}
	for i := range v.combined {
		if v.combined[i].n > 0 {
			res.combined = append(res.combined, point{window: i, value: v.combined[i].value(a.reduce)})
		}
	}

	if v.table == nil {
		res.warnings = append(res.warnings, fmt.Sprintf("the series are combined but not listed, because there are more than %d (%s); "+
			"group them with the parameter by", d.o.MaxSeries, flagMaxSeries))
		return res, nil
	}
	v.table.sort()
	res.rows = v.table.rows
	return res, nil
}

// endOfRun returns the last window that one range query can evaluate together with the given one.
func (v *evaluation) endOfRun(first int) int {
	w := v.windows
	last := first
	for last+1 < w.count() && w.length(last+1) == w.length(first) {
		if v.isOfCounter() && w.edges[last+2]-w.edges[first] > maxCounterRange.Milliseconds() {
			break
		}
		last++
	}
	return last
}

// addRange evaluates the windows from first to last, which have the same length.
func (v *evaluation) addRange(ctx context.Context, first, last int) error {
	w := v.windows
	length := w.length(first)
	options := query.QueryOptions{
		Client:  "dashboard",
		NoCache: last >= w.complete, // No other request has the same open window.
	}
	res, err := v.engine.Range(ctx, v.expr(length), time.UnixMilli(w.edges[first+1]), time.UnixMilli(w.edges[last+1]), length, options)
	if err != nil {
		return err
	}
	defer res.Close()

	matrix, err := res.Matrix()
	if err != nil {
		return err
	}
	for _, series := range matrix {
		for _, p := range series.Floats {
			v.combined[w.indexOf(p.T)].add(p.T, p.F)
		}
	}
	if err := v.list(matrix); err != nil {
		return err
	}

	warnings, _ := res.Warnings.AsStrings("", 0, 0)
	_, estimates := res.EstimateNotes()
	v.warnings = slices.Concat(v.warnings, warnings, estimates)
	return nil
}

// list adds series to the table. If there are too many, it drops the table, unless they are the groups that were requested.
func (v *evaluation) list(matrix promql.Matrix) error {
	if v.table == nil {
		return nil
	}

	// All rows come first, so that the size of a list that is dropped causes no error.
	rows := make([]*row, min(len(matrix), v.table.maxRows+1))
	for i := range rows {
		var err error
		rows[i], err = v.table.rowOf(matrix[i].Metric)
		if isSeriesLimit(err) && v.by == nil {
			v.table.memory.ReleaseTo(0)
			v.table = nil
			return nil
		}
		if err != nil {
			return err
		}
	}

	for i, r := range rows {
		if err := v.add(r, matrix[i]); err != nil {
			return err
		}
	}
	return nil
}

// add copies a series whose points are later than all that its row has.
func (v *evaluation) add(r *row, series promql.Series) error {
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
