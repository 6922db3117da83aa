package plan

import (
	"context"
	"fmt"
	"slices"
	"time"

	commonmodel "github.com/prometheus/common/model"
	"github.com/prometheus/prometheus/model/labels"
	"github.com/prometheus/prometheus/promql/parser"

	"github.com/strandline-db/strandline/query/internal/ast"
	"github.com/strandline-db/strandline/query/internal/computed"
	"github.com/strandline-db/strandline/query/internal/functions"
	"github.com/strandline-db/strandline/query/internal/partial"
	"github.com/strandline-db/strandline/query/internal/syntax"
)

// maxFragmentText limits the text of all fragments of a query, in bytes. Each fragment is padded to
// keep its position in the query, so it can be as long as the query.
const maxFragmentText = 16 << 20

// Fragment is a subexpression that each node evaluates on its own shards.
type Fragment struct {
	Expr parser.Expr
	// Replaces is the expression that the merged result stands for: Expr, or the argument of topk and bottomk, which the nodes
	// only reduce. Ties are therefore resolved as on one node.
	Replaces parser.Expr
	Marker   *labels.Matcher // see computed.Marker
	Joins    []Join

	request partial.Request // without the time range
}

// Declined is an aggregation that is not pushed down.
type Declined struct {
	Expr   *parser.AggregateExpr
	Reason string
}

// Request returns the request for a fragment of the plan.
func (p *Plan) Request(f *Fragment) partial.Request {
	req := f.request
	req.Start = p.Stmt.Start
	req.End = p.Stmt.End
	return req
}

// Instead returns the fragments in the small sides of the joins of a fragment that has failed. planned is the number of
// fragments that the query has had so far.
func (p *Plan) Instead(ctx context.Context, failed *Fragment, planned int, statements *syntax.Parser) []*Fragment {
	f := &fragmentFinder{ctx: ctx, plan: p, parser: statements, earlier: planned}
	for _, j := range failed.Joins {
		f.walk(j.Operand, false)
	}
	return f.found
}

// fragmentFinder finds the subexpressions of a statement that can be pushed down.
type fragmentFinder struct {
	ctx      context.Context
	plan     *Plan
	parser   *syntax.Parser
	earlier  int // fragments from other finders
	found    []*Fragment
	declined []Declined

	// The state of the second walk, which looks only for a per-series expression.
	perSeries bool
	taken     map[parser.Expr]bool // the fragments of the first walk
	blocker   parser.Expr          // if set, the descendant of the current expression that does not work per series
	operands  map[parser.Expr]bool // for which a plain selector is worth pushing down
}

// findFragments returns the outermost aggregations that can be pushed down. A per-series expression is added only if it has the
// last selector. Several selectors are read from one snapshot instead, and narrow each other.
//
// If that selector is joined with aggregations, narrowing can skip its series, which saves more than push-down does.
// The exception is a repeated instant query, whose cost is mostly that of the labels.
func findFragments(ctx context.Context, p *Plan, statements *syntax.Parser) ([]*Fragment, []Declined) {
	stmt := p.Stmt
	if stmt.Interval > 0 && stmt.Interval < time.Millisecond || !partial.Plain(stmt.Start) || !partial.Plain(stmt.End) {
		return nil, nil
	}
	f := &fragmentFinder{ctx: ctx, plan: p, parser: statements}
	f.walk(stmt.Expr, false)

	selectors := len(parser.ExtractSelectors(stmt.Expr))
	f.taken = map[parser.Expr]bool{}
	for _, fragment := range f.found {
		f.taken[fragment.Expr] = true
		selectors -= len(parser.ExtractSelectors(fragment.Expr))
	}
	if selectors == 1 && (len(f.found) == 0 || p.Settings.Repeated) && !p.Settings.DelayedNameRemoval {
		f.perSeries = true
		f.operands = map[parser.Expr]bool{}
		f.walk(stmt.Expr, false)
	}
	return f.found, f.declined
}

