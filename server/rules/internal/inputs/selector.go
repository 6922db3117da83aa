package inputs

import (
	"time"

	commonmodel "github.com/prometheus/common/model"
	"github.com/prometheus/prometheus/model/labels"
	"github.com/prometheus/prometheus/promql"
	"github.com/prometheus/prometheus/promql/parser"

	"github.com/strandline-db/strandline/query"
)

// Range describes the samples before the query time that a result uses.
type Range struct {
	Length time.Duration // 0 for an instant selector
	// Cumulative means that the result needs all of those samples. A rate, in contrast, needs only the first and the last.
	Cumulative bool
}

// Selector is a selector of an expression, with the times that it reads.
type Selector struct {
	Matchers []*labels.Matcher
	Offset   time.Duration // of the selector and its subqueries
	Window   time.Duration // its own range; 0 for an instant selector
	Range    Range         // the sum of its range and those of its subqueries
	Binding  Binding       // between its series and the results of the expression
	// NeedsTwoSamples means that the function that reads its range has no result for a single sample.
	NeedsTwoSamples bool
	// Fixed means that an @ modifier determines the time that it reads.
	Fixed bool
	// Filter means that it is the second argument of info, which also matches the series of other metrics.
	Filter bool
}

// Metric returns the metric that the selector requires, or "".
func (s Selector) Metric() string {
	for _, m := range s.Matchers {
		if m.Name == commonmodel.MetricNameLabel && m.Type == labels.MatchEqual {
			return m.Value
		}
	}
	return ""
}

// permissiveParser accepts all features. It is never modified. Creating it costs about as much as parsing a rule.
var permissiveParser = query.NewParser(&query.Options{ExperimentalFunctions: true, BinopFillModifiers: true, UnquotedUTF8Names: true})

// Parse returns the selectors of an expression. It returns none if the expression is invalid.
func Parse(text string) []Selector {
	expr, err := permissiveParser.ParseExpr(text)
	if err != nil {
		return nil
	}

	epoch := time.Unix(0, 0)
	expr, err = promql.PreprocessExpr(expr, epoch, epoch, 0) // It resolves duration expressions.
	if err != nil {
		return nil
	}
	return Of(expr)
}

// Of returns the selectors of a preprocessed expression.
func Of(expr parser.Expr) []Selector {
	var found selectors
	found.visit(expr, Selector{Binding: allLabels()})
	return found
}

type selectors []Selector

// visit adds the selectors below a node. outer has the effect of the operations above it.
func (list *selectors) visit(node parser.Node, outer Selector) {
	switch n := node.(type) {
	case *parser.VectorSelector:
		outer.Matchers = n.LabelMatchers
		outer.Fixed = outer.Fixed || n.Timestamp != nil
		outer.Offset += n.OriginalOffset
		*list = append(*list, outer)
		return
	case *parser.BinaryExpr:
		left, right := outer, outer
		left.Binding, right.Binding = operandBindings(n, outer.Binding)
		list.visit(n.LHS, left)
		list.visit(n.RHS, right)
		return
	case *parser.MatrixSelector:
		outer.Window = n.Range
		outer.Range.Length += n.Range
	case *parser.SubqueryExpr:
		outer.Range.Length += n.Range
		outer.Fixed = outer.Fixed || n.Timestamp != nil
		outer.Range.Cumulative = true // Each step has its own range.
		outer.Offset += n.OriginalOffset
	case *parser.AggregateExpr:
		outer.Binding = aggregationBinding(n, outer.Binding)
	case *parser.Call:
		outer.Binding = argumentBinding(n, outer.Binding)
		outer.Range.Cumulative = outer.Range.Cumulative || isCumulative(n.Func.Name)
		outer.NeedsTwoSamples = needsTwoSamples(n.Func.Name)
		if n.Func.Name == "info" {
			list.visitInfo(n, outer)
			return
		}
	}

	for _, child := range parser.Children(node) {
		list.visit(child, outer)
	}
}

// visitInfo also adds the metric that info selects by default.
func (list *selectors) visitInfo(n *parser.Call, outer Selector) {
	implicit := outer
	implicit.Matchers = []*labels.Matcher{{Type: labels.MatchEqual, Name: commonmodel.MetricNameLabel, Value: "target_info"}}
	*list = append(*list, implicit)

	for i, arg := range n.Args {
		outer.Filter = i > 0
		list.visit(arg, outer)
	}
}

func isCumulative(function string) bool {
	switch function {
	case "sum_over_time", "count_over_time", "changes", "resets":
		return true
	}
	return false
}

func needsTwoSamples(function string) bool {
	switch function {
	case "rate", "irate", "increase", "delta", "idelta", "deriv", "predict_linear", "double_exponential_smoothing":
		return true
	}
	return false
}

// operandBindings returns the bindings of the operands, given that of the result.
func operandBindings(n *parser.BinaryExpr, result Binding) (left, right Binding) {
	m := n.VectorMatching
	if m == nil || n.LHS.Type() != parser.ValueTypeVector || n.RHS.Type() != parser.ValueTypeVector {
		return result, result
	}

	result = result.Without(m.Include...)
	matched := result.Without(m.MatchingLabels...)
	if m.On {
		matched = result.keeping(m.MatchingLabels...)
	}

	switch {
	case n.Op == parser.LOR || m.Card == parser.CardOneToMany:
		return matched, result
	case m.Card == parser.CardOneToOne:
		return matched, matched
	}
	return result, matched
}

func aggregationBinding(n *parser.AggregateExpr, result Binding) Binding {
	if n.Op == parser.COUNT_VALUES {
		result = result.Without(stringsOf(n.Param)...)
	}
	if n.Without {
		return result.Without(n.Grouping...)
	}
	return result.keeping(n.Grouping...)
}

func argumentBinding(n *parser.Call, result Binding) Binding {
	switch n.Func.Name {
	case "absent", "absent_over_time", "scalar":
		return noLabels()
	case "info":
		return result.keeping(commonmodel.JobLabel, commonmodel.InstanceLabel)
	case "label_replace", "label_join":
		return result.Without(stringsOf(n.Args[1])...)
	case "histogram_quantile", "histogram_quantiles", "histogram_fraction":
		return result.Without(commonmodel.BucketLabel).Without(stringsOf(n.Args...)...)
	}
	return result
}

// stringsOf returns the string literals among some arguments.
func stringsOf(args ...parser.Expr) (list []string) {
	for _, arg := range args {
		if arg.Type() != parser.ValueTypeString {
			continue
		}
		parser.Inspect(arg, func(node parser.Node, _ []parser.Node) error {
			if literal, ok := node.(*parser.StringLiteral); ok {
				list = append(list, literal.Val)
			}
			return nil
		})
	}
	return list
}
