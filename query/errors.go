package query

import (
	"context"
	"errors"
	"fmt"

	"github.com/prometheus/prometheus/promql"

	"github.com/strandline-db/strandline/query/internal/syntax"
	"github.com/strandline-db/strandline/shard/model"
	"github.com/strandline-db/strandline/shard/model/budget"
	"github.com/strandline-db/strandline/shard/model/scope"
)

// ErrNoReader is returned by New if the reader is nil.
var ErrNoReader = errors.New("query: a reader is required")

// ErrKilled is the cancellation cause of a query that Kill canceled.
var ErrKilled = errors.New("query was killed")

// ErrTooExpensive is wrapped by the errors for PromQL and regular expressions that exceed a fixed
// limit on their size or complexity.
var ErrTooExpensive = syntax.ErrTooExpensive

// Kind classifies a query error. It corresponds to the errorType of the HTTP API.
type Kind uint8

// The kinds, with their status codes in the HTTP API.
const (
	Execution   Kind = iota // 422
	BadData                 // 400
	Canceled                // 499
	Timeout                 // 503
	Internal                // 500
	Unavailable             // 503, retryable
	Conflict                // 409
	NotFound                // 404
)

// String returns the errorType of the HTTP API.
func (k Kind) String() string {
	switch k {
	case BadData:
		return "bad_data"
	case Canceled:
		return "canceled"
	case Timeout:
		return "timeout"
	case Internal:
		return "internal"
	case Unavailable:
		return "unavailable"
	case Conflict:
		return "conflict"
	case NotFound:
		return "not_found"
	default:
		return "execution"
	}
}

// Error is a query error with its kind. Its message is that of its cause.
type Error struct {
	Kind Kind
	Err  error
	// Trace is the execution tree up to the failure, if QueryOptions.Trace is set.
	Trace *Trace
}

func (e *Error) Error() string { return e.Err.Error() }

// Unwrap returns the cause.
func (e *Error) Unwrap() error { return e.Err }

// KindOf returns the kind of an engine or storage error. Unknown errors are Execution, as in
// Prometheus.
func KindOf(err error) Kind {
	var typed *Error
	if errors.As(err, &typed) {
		return typed.Kind
	}
	switch {
	case errors.Is(err, model.ErrOverloaded), errors.Is(err, model.ErrUnavailable), errors.Is(err, model.ErrClosed), errors.Is(err, model.ErrFailed):
		return Unavailable
	case errors.Is(err, model.ErrLimit):
		return Execution
	case isType[promql.ErrQueryCanceled](err), errors.Is(err, context.Canceled), errors.Is(err, ErrKilled):
		return Canceled
	case isType[promql.ErrQueryTimeout](err), errors.Is(err, context.DeadlineExceeded):
		return Timeout
	case isType[promql.ErrStorage](err), isType[*model.CorruptionError](err), errors.Is(err, scope.ErrMissing):
		return Internal
	}
	return Execution
}

func isType[T error](err error) bool {
	_, ok := errors.AsType[T](err)
	return ok
}

// failure returns err with its kind. If err only reports a cancellation, it adds the cause from ctx.
func failure(ctx context.Context, err error) *Error {
	kind := KindOf(err)
	cause := context.Cause(ctx)
	if kind == Canceled && cause != nil && cause != context.Canceled {
		return &Error{Kind: causeKind(cause), Err: fmt.Errorf("%w: %w", err, cause)}
	}
	return &Error{Kind: kind, Err: err}
}

func causeKind(cause error) Kind {
	if k := KindOf(cause); k == Unavailable || budget.Exhausted(cause) {
		return k
	}
	return Canceled
}

// parseFailure returns an error of the parser with its kind.
func parseFailure(err error) *Error {
	kind := KindOf(err)
	if kind == Execution {
		kind = BadData
	}
	return &Error{Kind: kind, Err: err}
}