// walk finds the outermost subexpressions that can be pushed down. once is set if the expression is evaluated only at
// the first step. It skips subqueries, which have other steps, and info(), which inspects its arguments.
func (f *fragmentFinder) walk(expr parser.Expr, once bool) {
	if f.ctx.Err() != nil {
		return
	}

	done := f.taken[expr] || f.add(expr, once)
	if expr == f.blocker {
		f.blocker = nil
	}
	if done || ast.Is[*parser.SubqueryExpr](expr) || ast.Is[*parser.MatrixSelector](expr) || functions.Is(expr, functions.SelectsSeries) {
		return
	}
	if f.perSeries && f.plan.Settings.Repeated {
		f.markOperands(expr)
	}
	for child := range parser.ChildrenIter(expr) {
		f.walk(child.(parser.Expr), once || ast.Is[*parser.StepInvariantExpr](expr))
	}
}

// markOperands records the inputs of an aggregation or of vector matching.
func (f *fragmentFinder) markOperands(expr parser.Expr) {
	switch n := expr.(type) {
	case *parser.AggregateExpr:
		f.operands[n.Expr] = true
	case *parser.BinaryExpr:
		if n.VectorMatching != nil {
			f.operands[n.LHS] = true
			f.operands[n.RHS] = true
		}
	}
}

// add adds the fragment for an expression. It returns false if that cannot be pushed down as a whole.
func (f *fragmentFinder) add(expr parser.Expr, once bool) bool {
	count := f.earlier + len(f.found)
	if count*len(f.plan.Stmt.Text) > maxFragmentText {
		return false
	}
	var fragment *Fragment
	switch aggregation, isAggregation := expr.(*parser.AggregateExpr); {
	case f.perSeries:
		fragment = f.seriesFragment(expr)
	case isAggregation:
		var reason string
		fragment, reason = f.aggregationFragment(aggregation, once)
		if fragment == nil {
			f.declined = append(f.declined, Declined{aggregation, reason})
		}
	case functions.Is(expr, functions.Absent):
		fragment = f.absentFragment(expr.(*parser.Call))
	}
	if fragment == nil {
		return false
	}
	fragment.Expr = expr
	fragment.Replaces = expr
	if fragment.request.Op.Ranks() {
		fragment.Replaces = expr.(*parser.AggregateExpr).Expr
	}
	fragment.Marker = computed.Marker(count)
	fragment.request.Once = once
	f.found = append(f.found, fragment)
	return true
}

// reserved are the labels that are dropped together with the metric name.
var reserved = []string{commonmodel.MetricNameLabel, commonmodel.MetricTypeLabel, commonmodel.MetricUnitLabel}

// IsReserved reports whether a label is dropped together with the metric name.
func IsReserved(label string) bool { return slices.Contains(reserved, label) }

// partialOps are the aggregations that can be pushed down. quantile needs all values of a group, the
// rounding of stddev and stdvar depends on the order of the series, and count_values would create a
// group per value.
var partialOps = map[parser.ItemType]partial.Op{
	parser.SUM: partial.Sum, parser.AVG: partial.Avg, parser.MIN: partial.Min, parser.MAX: partial.Max,
	parser.COUNT: partial.Count, parser.GROUP: partial.Group, parser.TOPK: partial.TopK, parser.BOTTOMK: partial.BottomK,
}

// aggregationFragment returns the fragment for an aggregation, or the reason why there is none. With delayed name removal, it
// must be one that the nodes can evaluate with the Prometheus engine.
func (f *fragmentFinder) aggregationFragment(n *parser.AggregateExpr, once bool) (_ *Fragment, reason string) {
	op, ok := partialOps[n.Op]
	if !ok {
		return nil, "it has no partial results"
	}
	delayed := f.plan.Settings.DelayedNameRemoval
	s := &PerSeries{mayJoin: !delayed && !once && !f.plan.Settings.Operand, mayRelabel: !delayed}
	if !s.check(n.Expr) {
		return nil, "its argument cannot be computed per series"
	}
	// With delayed removal, the name is dropped only after it has distinguished the groups.
	if delayed && (op.Ranks() || s.dropsName && !n.Without && slices.ContainsFunc(n.Grouping, IsReserved)) {
		return nil, "delayed name removal"
	}
	req := partial.Request{Op: op, Grouping: slices.Clone(n.Grouping), Without: n.Without, Relabels: len(s.Relabels) > 0}
	if op.Ranks() {
		k, ok := n.Param.(*parser.NumberLiteral)
		if !ok || !(k.Val >= 1 && k.Val <= partial.MaxK) {
			return nil, fmt.Sprintf("k is not a constant from 1 to %d", partial.MaxK)
		}
		req.K = int(k.Val)
	}
	if n.Without {
		req.Grouping = append(req.Grouping, reserved...)
	}
	slices.Sort(req.Grouping)
	return f.newFragment(req, n.Expr, s)
}

