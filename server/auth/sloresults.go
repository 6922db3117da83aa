package auth

import (
	"slices"
	"strings"

	"github.com/prometheus/common/model"
	"github.com/prometheus/prometheus/promql/parser"

	"github.com/strandline-db/strandline/query"
	"github.com/strandline-db/strandline/shard/model/scope"
)

// Work without a scope ignores the results with TeamLabel, because they can be copies of its own. The series of a team's
// SLO are never copies. This file finds the conditions that can read them without changing any of their other results.

const (
	sloPrefix    = "slo:"     // of the metrics that SLOs record
	sloTeamLabel = "slo_team" // of the series that the SLOs of teams record
)

// sloConditionScope returns the series without TeamLabel and those of the teams' SLOs, if an expression compares SLO
// series individually. Otherwise, it returns nil.
func sloConditionScope(expr string) *scope.Scope {
	if !strings.Contains(expr, sloPrefix) {
		return nil
	}
	root, err := query.NewParser(&query.Options{ExperimentalFunctions: true, BinopFillModifiers: true, UnquotedUTF8Names: true}).ParseExpr(expr)
	if err != nil {
		return nil
	}
	var selectors []selector
	isCondition := false
	isIndividual := true
	parser.Inspect(root, func(node parser.Node, path []parser.Node) error {
		s, ok := node.(*parser.VectorSelector)
		if !ok {
			return nil
		}
		name := scope.New(s.LabelMatchers).Fixed().Get(model.MetricNameLabel)
		if name == "" { // It could select SLO series too.
			isIndividual = false
		}
		if !strings.HasPrefix(name, sloPrefix) {
			return nil
		}
		selectors = append(selectors, selector{equal(model.MetricNameLabel, name), present(sloTeamLabel)})
		isCondition = isCondition || slices.ContainsFunc(path, isFilter)
		for _, parent := range slices.Backward(path) {
			isIndividual = isIndividual && keepsSeriesApart(parent, node)
			node = parent
		}
		return nil
	})
	if !isCondition || !isIndividual {
		return nil
	}
	return scope.New(selector{equal(TeamLabel, "")}, selectors...)
}

func isFilter(node parser.Node) bool {
	b, ok := node.(*parser.BinaryExpr)
	return ok && b.Op.IsComparisonOperator() && !b.ReturnBool
}

// keepsSeriesApart reports whether a series with TeamLabel in an operand can only add a result with that label.
func keepsSeriesApart(node, operand parser.Node) bool {
	switch n := node.(type) {
	case *parser.AggregateExpr:
		return false
	case *parser.Call:
		f := query.DescribeFunction(n.Func.Name)
		return f.PerSeries || f.Sorts
	case *parser.BinaryExpr:
		m := n.VectorMatching
		if m == nil || !m.On && len(m.MatchingLabels) == 0 {
			return true
		}
		if n.Op == parser.LAND || n.Op == parser.LUNLESS || m.Card == parser.CardManyToOne {
			return operand == n.LHS
		}
		return m.Card == parser.CardOneToMany && operand == n.RHS
	}
	return true
}
