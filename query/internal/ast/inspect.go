package ast

import (
	commonmodel "github.com/prometheus/common/model"
	"github.com/prometheus/prometheus/model/labels"
	"github.com/prometheus/prometheus/promql/parser"
)

// Ancestors returns the expressions in root that enclose expr, outermost first.
func Ancestors(root, expr parser.Expr) (path []parser.Expr) {
	parser.Inspect(root, func(n parser.Node, parents []parser.Node) error {
		if n == parser.Node(expr) {
			for _, x := range parents {
				if x, is := x.(parser.Expr); is { // skip argument lists
					path = append(path, x)
				}
			}
		}
		return nil
	})
	return path
}

// IsOperation reports whether an expression is more than a number, parentheses or a marker for step invariance.
func IsOperation(expr parser.Expr) bool {
	switch expr.(type) {
	case *parser.NumberLiteral, *parser.ParenExpr, *parser.StepInvariantExpr:
		return false
	}
	return true
}

// ExactMetric returns the metric that a selector is limited to, or "" if it can match several.
func ExactMetric(vs *parser.VectorSelector) string {
	for _, m := range vs.LabelMatchers {
		if m.Name == commonmodel.MetricNameLabel && m.Type == labels.MatchEqual && m.Value != "" {
			return m.Value
		}
	}
	return ""
}

// Contains reports whether match is true for a node of a tree. It visits parents first, and stops at the first such node.
func Contains(node parser.Node, match func(parser.Node) bool) bool {
	if match(node) {
		return true
	}
	for child := range parser.ChildrenIter(node) {
		if Contains(child, match) {
			return true
		}
	}
	return false
}

// Is reports whether a node has the type T.
func Is[T parser.Node](node parser.Node) bool {
	_, ok := node.(T)
	return ok
}

// HasSelector reports whether an expression has a series selector.
func HasSelector(expr parser.Expr) bool { return Contains(expr, Is[*parser.VectorSelector]) }

// TypeOf returns the type of an expression, like its Type method. That visits the whole chain of operators in a+b+c, whereas
// TypeOf stops at the first one with a vector matching, which the parser sets only between two vectors.
func TypeOf(expr parser.Expr) parser.ValueType {
	switch e := expr.(type) {
	case *parser.ParenExpr:
		return TypeOf(e.Expr)
	case *parser.BinaryExpr:
		// The right operand is tested first, because long chains usually grow to the left.
		if e.VectorMatching == nil && TypeOf(e.RHS) == parser.ValueTypeScalar && TypeOf(e.LHS) == parser.ValueTypeScalar {
			return parser.ValueTypeScalar
		}
		return parser.ValueTypeVector
	}
	return expr.Type()
}
