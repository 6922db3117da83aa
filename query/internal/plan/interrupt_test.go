package plan

import (
	"context"
	"strings"
	"testing"

	"github.com/prometheus/prometheus/promql"
	"github.com/prometheus/prometheus/promql/parser"
	"github.com/stretchr/testify/require"

	"github.com/strandline-db/strandline/query/internal/exec"
	"github.com/strandline-db/strandline/query/internal/syntax"
)

// expiringContext reaches its deadline after a number of checks.
type expiringContext struct {
	context.Context
	checks int
}

func (c *expiringContext) Err() error {
	c.checks--
	if c.checks < 0 {
		return context.DeadlineExceeded
	}
	return nil
}

func TestEachStageBeforeEvaluationStopsWithContext(t *testing.T) {
	const terms = 100
	statements := syntax.NewParser(syntax.Bounded(parser.Options{EnableExperimentalFunctions: true}), 0)
	request := func(term string) syntax.Request {
		return syntax.Request{Text: strings.Repeat(term+" + ", terms) + "m"}
	}
	parse := func(term string) *syntax.Statement {
		stmt, err := statements.Parse(t.Context(), request(term))
		require.NoError(t, err)
		return stmt
	}
	halfway := func() context.Context { return &expiringContext{t.Context(), terms + terms/2} }

	for checks := range 2 {
		_, err := statements.Parse(&expiringContext{t.Context(), checks}, request("m"))
		require.ErrorAs(t, err, new(promql.ErrQueryTimeout), "parsing, after %d checks", checks)
	}

	sums := parse("sum(m)")
	sums.Start = sums.Start.AddDate(2000, 0, 0)
	sums.End = sums.Start
	require.Len(t, New(t.Context(), sums, Settings{PushDown: true}, statements).Fragments, terms)
	require.Less(t, len(New(halfway(), sums, Settings{PushDown: true}, statements).Fragments), terms)

	limits := parse("limitk(1, m)")
	require.Len(t, New(t.Context(), limits, Settings{}, statements).Local.Fallbacks, terms)
	require.Less(t, len(New(halfway(), limits, Settings{}, statements).Local.Fallbacks), terms)

	// Without a reader, the error would be another if the engine built all nodes.
	_, err := exec.Run(halfway(), &exec.Query{Stmt: &sums.EvalStmt})
	require.ErrorAs(t, err, new(promql.ErrQueryTimeout), "building the nodes")
}
