package query

import (
	"fmt"
	"strings"
	"time"

	"github.com/prometheus/prometheus/promql"
	"github.com/prometheus/prometheus/promql/parser"
	"github.com/prometheus/prometheus/util/annotations"
)

const incompleteText = "may lack series, because retention has deleted older samples from only some shards"

// WarnAbout adds a warning to the results that read a period for which retention has deleted only some of the series.
// incompletePeriod returns that time range in milliseconds, inclusive, or false if there is none. It is called for
// every query. WarnAbout must be called before the first one.
//
// Server only.
func (e *Engine) WarnAbout(incompletePeriod func() (minT, maxT int64, ok bool)) {
	e.incompletePeriod = &incompletePeriod
}

// incompleteWarning returns the warning of WarnAbout for a query that has not been executed yet, or nil.
func (e *Engine) incompleteWarning(q promql.Query) error {
	stmt, ok := q.Statement().(*parser.EvalStmt)
	if !ok || e.incompletePeriod == nil {
		return nil
	}
	minT, maxT, ok := (*e.incompletePeriod)()
	if !ok || len(parser.ExtractSelectors(stmt.Expr)) == 0 {
		return nil
	}
	if from, to := promql.FindMinMaxTime(stmt); to < minT || from > maxT {
		return nil
	}
	complete := time.UnixMilli(maxT + 1).UTC().Format(time.RFC3339)
	return fmt.Errorf("%w: results before %s %s", annotations.PromQLWarning, complete, incompleteText)
}

// isIncompleteWarning reports whether an annotation is from incompleteWarning.
func isIncompleteWarning(text string) bool { return strings.HasSuffix(text, incompleteText) }
