package monotone

import (
	"slices"
	"strings"

	"github.com/prometheus/prometheus/promql/parser"
)

// FiresOnGap reports whether a gap in the recent samples can make an expression return a result, as in absent(x),
// sum(rate(x[5m])) < 1 or time() - timestamp(x) > 60. Unlike Holds, it accepts what a gap makes merely inexact, such
// as a ratio of rates, so that such alerts are not delayed.
func FiresOnGap(expr parser.Expr) bool {
	fires := false
	parser.Inspect(expr, func(node parser.Node, _ []parser.Node) error {
		switch n := node.(type) {
		case *parser.Call:
			fires = fires || strings.HasPrefix(n.Func.Name, "absent")
		case *parser.BinaryExpr:
			fires = fires || binaryFiresOnGap(n)
		}
		return nil
	})
	return fires
}

func binaryFiresOnGap(e *parser.BinaryExpr) bool {
	switch {
	case e.Op == parser.LUNLESS:
		return len(parser.ExtractSelectors(e.RHS)) > 0
	case !e.Op.IsComparisonOperator():
		return false
	}
	d := driftOf(e.LHS).relativeTo(driftOf(e.RHS))
	switch {
	case e.ReturnBool:
	case e.Op == parser.GTR || e.Op == parser.GTE:
		return d.rises
	case e.Op == parser.LSS || e.Op == parser.LTE:
		return d.falls
	}
	return d.rises || d.falls
}

// drift has the directions in which a gap can move a value, which is assumed to be positive.
type drift struct{ rises, falls bool }

func (d drift) with(other drift) drift {
	return drift{rises: d.rises || other.rises, falls: d.falls || other.falls}
}

func (d drift) reversed() drift { return drift{rises: d.falls, falls: d.rises} }

// relativeTo returns the drift of a difference or a ratio. Equal drifts in one direction cancel out.
func (d drift) relativeTo(other drift) drift {
	if d == other && d.rises != d.falls {
		return drift{}
	}
	return d.with(other.reversed())
}

// IsRecorded reports whether a metric name follows the convention for the results of recording rules.
func IsRecorded(name string) bool { return strings.Contains(name, ":") }

func driftOf(node parser.Node) (d drift) {
	switch n := node.(type) {
	case *parser.VectorSelector:
		return drift{falls: IsRecorded(n.Name)} // typically a sum or a rate
	case *parser.UnaryExpr:
		if n.Op == parser.SUB {
			return driftOf(n.Expr).reversed()
		}
	case *parser.BinaryExpr:
		return binaryDrift(n)
	case *parser.AggregateExpr:
		d.falls = n.Op == parser.SUM || n.Op == parser.COUNT || n.Op == parser.COUNT_VALUES
	case *parser.Call:
		if strings.HasPrefix(n.Func.Name, "histogram_") && n.Func.Name != "histogram_count" && n.Func.Name != "histogram_sum" {
			return drift{} // a ratio of buckets
		}
		d.rises = n.Func.Name == "time"
		d.falls = slices.Contains([]string{"rate", "increase", "delta", "changes", "resets", "count_over_time", "sum_over_time", "timestamp"}, n.Func.Name)
	}
	for _, child := range parser.Children(node) {
		d = d.with(driftOf(child))
	}
	return d
}

func binaryDrift(e *parser.BinaryExpr) drift {
	left := driftOf(e.LHS)
	switch {
	case e.Op == parser.SUB || e.Op == parser.DIV:
		return left.relativeTo(driftOf(e.RHS))
	case e.Op == parser.LOR: // a default, such as vector(0), replaces the missing series
		return left.with(driftOf(e.RHS)).with(drift{falls: len(parser.ExtractSelectors(e.RHS)) == 0})
	case e.Op.IsSetOperator() || e.Op.IsComparisonOperator() && e.LHS.Type() == parser.ValueTypeVector:
		return left
	}
	return left.with(driftOf(e.RHS))
}
