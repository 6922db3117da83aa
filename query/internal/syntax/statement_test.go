package syntax

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/prometheus/prometheus/promql/parser"
	"github.com/stretchr/testify/require"
)

func parseAt(t *testing.T, p *Parser, text string, seconds int64) *Statement {
	t.Helper()
	at := time.Unix(seconds, 0)
	s, err := p.Parse(t.Context(), Request{Text: text, Start: at, End: at, SubqueryStep: time.Minute})
	require.NoError(t, err)
	require.Equal(t, at, s.End)
	return s
}

func TestTreesAreReusedUnlessTheyDependOnTheRange(t *testing.T) {
	p := NewParser(Bounded(parser.Options{EnableExperimentalFunctions: true}), 0)
	for text, reused := range map[string]bool{
		`sum(rate(x{a=~"b.*c"}[5m]))`: true, `x[5m]`: true,
		`x @ end()`: false, `x * start()`: false, `x offset (range() + 1m)`: false, strings.Repeat("x + ", 500) + "x": false,
	} {
		first, second := parseAt(t, p, text, 1), parseAt(t, p, text, 2)
		require.Equal(t, reused, first.Expr == second.Expr, text)
		require.Equal(t, ParsedBytes(text), p.ParsedBytes(text), text)
	}
}

func TestReusedTreesAreChecked(t *testing.T) {
	p := NewParser(Bounded(parser.Options{}), 0)
	parseAt(t, p, `x[5m]`, 1)
	_, err := p.Parse(t.Context(), Request{Text: `x[5m]`, Start: time.Unix(0, 0), End: time.Unix(60, 0), Step: time.Second})
	require.EqualError(t, err, `invalid expression type "range vector" for range query, must be Scalar or instant Vector`)

	parseAt(t, p, `max_over_time(x[1d:])`, 1)
	_, err = p.Parse(t.Context(), Request{Text: `max_over_time(x[1d:])`, SubqueryStep: time.Millisecond})
	require.ErrorContains(t, err, "subquery steps")
}

func TestRecentTreesAreBounded(t *testing.T) {
	p := NewParser(Bounded(parser.Options{}), 0)
	for i := range 1000 {
		parseAt(t, p, fmt.Sprintf(`x{a="%0500d"}`, i), 1)
	}
	var total int64
	for text := range p.mu.recent {
		total += ParsedBytes(text)
	}
	require.LessOrEqual(t, total, int64(maxRecentBytes))
	require.Greater(t, total, int64(maxRecentBytes/2))
}
