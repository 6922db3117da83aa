package exec

import (
	"context"
	"errors"

	"github.com/prometheus/prometheus/promql"

	"github.com/strandline-db/strandline/shard/model/budget"
)

// failure is an error that the Prometheus engine also reports for the query, with the same text.
//
// That engine completes each operand before it starts the next one or the operator, and reports the first
// error. Nodes run interleaved, so a node finishes the nodes that precede it before it returns a failure.
type failure struct{ error }

// Unwrap returns the cause.
func (f failure) Unwrap() error { return f.error }

var (
	errSameLabels    error = failure{errors.New("vector cannot contain metrics with the same labelset")}
	errImplicitGroup error = failure{errors.New("multiple matches for labels: many-to-one matching must be explicit (group_left/group_right)")}
	errAmbiguous     error = failure{errors.New("multiple matches for labels: grouping labels must ensure unique matches")}
)

// firstFailure returns err, unless it is a failure and earlier, which the Prometheus engine evaluates
// first, has an error of its own. It pulls the remaining series of earlier to find that out.
func firstFailure(ctx context.Context, err error, earlier node) error {
	if _, ok := errors.AsType[failure](err); !ok {
		return err
	}
	if first := discard(ctx, earlier); first != nil && !exceedsLimit(first) {
		return first
	}
	return err
}

// discard pulls the remaining series of a node, for its errors and annotations.
func discard(ctx context.Context, n node) error {
	return eachBatch(ctx, n, func([]series) error { return nil })
}

// exceedsLimit reports whether err is a lack of memory. A known failure is more useful to the user.
func exceedsLimit(err error) bool {
	_, tooMany := errors.AsType[promql.ErrTooManySamples](err)
	return tooMany || budget.Exhausted(err) || errors.Is(err, sparseSeries)
}
