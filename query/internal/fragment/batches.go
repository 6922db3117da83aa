package fragment

import (
	"cmp"
	"context"
	"fmt"

	"github.com/prometheus/prometheus/model/labels"
	"github.com/prometheus/prometheus/promql"
	"github.com/prometheus/prometheus/promql/parser"
	"github.com/prometheus/prometheus/util/annotations"

	"github.com/strandline-db/strandline/query/internal/notes"
	"github.com/strandline-db/strandline/query/internal/partial"
	"github.com/strandline-db/strandline/query/internal/plan"
	"github.com/strandline-db/strandline/query/internal/syntax"
	"github.com/strandline-db/strandline/shard/model"
	"github.com/strandline-db/strandline/shard/model/budget"
)

const (
	defaultBatchPoints = 1 << 19
	maxBatchSeries     = 1024
)

// runBatches evaluates the expression with the Prometheus engine for one batch of series at a time.
func (ev *evaluation) runBatches(ctx context.Context, stmt *syntax.Statement) (*partial.Answer, error) {
	req := ev.Request
	fold, memory := partial.NewFold(req, ev.MaxSamples), budget.Meter{Read: budget.Of(ctx)}
	q := ev.newQuery(ctx, stmt, plan.Settings{ExternalStorage: true})
	size := cmp.Or(ev.BatchPoints, defaultBatchPoints) / pointsPerSeries(stmt)
	batches := q.Source.Batches(ctx, max(1, min(maxBatchSeries, size)), func(list []model.Series) error { return ev.checkSelection(list, fold) })
	defer batches.Close()
	q.External = batches

	out := &partial.Answer{}
	var warnings annotations.Annotations
	for more := true; more; more = batches.More() {
		res := ev.Executor.Run(ctx, q)
		if res.Err == nil {
			res.Err = cmp.Or(foldResult(fold, req, res.Value), memory.GrowTo(fold.Bytes()))
		}
		out.Cost.Add(res.Cost())
		warnings.Merge(res.Warnings)
		res.Close()
		if res.Err != nil {
			return nil, res.Err
		}
	}
	out.Groups = fold.Groups()
	var err error
	out.Notes, err = notes.Encode(q.Source.Recorder.Summary().Report(warnings), req.Text)
	return out, err
}

// pointsPerSeries estimates the points that the evaluation of one series holds, including those of subqueries.
func pointsPerSeries(stmt *syntax.Statement) int {
	span, points := stmt.End.Sub(stmt.Start), 1
	if stmt.Interval > 0 {
		points += int(span / stmt.Interval)
	}
	parser.Inspect(stmt.Expr, func(n parser.Node, _ []parser.Node) error {
		if subquery, ok := n.(*parser.SubqueryExpr); ok && subquery.Step > 0 {
			points += int((span + subquery.Range) / subquery.Step)
		}
		return nil
	})
	return max(points, 1)
}

// checkSelection applies checkSeries, and rejects series that have too many groups.
func (ev *evaluation) checkSelection(list []model.Series, fold *partial.Fold) error {
	if err := checkSeries(list, ev.SplitLabel, ev.Request.Metric != ""); err != nil {
		return err
	}
	all := make([]labels.Labels, len(list))
	for i, s := range list {
		all[i] = s.Labels()
	}
	if !fold.Fits(all) {
		return fmt.Errorf("%w: too many groups", errUnfit)
	}
	return nil
}

// foldResult adds the result of a batch to a fold.
func foldResult(f *partial.Fold, req *partial.Request, v any) error {
	stored := req.StoredLabels()
	switch v := v.(type) {
	case promql.Vector:
		for _, s := range v {
			p := f.Series(s.Metric, stored(s.Metric))
			switch {
			case p == nil:
			case s.H != nil:
				f.AddHistogram(p, 0, s.H)
			default:
				f.Float(p, 0, s.F)
			}
		}
	case promql.Matrix:
		start, step, steps := req.Start.UnixMilli(), req.Step.Milliseconds(), req.Steps()
		for _, s := range v {
			p := f.Series(s.Metric, stored(s.Metric))
			if p == nil {
				break
			}
			for _, x := range s.Floats {
				if i := int((x.T - start) / step); i < steps {
					f.Float(p, i, x.F)
				}
			}
			for _, x := range s.Histograms {
				if i := int((x.T - start) / step); i < steps {
					f.AddHistogram(p, i, x.H)
				}
			}
		}
	default:
		return fmt.Errorf("%w: the result is a %T", errUnfit, v)
	}
	return checkFold(f)
}
