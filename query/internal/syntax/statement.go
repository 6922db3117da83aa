package syntax

import (
	"context"
	"fmt"
	"strings"
	"sync"
	"time"

	"github.com/prometheus/prometheus/promql"
	"github.com/prometheus/prometheus/promql/parser"

	"github.com/strandline-db/strandline/query/internal/ast"
	"github.com/strandline-db/strandline/query/internal/interrupt"
	"github.com/strandline-db/strandline/query/internal/rangedep"
)

// Request is PromQL text with the times at which it is evaluated.
type Request struct {
	Text         string
	Start, End   time.Time
	Step         time.Duration // 0: an instant query
	Lookback     time.Duration
	SubqueryStep time.Duration // of subqueries that specify none
}

// Statement is a query as Prometheus preprocesses it. Neither it nor its syntax tree may be modified, because all stages share
// them, and concurrent queries can share the tree. Use ast.Copy for the Prometheus engine.
type Statement struct {
	parser.EvalStmt
	Text         string
	SubqueryStep time.Duration
	// RangeDependence is the result of rangedep.Reason. Preprocessing removes some of the constructs that it looks for.
	RangeDependence string
}

// Request returns the request for another text with the times of s.
func (s *Statement) Request(text string) Request {
	return Request{Text: text, Start: s.Start, End: s.End, Step: s.Interval, Lookback: s.LookbackDelta, SubqueryStep: s.SubqueryStep}
}

// maxRecentBytes limits the syntax trees that a Parser keeps, as estimated by ParsedBytes.
const maxRecentBytes = 4 << 20

// Parser parses requests. Parsing is a large part of the cost of a small query, so it keeps the syntax trees of small queries
// that do not depend on the time range.
type Parser struct {
	parser     parser.Parser
	maxSamples int
	mu         struct {
		sync.Mutex
		recent map[string]*tree // by text
		bytes  int64
	}
}

// tree is a preprocessed expression.
type tree struct {
	text            string
	expr            parser.Expr
	rangeDependence string
	bytes           int64 // see ParsedBytes; set only if the tree is kept
}

// NewParser returns a parser for queries that may hold maxSamples in memory.
func NewParser(p parser.Parser, maxSamples int) *Parser {
	statements := &Parser{parser: p, maxSamples: maxSamples}
	statements.mu.recent = map[string]*tree{}
	return statements
}

// ParsedBytes is like the function of that name, but is faster for a recent query.
func (p *Parser) ParsedBytes(text string) int64 {
	if t := p.lookup(text); t != nil {
		return t.bytes
	}
	return ParsedBytes(text)
}

// Parse returns the statement of a request. Its errors are those of promql.Engine, or are about a limit.
//
// The parser and the preprocessor of Prometheus cannot be interrupted, so it checks ctx before each.
func (p *Parser) Parse(ctx context.Context, req Request) (*Statement, error) {
	t, err := p.treeOf(ctx, &req)
	if err != nil {
		return nil, err
	}
	s := &Statement{Text: t.text, SubqueryStep: req.SubqueryStep, RangeDependence: t.rangeDependence,
		EvalStmt: parser.EvalStmt{Expr: t.expr, Start: req.Start, End: req.End, Interval: req.Step, LookbackDelta: req.Lookback}}
	if err := checkSteps(&s.EvalStmt, req.SubqueryStep, p.maxSamples); err != nil {
		return nil, err
	}
	return s, nil
}

func (p *Parser) treeOf(ctx context.Context, req *Request) (*tree, error) {
	if t := p.lookup(req.Text); t != nil {
		return t, checkType(t.expr, req)
	}
	t, short := &tree{text: req.Text}, len(req.Text) <= FreeParsedBytes
	if short {
		t.text = strings.Clone(req.Text) // the tree refers to the text, which may be part of a larger string
	}

	if err := interrupt.Err(ctx, interrupt.Preparation); err != nil {
		return nil, err
	}
	expr, err := p.parser.ParseExpr(t.text)
	if err != nil {
		return nil, err
	}
	if err := checkType(expr, req); err != nil {
		return nil, err
	}

	if err := interrupt.Err(ctx, interrupt.Preparation); err != nil {
		return nil, err
	}
	t.rangeDependence = rangedep.Reason(expr)
	t.expr, err = promql.PreprocessExpr(expr, req.Start, req.End, req.Step)
	if err != nil {
		return nil, err
	}
	if short && t.rangeDependence == "" {
		p.keep(t)
	}
	return t, nil
}

func (p *Parser) lookup(text string) *tree {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.mu.recent[text]
}

// keep adds a tree unless it is large. It evicts arbitrary others, because rules run in a cycle, in which the least recently
// used tree is the one that is needed next.
func (p *Parser) keep(t *tree) {
	const entryBytes = 256
	t.bytes = ParsedBytes(t.text)
	p.mu.Lock()
	defer p.mu.Unlock()
	if t.bytes > FreeParsedBytes || p.mu.recent[t.text] != nil {
		return
	}
	p.mu.bytes += t.bytes + entryBytes
	for text, other := range p.mu.recent {
		if p.mu.bytes <= maxRecentBytes {
			break
		}
		delete(p.mu.recent, text)
		p.mu.bytes -= other.bytes + entryBytes
	}
	p.mu.recent[t.text] = t
}

func checkType(expr parser.Expr, req *Request) error {
	if kind := ast.TypeOf(expr); req.Step != 0 && kind != parser.ValueTypeVector && kind != parser.ValueTypeScalar {
		return fmt.Errorf("invalid expression type %q for range query, must be Scalar or instant Vector", parser.DocumentedType(kind))
	}
	return nil
}
