package waste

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
		case isConstant(e.RHS):
			return e.LHS
		case isConstant(e.LHS):
			return e.RHS
		default: // A drop can change either side. The difference depends on both, and on which series have a match.
			e.Op = parser.SUB
			e.LHS = parenthesize(e.LHS)
			e.RHS = parenthesize(e.RHS)
		}
	}
	return expr
}

// isConstant reports whether an expression is a scalar that does not depend on stored series.
func isConstant(expr parser.Expr) bool {
	return expr.Type() == parser.ValueTypeScalar && len(parser.ExtractSelectors(expr)) == 0
}

// parenthesize keeps an operand together when it is printed next to an operator with a higher precedence.
func parenthesize(expr parser.Expr) parser.Expr {
	if _, ok := expr.(*parser.BinaryExpr); ok {
		return &parser.ParenExpr{Expr: expr}
	}
	return expr
}
