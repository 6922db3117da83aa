package wasteapi

import (
	"github.com/prometheus/prometheus/promql/parser"
)

// probesOf returns an expression, followed by variants of it that have results even if its conditions are false. An
// alert that is not firing has no result with or without a drop, so only these show whether it can still fire.
func probesOf(p parser.Parser, text string) ([]string, error) {
	expr, err := p.ParseExpr(text)
	if err != nil {
		return nil, err
	}
	probes := []string{text}
	printed := expr.String()
	expr = withoutThresholds(expr)
	if unfiltered := expr.String(); unfiltered != printed {
		probes = append(probes, unfiltered)
	}
	parser.Inspect(expr, func(node parser.Node, _ []parser.Node) error {
		if b, ok := node.(*parser.BinaryExpr); ok && b.Op == parser.LUNLESS { // The right side can remove all series.
			probes = append(probes, b.LHS.String())
		}
		return nil
	})
	return probes, nil
}

// withoutThresholds modifies an expression so that no comparison filters series, and returns its new root.
func withoutThresholds(expr parser.Expr) parser.Expr {
	switch e := expr.(type) {
	case *parser.ParenExpr:
		e.Expr = withoutThresholds(e.Expr)
	case *parser.UnaryExpr:
		e.Expr = withoutThresholds(e.Expr)
	case *parser.SubqueryExpr:
		e.Expr = withoutThresholds(e.Expr)
	case *parser.AggregateExpr:
		e.Expr = withoutThresholds(e.Expr)
	case *parser.Call:
		for i, arg := range e.Args {
			e.Args[i] = withoutThresholds(arg)
		}
	case *parser.BinaryExpr:
		e.LHS = withoutThresholds(e.LHS)
		e.RHS = withoutThresholds(e.RHS)
		switch {
		case !e.Op.IsComparisonOperator() || e.ReturnBool:
		case isComputedScalar(e.LHS) || isComputedScalar(e.RHS):
			e.Op = parser.SUB // A drop can change the threshold too, so the result must depend on it.
		case e.RHS.Type() == parser.ValueTypeScalar:
			return e.LHS
		case e.LHS.Type() == parser.ValueTypeScalar:
			return e.RHS
		default:
			e.ReturnBool = true // It still shows which series have a match.
		}
	}
	return expr
}

// isComputedScalar reports whether an expression is a scalar that depends on stored series.
func isComputedScalar(expr parser.Expr) bool {
	return expr.Type() == parser.ValueTypeScalar && len(parser.ExtractSelectors(expr)) > 0
}
