package live

import (
	"github.com/prometheus/prometheus/model/labels"
	"github.com/prometheus/prometheus/promql"
	"github.com/prometheus/prometheus/promql/parser"

	"github.com/strandline-db/strandline/query"
	"github.com/strandline-db/strandline/query/internal/rangedep"
	"github.com/strandline-db/strandline/shard/model/scope"
)

// plan is a query, understood.
type plan struct {
	text     string // normalised, if the query can be
	expr     parser.Expr
	scope    *scope.Scope
	matchers []*labels.Matcher // of a plain selector, for samples mode
	chain    *chain            // nil: it must be stepped
	reaches  []reach           // what it reads
	bytes    int64             // the memory of expr, and of the second syntax tree that reaches refers to
	// byStep is set if a range query can differ from one instant query per step, which defines
	// the result.
	byStep bool
}

// plan parses and normalises a request's query. Errors are of kind BadData.
func (h *Hub) plan(req *Request) (*plan, error) {
	expr, err := h.engine.Parser().ParseExpr(req.Query)
	if err != nil {
		return nil, badData("%w", err)
	}
	expr = normalise(expr)
	p := &plan{text: query.Format(h.engine.Parser(), expr, req.Query), expr: expr, byStep: rangedep.Reason(expr) != ""}
	switch expr.Type() {
	case parser.ValueTypeVector, parser.ValueTypeScalar:
	default:
		return nil, badData("a live query must return an instant vector or a scalar, not a %s; apply a function such as rate() to a range vector", parser.DocumentedType(expr.Type()))
	}
	if req.Samples {
		sel, ok := unwrap(expr).(*parser.VectorSelector)
		if !ok || !plain(sel) {
			return nil, badData("samples mode requires a plain selector such as up{job=\"node\"}, got %s; omit mode to evaluate the expression", p.text)
		}
		p.matchers = sel.LabelMatchers
	}
	o := h.engine.Options()
	resolved, err := h.resolve(p.text)
	if err != nil {
		return nil, badData("%w", err)
	}
	p.reaches, p.bytes = reachOf(resolved, o.LookbackDelta), 2*query.ParsedBytes(p.text)
	if c := chainOf(expr, o.LookbackDelta.Milliseconds()); c != nil && !o.DelayedNameRemoval {
		c.usesStarts = c.fn != nil && c.fn.UsesStarts()
		p.chain = c
	}
	return p, nil
}

// resolve parses a query and evaluates its duration expressions as an instant query does, where
// step() and range() are 0.
func (h *Hub) resolve(text string) (parser.Expr, error) {
	expr, err := h.engine.Parser().ParseExpr(text)
	if err != nil {
		return nil, err
	}
	now := h.opts.Clock.Now()
	return promql.PreprocessExpr(expr, now, now, 0)
}

// unwrap takes parentheses off.
func unwrap(e parser.Expr) parser.Expr {
	for {
		p, ok := e.(*parser.ParenExpr)
		if !ok {
			return e
		}
		e = p.Expr
	}
}

// plain reports whether a selector has nothing but matchers.
func plain(s *parser.VectorSelector) bool {
	return s.OriginalOffset == 0 && s.OriginalOffsetExpr == nil && s.Timestamp == nil && s.StartOrEnd == 0 && !s.Anchored && !s.Smoothed
}
