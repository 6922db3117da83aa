package plan

import (
	"cmp"
	"time"

	"github.com/prometheus/prometheus/promql/parser"

	"github.com/strandline-db/strandline/query/internal/ast"
	"github.com/strandline-db/strandline/query/internal/exec"
	"github.com/strandline-db/strandline/query/internal/functions"
	"github.com/strandline-db/strandline/query/internal/increments"
	"github.com/strandline-db/strandline/query/internal/rangedep"
	"github.com/strandline-db/strandline/query/internal/syntax"
	"github.com/strandline-db/strandline/shard/model"
)

// maxTime is the maximum distance of a cached step from 1970, in milliseconds. Sums of such times do not overflow.
const maxTime = 1 << 53

// Caching specifies how the steps of a range query are cached.
type Caching struct {
	// Reason is why the query must be evaluated in full, or "". If it is set, the other fields are not.
	Reason string
	Window Window
	// CounterMetrics are the metrics whose metadata can affect the result. See the function of that name.
	CounterMetrics []string
}

// Window describes what the result at a step depends on.
type Window struct {
	// The samples are those later than Back before the step, and up to Ahead after it, in milliseconds.
	Back, Ahead int64
	// Ordered is set if the result also depends on the order in which groups are aggregated again. See exec.Result.
	Ordered bool
	// Folded is set if an aggregation other than topk and bottomk makes it Ordered.
	Folded bool
}

// Around returns the time range of the samples that the steps from first to last depend on.
func (w Window) Around(first, last int64) model.TimeRange {
	return model.TimeRange{MinT: first - w.Back, MaxT: last + w.Ahead}
}

func planCaching(stmt *syntax.Statement) *Caching {
	first, last := stmt.Start.UnixMilli(), stmt.End.UnixMilli()
	if stmt.Interval < time.Millisecond || stmt.Interval%time.Millisecond != 0 || last < first || min(first, -last) < -maxTime {
		return &Caching{Reason: "the step is not a whole number of milliseconds, or the time range is out of bounds"}
	}
	finder := windowFinder{lookback: stmt.LookbackDelta.Milliseconds()}
	if reason := cmp.Or(stmt.RangeDependence, finder.visit(stmt.Expr, 0, 0)); reason != "" {
		return &Caching{Reason: "the result depends on the query range: " + reason}
	}
	finder.Back += exec.PriorWindow // a native histogram is compared with the previous one
	return &Caching{Window: finder.Window, CounterMetrics: CounterMetrics(stmt.Expr)}
}

// StepsAreIndependent implements query.StepsAreIndependent.
func StepsAreIndependent(expr parser.Expr) bool {
	var finder windowFinder
	return rangedep.Reason(expr) == "" && finder.visit(expr, 0, 0) == "" && !finder.Ordered
}

// CounterMetrics returns the metric of each selector whose samples an expression may read as deltas. It is "" for a selector
// that can match several metrics.
func CounterMetrics(expr parser.Expr) (metrics []string) {
	parser.Inspect(expr, func(n parser.Node, _ []parser.Node) error {
		if !functions.Is(n, functions.Deltas) {
			return nil
		}
		if ms, ok := n.(*parser.Call).Args[0].(*parser.MatrixSelector); ok {
			metrics = append(metrics, ast.ExactMetric(ms.VectorSelector.(*parser.VectorSelector)))
		}
		return nil
	})
	return metrics
}

// windowFinder finds the widest window of the selectors in an expression.
type windowFinder struct {
	Window
	lookback int64
}

const computedDuration = "a computed duration"

// visit widens the window for a subexpression that is evaluated at times between from and to, relative to the step. It returns
// the construct that prevents caching, or "".
func (w *windowFinder) visit(expr parser.Expr, from, to int64) (reason string) {
	switch n := expr.(type) {
	case *parser.VectorSelector:
		return w.addSelector(n, from-w.lookback, to)
	case *parser.MatrixSelector:
		if n.RangeExpr != nil {
			return computedDuration
		}
		return w.addSelector(n.VectorSelector.(*parser.VectorSelector), from-n.Range.Milliseconds(), to)
	case *parser.SubqueryExpr:
		if n.RangeExpr != nil || n.OriginalOffsetExpr != nil || n.StepExpr != nil {
			return computedDuration
		}
		offset := n.OriginalOffset.Milliseconds()
		return w.visit(n.Expr, from-offset-n.Range.Milliseconds(), to-offset)
	case *parser.Call:
		if functions.Is(n, functions.SelectsSeries|functions.Sorts) {
			return n.Func.Name + "()"
		}
		if functions.Is(n, functions.Increments) {
			from -= increments.Reach(n.Args[0].(*parser.MatrixSelector).Range.Milliseconds())
		}
	case *parser.AggregateExpr:
		if n.Op == parser.COUNT || n.Op == parser.GROUP {
			break // for the others, the order affects the last bits of sums, ties and the sign of zero
		}
		switch orderOf(n.Expr) {
		case unstableOrder:
			return "the order in which series are aggregated"
		case groupOrder:
			w.Ordered = true
			w.Folded = w.Folded || n.Op != parser.TOPK && n.Op != parser.BOTTOMK
		}
	}
	for child := range parser.ChildrenIter(expr) {
		if reason := w.visit(child.(parser.Expr), from, to); reason != "" {
			return reason
		}
	}
	return ""
}

// addSelector is visit for a selector that reads the samples between two times, before its offset is applied.
func (w *windowFinder) addSelector(vs *parser.VectorSelector, from, to int64) (reason string) {
	switch {
	case vs.OriginalOffsetExpr != nil:
		return computedDuration
	case vs.Anchored || vs.Smoothed:
		return "an anchored or smoothed selector"
	}
	offset := vs.OriginalOffset.Milliseconds()
	w.Back = max(w.Back, offset-from)
	w.Ahead = max(w.Ahead, to-offset)
	return ""
}
