package exec

import (
	"context"
	"sort"

	"github.com/prometheus/prometheus/promql"
	"github.com/prometheus/prometheus/util/stats"

	"github.com/strandline-db/strandline/query/internal/fallback"
	"github.com/strandline-db/strandline/shard/model"
)

// selectsRange reports whether the query is only a range selector, which runRangeSelector can evaluate.
func (q *Query) selectsRange() bool {
	return q.Prometheus != nil && !q.StepStats && fallback.IsPlainRange(q.Stmt.Expr)
}

// runRangeSelector evaluates a range selector with the Prometheus engine. That engine holds all selected series
// until it has finished, which takes more memory than their labels in the result, so it gets one piece at a time.
func runRangeSelector(ctx context.Context, q *Query) (*Result, error) {
	ev := &evaluation{q: q}
	sel := ev.selectorsOf(q.Stmt.Expr)[0]
	streams, err := q.Reader.SelectStreams(ctx, []*model.SelectRequest{sel.req}, model.StreamOptions{})
	if err != nil {
		return nil, expandingError(ctx, err)
	}
	defer model.CloseStreams(streams)
	sel.stream = streams[0]

	r, matrix := &Result{InPart: true, Stats: stats.NewQuerySamples(false)}, promql.Matrix{}
	for sel.more() {
		if err := sel.take(ctx); err != nil {
			return r, err
		}
		piece, err := q.evaluatePiece(ctx, sel, r)
		if err != nil {
			return r, err
		}
		if err := ev.hold(piece.TotalSamples()); err != nil {
			return r, err
		}
		matrix = append(matrix, piece...)
	}
	sort.Sort(matrix)
	r.Value = matrix
	return r, nil
}

// evaluatePiece returns the result for the current piece of a selection, and adds its statistics and annotations to r.
func (q *Query) evaluatePiece(ctx context.Context, sel *selection, r *Result) (promql.Matrix, error) {
	qry, err := q.prepare(ctx, Part{Expr: q.Stmt.Expr, Start: q.Stmt.Start, End: q.Stmt.End, Lookback: q.Stmt.LookbackDelta,
		Selected: []Selected{{sel.of, sel.req, sel.list}}})
	if err != nil {
		return nil, err
	}
	res, read := qry.Exec(ctx), qry.Stats().Samples
	r.Stats.MergeSeriesFromSubquery(read)
	r.Stats.TotalSamples += read.TotalSamples
	r.Stats.SamplesRead += read.SamplesRead
	r.Stats.PeakSamples += read.PeakSamples
	r.Notes.Merge(res.Warnings)
	// The query is not closed, because that would recycle the points of the result and release their charge.
	return res.Matrix()
}