// absentFragment returns the fragment for a call of absent or absent_over_time, or nil.
func (f *fragmentFinder) absentFragment(call *parser.Call) *Fragment {
	s := &PerSeries{}
	if f.plan.Settings.DelayedNameRemoval || !s.check(call.Args[0]) {
		return nil
	}
	fragment, _ := f.newFragment(partial.Request{Op: partial.Absent, Grouping: slices.Clone(reserved), Without: true}, call, s)
	return fragment
}

// seriesFragment returns the fragment for an expression that filters or transforms each series of a selector, or nil.
func (f *fragmentFinder) seriesFragment(expr parser.Expr) (fragment *Fragment) {
	if f.blocker != nil {
		return nil
	}
	s := &PerSeries{}
	if s.check(expr) && (s.computes || f.operands[expr]) && expr.Type() == parser.ValueTypeVector {
		fragment, _ = f.newFragment(partial.Request{Op: partial.Collect}, expr, s)
	}
	if fragment == nil {
		f.blocker = s.last
	}
	return fragment
}

// newFragment completes the request for an expression that s has accepted, or returns the reason why that is impossible.
func (f *fragmentFinder) newFragment(req partial.Request, expr parser.Expr, s *PerSeries) (_ *Fragment, reason string) {
	if s.dropsName {
		req.Metric = ast.ExactMetric(s.selector)
		if req.Metric == "" { // Series of two metrics on different nodes could get the same labels.
			return nil, "its argument drops the names of several metrics"
		}
	}
	var ok bool
	req.Text, ok = f.excerpt(expr)
	for i := 0; ok && i < len(s.Joins); i++ {
		s.Joins[i].Text, ok = f.excerpt(s.Joins[i].Operand)
	}
	if !ok {
		return nil, "its argument cannot be parsed separately"
	}
	settings := &f.plan.Settings
	req.Numbered = true
	req.Extended = true
	req.Histograms = true
	req.Step = f.plan.Stmt.Interval
	req.Lookback = f.plan.Stmt.LookbackDelta
	req.Starts = startsOf(expr, settings)
	req.Scope = settings.Scope
	req.MaxSeries = settings.MaxSeries
	req.SkipBuckets = s.selector.SkipHistogramBuckets
	if !slices.ContainsFunc(s.selector.LabelMatchers, func(m *labels.Matcher) bool { return m.Name == settings.ReplicaLabel }) {
		req.ReplicaLabel = settings.ReplicaLabel // otherwise the series are read as they are stored
	}
	return &Fragment{Joins: s.Joins, request: req}, ""
}

// startsOf returns how a fragment uses start timestamps. It specifies that only if it matters, so that version 0.8.0 can
// evaluate all other fragments.
func startsOf(expr parser.Expr, settings *Settings) partial.Starts {
	readsCounters := false
	parser.Inspect(expr, func(n parser.Node, _ []parser.Node) error {
		readsCounters = readsCounters || functions.Is(n, functions.Counter)
		return nil
	})

	switch {
	case !readsCounters:
		return partial.DefaultStarts
	case settings.IgnoreStarts:
		return partial.IgnoreStarts
	}
	return partial.UseStarts
}

// excerpt returns the text of a subexpression, padded to keep its position. It returns false unless that text parses to the
// same expression.
func (f *fragmentFinder) excerpt(expr parser.Expr) (string, bool) {
	stmt, pos := f.plan.Stmt, expr.PositionRange()
	if pos.Start < 0 || int(pos.End) > len(stmt.Text) || pos.Start >= pos.End {
		return "", false
	}
	text := []byte(stmt.Text[:pos.End])
	for i := range text[:pos.Start] {
		if text[i] != '\n' {
			text[i] = ' '
		}
	}
	again, err := f.parser.Parse(f.ctx, stmt.Request(string(text)))
	if err != nil {
		return "", false
	}
	return again.Text, again.Expr.String() == expr.String()
}
