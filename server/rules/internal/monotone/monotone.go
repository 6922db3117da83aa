package monotone

import (
	"math"
	"slices"

	"github.com/prometheus/prometheus/promql/parser"

	"github.com/strandline-db/strandline/query"
)

// Holds reports whether every label set that an expression returns for a subset of the series is also returned for all
// series, apart from its metric name. The value can differ: it is lower for count, for example.
//
// A sum is accepted only over rates and counts, on the assumption that counters are not negative or NaN, and that no
// sum mixes floats and histograms.
func Holds(expr parser.Expr) bool {
	switch e := expr.(type) {
	case *parser.ParenExpr:
		return Holds(e.Expr)
	case *parser.BinaryExpr:
		// If a series on the left is missing, one on the right takes its place, with the same labels.
		if e.Op == parser.LOR && !e.VectorMatching.On && len(e.VectorMatching.MatchingLabels) == 0 {
			return Holds(e.LHS) && Holds(e.RHS)
		}
	}
	return classify(expr) != unknown
}

// class is the relation between the result of an expression for a subset of the series and its true result.
type class int

const (
	unknown    class = iota
	complete         // it is the true result
	subset           // each element is in the true result, with the same value
	lowerBound       // each element is in the true result, where its value can be higher
	upperBound       // each element is in the true result, where its value can be lower
)

func (c class) isExact() bool { return c == complete || c == subset }

func classify(expr parser.Expr) class {
	switch e := expr.(type) {
	case *parser.NumberLiteral, *parser.StringLiteral:
		return complete
	case *parser.VectorSelector, *parser.MatrixSelector:
		return subset
	case *parser.ParenExpr:
		return classify(e.Expr)
	case *parser.UnaryExpr:
		if c := classify(e.Expr); c.isExact() {
			return c
		}
	case *parser.Call:
		return classifyCall(e)
	case *parser.AggregateExpr:
		return classifyAggregation(e)
	case *parser.BinaryExpr:
		return classifyBinary(e)
	}
	return unknown // including a subquery, whose series can lack some of their steps
}

func classifyCall(e *parser.Call) class {
	if combinesSeries(e) {
		return unknown
	}
	result := complete
	for _, arg := range e.Args {
		c := classify(arg)
		if !c.isExact() {
			return unknown
		}
		if c == subset {
			result = subset
		}
	}
	return result
}

// combinesSeries reports whether an element of a function's result can depend on more than one series.
func combinesSeries(e *parser.Call) bool {
	f := query.DescribeFunction(e.Func.Name)
	if f.PerSeries || f.Relabels || f.Sorts {
		return false
	}
	return slices.ContainsFunc(e.Args, func(arg parser.Expr) bool { return arg.Type() != parser.ValueTypeScalar })
}

func classifyAggregation(e *parser.AggregateExpr) class {
	c := classify(e.Expr)
	switch {
	case c == unknown:
		return unknown
	case e.Op == parser.GROUP:
		return subset
	case e.Op == parser.COUNT:
		return lowerBound
	case e.Op == parser.MAX && c != upperBound:
		return lowerBound
	case e.Op == parser.MIN && c != lowerBound:
		return upperBound
	case e.Op == parser.SUM && c != upperBound && isNonNegative(e.Expr):
		return lowerBound
	}
	return unknown
}

// isNonNegative reports whether an expression returns rates of counters, or counts.
func isNonNegative(expr parser.Expr) bool {
	switch e := expr.(type) {
	case *parser.ParenExpr:
		return isNonNegative(e.Expr)
	case *parser.Call:
		return slices.Contains([]string{"rate", "irate", "increase", "exact_increase", "changes", "resets", "count_over_time", "present_over_time"}, e.Func.Name)
	case *parser.AggregateExpr:
		keepsSign := e.Op == parser.SUM || e.Op == parser.MIN || e.Op == parser.MAX
		return e.Op == parser.COUNT || e.Op == parser.GROUP || keepsSign && isNonNegative(e.Expr)
	case *parser.BinaryExpr:
		return e.ReturnBool
	}
	return false
}

func classifyBinary(e *parser.BinaryExpr) class {
	left, right := classify(e.LHS), classify(e.RHS)
	fills := e.VectorMatching != nil && e.VectorMatching.FillValues != parser.VectorMatchFillValues{}
	switch {
	case left == unknown || right == unknown || fills:
		return unknown
	case left == complete && right == complete:
		return complete
	case e.Op == parser.LOR, e.Op == parser.LUNLESS && right != complete:
		return unknown
	case e.Op.IsSetOperator() && !left.isExact():
		return left
	case e.Op.IsSetOperator(), left.isExact() && right.isExact():
		return subset
	case right.isExact() && preservesBound(e, left):
		return left
	}
	return unknown
}

// preservesBound reports whether an operation with a bound on the left and exact values on the right returns the same
// kind of bound.
func preservesBound(e *parser.BinaryExpr, bound class) bool {
	switch e.Op {
	case parser.GTR, parser.GTE:
		return bound == lowerBound && !e.ReturnBool
	case parser.LSS, parser.LTE:
		return bound == upperBound && !e.ReturnBool
	case parser.ADD, parser.SUB, parser.MUL, parser.DIV:
		number, ok := e.RHS.(*parser.NumberLiteral)
		return ok && number.Val > 0 && !math.IsInf(number.Val, 0)
	}
	return false
}
