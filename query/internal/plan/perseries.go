package plan

import (
	"slices"

	"github.com/prometheus/prometheus/promql/parser"

	"github.com/strandline-db/strandline/query/internal/ast"
	"github.com/strandline-db/strandline/query/internal/functions"
	"github.com/strandline-db/strandline/query/internal/partial"
)

// PerSeries describes an expression that can be evaluated for each series of one selector independently, given the results of
// the small sides of its joins. The nodes repeat the analysis to find these joins, so what it accepts as a join is part of the
// request format.
type PerSeries struct {
	Joins    []Join          // outermost first
	Relabels []LabelFunction // innermost first

	mayJoin, mayRelabel bool
	selector            *parser.VectorSelector
	dropsName           bool
	computes            bool        // the expression has a function or an operator
	last                parser.Expr // the subexpression at which the check has ended
}

// Join is an operator between two vectors in a fragment. Each node joins its own series of the large side with the whole small
// side, the operand, which the querying node evaluates first.
type Join struct {
	*parser.BinaryExpr
	Large, Operand parser.Expr
	Text           string // of the operand, like partial.Request.Text; only in a Fragment
}

// LabelFunction is a call of label_replace or label_join.
type LabelFunction struct {
	Target  string
	Sources []string
	Text    string // the replacement or the separator
	Pattern string // only for label_replace
	IsJoin  bool
}

// AnalyzeFragment returns the joins or the label functions in the expression of a request, or false if it does not work per
// series.
func AnalyzeFragment(expr parser.Expr, req *partial.Request) (*PerSeries, bool) {
	s := &PerSeries{mayJoin: !req.Relabels, mayRelabel: req.Relabels}
	return s, s.check(expr)
}

// check reports whether an expression works per series, and adds its properties to s.
func (s *PerSeries) check(expr parser.Expr) bool {
	s.last = expr
	switch n := expr.(type) {
	case *parser.VectorSelector:
		s.selector = n
		return !n.Anchored && !n.Smoothed
	case *parser.MatrixSelector:
		return s.check(n.VectorSelector)
	case *parser.SubqueryExpr:
		s.mayJoin = false                    // operands have the steps of the query
		return n.Step > 0 && s.check(n.Expr) // the default step depends on the node
	case *parser.ParenExpr:
		return s.check(n.Expr)
	case *parser.StepInvariantExpr:
		s.mayJoin = false
		return s.check(n.Expr)
	case *parser.UnaryExpr:
		s.computes = true
		s.dropsName = true
		return s.check(n.Expr)
	case *parser.BinaryExpr:
		s.computes = true
		s.dropsName = s.dropsName || !n.Op.IsSetOperator()
		return n.Op != parser.TRIM_UPPER && n.Op != parser.TRIM_LOWER &&
			(isConstant(n.LHS) && s.check(n.RHS) || isConstant(n.RHS) && s.check(n.LHS) || s.checkJoin(n))
	case *parser.Call:
		return s.checkCall(n)
	}
	return false
}

func (s *PerSeries) checkCall(call *parser.Call) bool {
	f := functions.Of(call.Func.Name)
	if f.Has(functions.Relabels) {
		return s.checkRelabel(call)
	}
	if !f.Has(functions.PerSeries) || len(call.Args) == 0 {
		return false
	}
	s.computes = true
	s.dropsName = s.dropsName || !f.Has(functions.KeepsName)
	needsData := func(arg parser.Expr) bool { return !isConstant(arg) }
	input := slices.IndexFunc(call.Args, needsData)
	return input >= 0 && s.check(call.Args[input]) && !slices.ContainsFunc(call.Args[input+1:], needsData)
}

// checkJoin checks an operator between two vectors. The large side is the one that determines the labels and
// the order of the result. With "or" and fill modifiers, a node would need to know what the others lack.
// One-to-one matching has no large side: narrowing skips all series that the other side lacks.
func (s *PerSeries) checkJoin(n *parser.BinaryExpr) bool {
	if !s.mayJoin || len(s.Joins) == partial.MaxOperands || ast.TypeOf(n.LHS) != parser.ValueTypeVector || ast.TypeOf(n.RHS) != parser.ValueTypeVector {
		return false
	}
	m := n.VectorMatching
	if n.Op == parser.LOR || m.Card == parser.CardOneToOne || m.FillValues.LHS != nil || m.FillValues.RHS != nil {
		return false
	}
	j := Join{BinaryExpr: n, Large: n.LHS, Operand: n.RHS}
	if m.Card == parser.CardOneToMany {
		j.Large, j.Operand = j.Operand, j.Large
	}
	s.Joins = append(s.Joins, j)
	return s.check(j.Large)
}

// checkRelabel checks a call of label_replace or label_join. Its result must depend only on the stored labels, so it cannot be
// combined with a join or use the labels that other functions drop.
func (s *PerSeries) checkRelabel(call *parser.Call) bool {
	if !s.mayRelabel || len(s.Joins) > 0 {
		return false
	}
	var args []string
	for _, arg := range call.Args[1:] {
		literal, ok := arg.(*parser.StringLiteral)
		if !ok {
			return false
		}
		args = append(args, literal.Val)
	}
	f := LabelFunction{Target: args[0], Text: args[1], Sources: args[2:], IsJoin: call.Func.Name == "label_join"}
	if !f.IsJoin {
		f.Sources = args[2:3]
		f.Pattern = args[3]
	}
	if IsReserved(f.Target) || slices.ContainsFunc(f.Sources, IsReserved) {
		return false
	}
	s.mayJoin = false
	s.dropsName = true // the keys omit the metric name
	s.Relabels = slices.Insert(s.Relabels, 0, f)
	return s.check(call.Args[0])
}

// isConstant reports whether an expression is a scalar that needs no data.
func isConstant(expr parser.Expr) bool {
	return ast.TypeOf(expr) == parser.ValueTypeScalar && !ast.HasSelector(expr)
}
