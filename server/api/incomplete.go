package api

import (
	"cmp"
	"fmt"
	"time"

	"github.com/prometheus/prometheus/promql"
	"github.com/prometheus/prometheus/promql/parser"
)

// incompleteWarning returns a warning if a query that has succeeded reads Options.IncompletePeriod, and otherwise nil.
func (a *API) incompleteWarning(expr string, start, end time.Time, step, lookback time.Duration) error {
	if a.opts.IncompletePeriod == nil {
		return nil
	}
	minT, maxT, ok := a.opts.IncompletePeriod()
	if !ok {
		return nil
	}
	// If the time range is unknown, it may include the period.
	if from, to, err := a.timeRangeOf(expr, start, end, step, lookback); err == nil && (to < minT || from > maxT) {
		return nil
	}
	complete := time.UnixMilli(maxT + 1).UTC().Format(time.RFC3339)
	return fmt.Errorf("results before %s may lack series, because retention has deleted older samples from only some shards", complete)
}

// timeRangeOf returns the time range, in milliseconds, that the selectors of a query read.
func (a *API) timeRangeOf(expr string, start, end time.Time, step, lookback time.Duration) (from, to int64, err error) {
	parsed, err := a.q.Parser().ParseExpr(expr)
	if err != nil {
		return 0, 0, err
	}
	parsed, err = promql.PreprocessExpr(parsed, start, end, step)
	if err != nil {
		return 0, 0, err
	}
	lookback = cmp.Or(lookback, a.q.Options().LookbackDelta)
	from, to = promql.FindMinMaxTime(&parser.EvalStmt{Expr: parsed, Start: start, End: end, LookbackDelta: lookback})
	return from, to, nil
}
