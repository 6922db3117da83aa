package plan

import (
	"slices"

	"github.com/prometheus/prometheus/promql/parser"

	"github.com/strandline-db/strandline/query/internal/ast"
	"github.com/strandline-db/strandline/query/internal/functions"
)

// order describes the order in which package exec returns the series of an expression.
type order int

const (
	// unstableOrder depends on where in the range the series have values.
	unstableOrder order = iota
	// groupOrder is that of groups, each at the position of its first series. See exec.Result.
	groupOrder
	// repeatedOrder is the order of the selection, in which several series can have the same labels.
	// It is fixed for each step, but not once those series are merged or grouped.
	repeatedOrder
	// namedOrder is the order of the selection, in which series can differ only in the metric name.
	namedOrder
	// stableOrder is the order of the selection.
	stableOrder
)

// nameless returns the order after the metric names have been dropped.
func (o order) nameless() order {
	if o == namedOrder {
		return repeatedOrder
	}
	return o
}

// relabeled returns the order after an operation that can give two series the same labels.
func (o order) relabeled() order {
	if o >= repeatedOrder {
		return repeatedOrder
	}
	return unstableOrder
}

// merged returns the order after series with the same labels have been merged.
func (o order) merged() order {
	if o == repeatedOrder {
		return unstableOrder
	}
	return o
}

// orderOf returns the order of the series of an expression.
func orderOf(expr parser.Expr) order {
	switch n := expr.(type) {
	case *parser.NumberLiteral, *parser.StringLiteral:
		return stableOrder
	case *parser.VectorSelector:
		if ast.ExactMetric(n) != "" {
			return stableOrder
		}
		return namedOrder
	case *parser.MatrixSelector:
		return orderOf(n.VectorSelector)
	case *parser.SubqueryExpr:
		return orderOf(n.Expr).merged()
	case *parser.ParenExpr:
		return orderOf(n.Expr)
	case *parser.StepInvariantExpr:
		return orderOf(n.Expr)
	case *parser.UnaryExpr:
		return orderOf(n.Expr).nameless()
	case *parser.AggregateExpr:
		switch {
		case !slices.Contains(singleOps, n.Op):
		case len(n.Grouping) == 0 && !n.Without:
			return stableOrder
		case orderOf(n.Expr).merged() != unstableOrder && (n.Without || !slices.ContainsFunc(n.Grouping, IsReserved)):
			return groupOrder
		}
	case *parser.Call:
		return orderOfCall(n)
	case *parser.BinaryExpr:
		return orderOfOperator(n)
	}
	return unstableOrder
}

// singleOps are the aggregations that return one series per group.
var singleOps = []parser.ItemType{parser.SUM, parser.AVG, parser.COUNT, parser.GROUP, parser.MIN, parser.MAX, parser.STDDEV, parser.STDVAR, parser.QUANTILE}

func orderOfCall(n *parser.Call) order {
	if n.Type() == parser.ValueTypeScalar || len(n.Args) == 0 || functions.Is(n, functions.OneSeries) {
		return stableOrder
	}
	window := slices.IndexFunc(n.Args, func(a parser.Expr) bool { return a.Type() == parser.ValueTypeMatrix })
	switch {
	case window >= 0 && functions.Is(n, functions.KeepsName):
		return orderOf(n.Args[window])
	case window >= 0:
		return orderOf(n.Args[window]).nameless()
	case functions.Is(n, functions.KeepsOrder|functions.Elementwise):
		return orderOf(n.Args[0]).nameless()
	case functions.Is(n, functions.Relabels):
		return orderOf(n.Args[0]).relabeled()
	}
	return unstableOrder
}

func orderOfOperator(n *parser.BinaryExpr) order {
	scalarLeft, scalarRight := ast.TypeOf(n.LHS) == parser.ValueTypeScalar, ast.TypeOf(n.RHS) == parser.ValueTypeScalar
	filters := n.Op.IsComparisonOperator() && !n.ReturnBool
	switch m := n.VectorMatching; {
	case scalarLeft && scalarRight:
		return stableOrder
	case scalarLeft || scalarRight:
		vector := n.LHS
		if scalarLeft {
			vector = n.RHS
		}
		if filters {
			return orderOf(vector)
		}
		return orderOf(vector).nameless()
	case n.Op == parser.LAND || n.Op == parser.LUNLESS:
		return orderOf(n.LHS)
	case n.Op == parser.LOR:
		return min(orderOf(n.LHS), orderOf(n.RHS)).relabeled()
	case m.FillValues.LHS != nil || m.FillValues.RHS != nil:
		return unstableOrder
	}
	m, many := n.VectorMatching, n.LHS
	if m.Card == parser.CardOneToMany {
		many = n.RHS
	}
	if len(m.Include) > 0 || m.Card == parser.CardOneToOne && (m.On || len(m.MatchingLabels) > 0) {
		return orderOf(many).relabeled()
	}
	return orderOf(many).nameless()
}
