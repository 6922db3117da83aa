package exec

import (
	"cmp"
	"context"
	"math"
	"slices"
	"time"

	"github.com/prometheus/prometheus/model/labels"
	"github.com/prometheus/prometheus/promql"
	"github.com/prometheus/prometheus/promql/parser"

	"github.com/strandline-db/strandline/query/internal/footprint"
	"github.com/strandline-db/strandline/shard/model/budget"
)

// uncheckedSteps is the number of steps up to which the sample limit ignores the unused space of a series.
const uncheckedSteps = 32

// CheckCountValues returns promql.ErrTooManySamples if a count_values in p would make the Prometheus
// engine allocate more than q.MaxSamples points. That engine reserves space for all steps of each
// distinct value, and does not count the space against its own limit. The check evaluates the
// operand with q.Prometheus, and leaves any error in it for the evaluation of p to report.
// It charges the budget.Read of ctx for the space.
func (q *Query) CheckCountValues(ctx context.Context, p Part) error {
	switch e := p.Expr.(type) {
	case *parser.StepInvariantExpr:
		p.End = p.Start
	case *parser.SubqueryExpr:
		if e.Timestamp != nil {
			p.Start, p.End = time.UnixMilli(*e.Timestamp), time.UnixMilli(*e.Timestamp)
		}
		step := max(1, cmp.Or(e.Step.Milliseconds(), q.SubqueryStep))
		before := p.Start.Add(-e.OriginalOffset - e.Range).UnixMilli()
		first := before - (before%step+step)%step + step
		p.Start, p.End, p.Interval = time.UnixMilli(first), p.End.Add(-e.OriginalOffset), time.Duration(step)*time.Millisecond
	}
	// Nested aggregations come first, because evaluating an operand runs them.
	for child := range parser.ChildrenIter(p.Expr) {
		if expr, ok := child.(parser.Expr); ok {
			nested := p
			nested.Expr = expr
			if err := q.CheckCountValues(ctx, nested); err != nil {
				return err
			}
		}
	}
	e, ok := p.Expr.(*parser.AggregateExpr)
	if !ok || e.Op != parser.COUNT_VALUES || p.Interval <= 0 || q.MaxSamples <= 0 {
		return nil
	}
	steps := int64(p.End.Sub(p.Start)/p.Interval) + 1
	read, limit := budget.Of(ctx), q.MaxSamples/min(steps, footprint.Preallocated)
	if steps <= uncheckedSteps {
		if limit = math.MaxInt; read == nil {
			return nil
		}
	}
	p.Expr = e.Expr
	operand, err := q.prepare(ctx, p)
	if err != nil {
		return nil
	}
	defer operand.Close()
	res := operand.Exec(ctx)
	if budget.Exhausted(res.Err) {
		return res.Err
	}
	m, _ := res.Value.(promql.Matrix)
	size := 2*footprint.EngineSeries + footprint.Point*min(steps, footprint.Preallocated) + int64(groupLabelBytes(e, m))
	n := int64(countDistinct(e, m, int(min(limit, read.Remaining()/size))))
	if n > limit {
		return promql.ErrTooManySamples("query execution")
	}
	return read.Reserve(n * size)
}

// groupLabelBytes returns the mean size of the labels that the series of m contribute to their groups.
func groupLabelBytes(e *parser.AggregateExpr, m promql.Matrix) int {
	by, total := newGrouping(e), 0
	for _, s := range m {
		s.Metric.Range(func(l labels.Label) {
			if by.selects(l.Name) {
				total += len(l.Name) + len(l.Value)
			}
		})
	}
	return total / max(1, len(m))
}

// countDistinct returns the number of output series of count_values of m. It stops above limit.
func countDistinct(e *parser.AggregateExpr, m promql.Matrix, limit int) int {
	type output struct {
		group, bits uint64
		histogram   string
	}
	seen, grouping := map[output]struct{}{}, slices.Sorted(slices.Values(e.Grouping))
	add := func(o output) bool {
		seen[o] = struct{}{}
		return len(seen) > limit
	}
	var buf []byte
	for _, s := range m {
		var group uint64
		if e.Without {
			group, buf = s.Metric.HashWithoutLabels(buf, grouping...)
		} else {
			group, buf = s.Metric.HashForLabels(buf, grouping...)
		}
		if slices.ContainsFunc(s.Floats, func(p promql.FPoint) bool { return add(output{group: group, bits: math.Float64bits(p.F)}) }) ||
			slices.ContainsFunc(s.Histograms, func(p promql.HPoint) bool { return add(output{group: group, histogram: p.H.String()}) }) {
			break
		}
	}
	return len(seen)
}
