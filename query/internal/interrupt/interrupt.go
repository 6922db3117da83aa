package interrupt

import (
	"context"
	"errors"

	"github.com/prometheus/prometheus/promql"
)

// The stages of a query, as the errors of Prometheus name them.
const (
	Queue       = "query queue"
	Preparation = "query preparation"
	Evaluation  = "expression evaluation"
)

// Err returns the error for a query whose context has ended in a stage, or nil if it has not ended.
func Err(ctx context.Context, stage string) error {
	switch err := ctx.Err(); {
	case err == nil:
		return nil
	case errors.Is(err, context.DeadlineExceeded):
		return promql.ErrQueryTimeout(stage)
	}
	return promql.ErrQueryCanceled(stage)
}
