package query

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/prometheus/prometheus/promql"
	"github.com/prometheus/prometheus/promql/parser"
	"github.com/prometheus/prometheus/util/annotations"

	"github.com/strandline-db/strandline/shard/model/budget"
	"github.com/strandline-db/strandline/shard/model/scope"
	"github.com/strandline-db/strandline/wal/clock"
)

const (
	pushedText = "is missing, because it was pushed with the Pushgateway API before the lookback delta; select it with last_over_time and a range such as [8d]"
	// pushedInterval is the maximum time between two searches for stale pushes.
	pushedInterval = time.Minute
	// maxPushedSelectors is the number of selectors per query that are checked.
	maxPushedSelectors = 32
)

// WatchPushes searches for the series of Pushgateway clients that have become stale, until ctx is canceled. Instant
// queries that select such a series then have a warning. It must not be called concurrently.
//
// Server only.
func (e *Engine) WatchPushes(ctx context.Context) {
	for clock.Sleep(ctx, clock.Real{}, min(pushedInterval, max(e.opts.LookbackDelta, time.Second))) {
		if err := e.refreshPushes(ctx); err != nil && ctx.Err() == nil {
			e.opts.Logger.Debug("failed to search for pushed series", "err", err)
		}
	}
}

func (e *Engine) refreshPushes(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, e.opts.Timeout)
	defer cancel()
	ctx, read := e.opts.Budget.Hold(ctx, budget.Request{Client: "pushed series", What: "push_time_seconds"})
	defer read.Close()
	return e.pushed.Refresh(ctx, e.opts.Clock.Now())
}

// pushedWarning returns a warning if an instant query lacks a series which a Pushgateway would still expose, or nil.
// The query must not have been executed yet, because push-down replaces its selectors.
func (e *Engine) pushedWarning(ctx context.Context, q promql.Query) error {
	stmt, ok := q.Statement().(*parser.EvalStmt)
	if !ok || stmt.Interval != 0 || e.pushed.IsEmpty() {
		return nil
	}
	staleAt := stmt.End.Add(-stmt.LookbackDelta).UnixMilli()
	selectors := instantSelectors(stmt.Expr)
	for _, s := range selectors[:min(len(selectors), maxPushedSelectors)] {
		if ls, found := e.pushed.Find(UsageKeyOf(s.LabelMatchers).Metric, s.LabelMatchers, scope.Of(ctx), staleAt); found {
			return fmt.Errorf("%w: %.300s %s", annotations.PromQLWarning, ls, pushedText)
		}
	}
	return nil
}

// instantSelectors returns the selectors that read only the current value of a series.
func instantSelectors(expr parser.Expr) (selectors []*parser.VectorSelector) {
	hasRange := func(n parser.Node) bool {
		_, isMatrix := n.(*parser.MatrixSelector)
		_, isSubquery := n.(*parser.SubqueryExpr)
		return isMatrix || isSubquery
	}
	parser.Inspect(expr, func(n parser.Node, path []parser.Node) error {
		s, ok := n.(*parser.VectorSelector)
		if ok && s.OriginalOffset == 0 && s.Timestamp == nil && !slices.ContainsFunc(path, hasRange) {
			selectors = append(selectors, s)
		}
		return nil
	})
	return selectors
}

// isPushedWarning reports whether an annotation is from pushedWarning.
func isPushedWarning(text string) bool { return strings.HasSuffix(text, pushedText) }
