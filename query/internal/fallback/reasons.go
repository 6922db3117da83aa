package fallback

import (
	"context"
	"time"

	"github.com/prometheus/prometheus/promql/parser"

	"github.com/strandline-db/strandline/query/internal/ast"
	"github.com/strandline-db/strandline/query/internal/functions"
)

// Find returns the subexpressions of a statement that the columnar engine does not support. If the whole query must fall
// back, it returns the reason for that instead. The set is incomplete if ctx ends.
func Find(ctx context.Context, stmt *parser.EvalStmt) (parts Set, whole string) {
	if reason := OfQuery(stmt.Expr); reason != "" {
		return nil, reason
	}
	f := finder{ctx: ctx, stmt: stmt}
	f.visit(stmt.Expr, false)
	if f.whole != "" {
		return nil, f.whole
	}
	return f.parts, ""
}

// finder is the state of Find.
type finder struct {
	ctx   context.Context
	stmt  *parser.EvalStmt
	parts Set
	whole string
}

// visit returns false if the whole query must fall back, or the context has ended.
func (f *finder) visit(expr parser.Expr, inSubquery bool) bool {
	if f.ctx.Err() != nil {
		return false
	}
	if reason := OfNode(expr, inSubquery); reason != "" {
		if !f.parts.Add(f.stmt, expr, reason, false) {
			f.whole = reason
		}
		return f.whole == ""
	}
	if functions.Is(expr, functions.SelectsSeries) { // its other argument has only matchers
		return f.visit(expr.(*parser.Call).Args[0], inSubquery)
	}
	for child := range parser.ChildrenIter(expr) {
		if !f.visit(child.(parser.Expr), inSubquery || ast.Is[*parser.SubqueryExpr](expr)) {
			return false
		}
	}
	return true
}

// OfQuery returns why the columnar engine cannot evaluate any part of an expression, or "".
func OfQuery(expr parser.Expr) string {
	if kind := expr.Type(); kind != parser.ValueTypeVector && kind != parser.ValueTypeScalar {
		return "the result is a " + string(kind)
	}
	if ast.Contains(expr, hasSubMillisecond) {
		return "a range or offset with a fraction of a millisecond"
	}
	return ""
}

// IsPlainRange reports whether an expression is only a range selector, which the Prometheus engine can evaluate one piece of
// the selection at a time.
func IsPlainRange(expr parser.Expr) bool {
	switch e := expr.(type) {
	case *parser.ParenExpr:
		return IsPlainRange(e.Expr)
	case *parser.StepInvariantExpr:
		return IsPlainRange(e.Expr)
	case *parser.MatrixSelector:
		return OfNode(e.VectorSelector, false) == "" && !ast.Contains(e, hasSubMillisecond)
	}
	return false
}

// OfNode returns why the columnar engine has no operator for the root of an expression, or "".
func OfNode(expr parser.Expr, inSubquery bool) string {
	switch e := expr.(type) {
	case *parser.VectorSelector:
		if e.Anchored || e.Smoothed {
			return "an anchored or smoothed selector"
		}
	case *parser.BinaryExpr:
		if m := e.VectorMatching; m != nil && (m.FillValues.LHS != nil || m.FillValues.RHS != nil) {
			return "fill modifiers"
		}
	case *parser.AggregateExpr:
		return ofAggregation(e)
	case *parser.Call:
		return ofCall(e, inSubquery)
	}
	return ""
}

func ofAggregation(e *parser.AggregateExpr) string {
	switch {
	case e.Op == parser.LIMITK || e.Op == parser.LIMIT_RATIO:
		return e.Op.String()
	case e.Param != nil && ast.Contains(e.Param, hasFixedTime): // Prometheus advances that time with the steps, or ignores it
		return "an aggregation parameter with the @ modifier"
	}
	return ""
}

// ofCall includes the reasons of the arguments that are evaluated together with the function.
func ofCall(e *parser.Call, inSubquery bool) string {
	if functions.Is(e, functions.PrometheusOnly) {
		return e.Func.Name
	}
	for _, arg := range e.Args {
		switch a := arg.(type) {
		case *parser.MatrixSelector:
			return OfNode(a.VectorSelector, inSubquery)
		case *parser.SubqueryExpr:
			if a.OriginalOffset < 0 {
				return "a subquery with a negative offset"
			}
			if a.Timestamp != nil && inSubquery {
				return "a nested subquery with the @ modifier"
			}
		case *parser.VectorSelector:
			if e.Func.Name != "timestamp" {
				continue
			}
			if a.Timestamp != nil && a.OriginalOffset != 0 { // Prometheus ignores the offset
				return "timestamp() of a selector with @ and an offset"
			}
			return OfNode(a, inSubquery)
		}
	}
	return ""
}

// hasSubMillisecond reports whether a range or offset is not a whole number of milliseconds. The Prometheus engine adds such
// durations before it truncates them in some places, and after in others.
func hasSubMillisecond(node parser.Node) bool {
	switch n := node.(type) {
	case *parser.VectorSelector:
		return n.OriginalOffset%time.Millisecond != 0
	case *parser.MatrixSelector:
		return n.Range%time.Millisecond != 0
	case *parser.SubqueryExpr:
		return n.Range%time.Millisecond != 0 || n.OriginalOffset%time.Millisecond != 0
	}
	return false
}

// hasFixedTime reports whether a node has the @ modifier.
func hasFixedTime(node parser.Node) bool {
	switch n := node.(type) {
	case *parser.VectorSelector:
		return n.Timestamp != nil || n.StartOrEnd != 0
	case *parser.SubqueryExpr:
		return n.Timestamp != nil || n.StartOrEnd != 0
	}
	return false
}
