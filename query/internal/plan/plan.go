package plan

import (
	"context"
	"time"

	"github.com/prometheus/prometheus/promql/parser"

	"github.com/strandline-db/strandline/query/internal/ast"
	"github.com/strandline-db/strandline/query/internal/computed"
	"github.com/strandline-db/strandline/query/internal/fallback"
	"github.com/strandline-db/strandline/query/internal/syntax"
)

// Settings are the inputs of a plan other than the statement.
type Settings struct {
	Cache    bool // the steps of a range query may be cached
	PushDown bool // some shards are on other nodes
	Repeated bool // an instant query is prepared, so its cost is mostly that of transferring labels
	Operand  bool // the statement is the small side of a join, and its own joins are not pushed down

	ExternalStorage    bool // the data is available only as a storage.Queryable
	StepStats          bool // statistics are collected per step
	IgnoreStarts       bool // counter functions ignore start timestamps, as in a default Prometheus
	DelayedNameRemoval bool // the promql-delayed-name-removal feature

	Scope        string // see scope.Scope.String
	MaxSeries    int    // per selector; 0: no limit
	ReplicaLabel string // of the HA pairs that are deduplicated; "" if none are
}

// ForOperand returns the settings for the small side of a join in a query that has the settings s.
func (s Settings) ForOperand() Settings {
	s.Cache = false
	s.Repeated = false
	s.Operand = true
	return s
}

// Plan specifies how a statement is evaluated. It must not be modified.
type Plan struct {
	Stmt     *syntax.Statement
	Settings Settings

	// Caching is set if Settings.Cache is.
	Caching *Caching
	// Fragments are the subexpressions that other nodes evaluate, and Declined the aggregations that they cannot evaluate.
	Fragments []*Fragment
	Declined  []Declined
	// Local is the rest, if all fragments succeed.
	Local Local
}

// Local is what the querying node evaluates.
type Local struct {
	// Expr is the expression of the statement, with a computed.Selector in place of each fragment.
	Expr parser.Expr
	// Fallback is the reason why the Prometheus engine evaluates all of it, or "".
	Fallback string
	// Fallbacks are the parts that the columnar engine otherwise leaves to the Prometheus engine. The data can add to them.
	Fallbacks fallback.Set
}

// New returns the plan for a statement. It uses the parser only to check the text of fragments.
//
// If ctx ends, it stops looking for fragments and fallbacks. The plan is still valid, and its evaluation reports the error.
func New(ctx context.Context, stmt *syntax.Statement, settings Settings, statements *syntax.Parser) *Plan {
	p := &Plan{Stmt: stmt, Settings: settings}
	if settings.Cache {
		p.Caching = planCaching(stmt)
	}
	if settings.PushDown {
		p.Fragments, p.Declined = findFragments(ctx, p, statements)
	}
	p.Local = p.LocalAfter(ctx, p.Fragments)
	return p
}

// LocalAfter returns what remains to be evaluated if the given fragments have succeeded.
func (p *Plan) LocalAfter(ctx context.Context, fragments []*Fragment) Local {
	stmt := &p.Stmt.EvalStmt
	if len(fragments) > 0 {
		replacements := map[parser.Expr]parser.Expr{}
		for _, f := range fragments {
			replacements[f.Replaces] = computed.Selector(f.Marker, f.Replaces)
		}
		stmt = new(*stmt)
		stmt.Expr = ast.Replace(stmt.Expr, replacements)
	}
	local := Local{Expr: stmt.Expr}
	switch {
	case p.Settings.ExternalStorage:
		local.Fallback = "the query reads an external storage.Queryable"
	case p.Settings.DelayedNameRemoval:
		local.Fallback = "delayed name removal"
	case p.Settings.StepStats || !fallback.IsPlainRange(stmt.Expr): // exec.Run streams a plain range selector
		local.Fallbacks, local.Fallback = fallback.Find(ctx, stmt)
	}
	return local
}

// Between returns the plan for some of the steps of a query that can be cached.
func (p *Plan) Between(start, end time.Time) *Plan {
	part := *p
	part.Stmt = new(*p.Stmt)
	part.Stmt.Start = start
	part.Stmt.End = end
	return &part
}
