package live

import (
	"errors"
	"fmt"

	"github.com/strandline-db/strandline/query"
	"github.com/strandline-db/strandline/shard/model"
)

// ErrNil is returned by New if a required argument is nil.
var ErrNil = errors.New("live: a feeder, a reader and an engine are required")

// ErrClosed ends all subscriptions when the hub closes. It equals model.ErrClosed, so that clients
// reconnect to another node.
var ErrClosed = model.ErrClosed

// badData is a request that can't be served, for ever.
func badData(format string, args ...any) error {
	return &query.Error{Kind: query.BadData, Err: fmt.Errorf(format, args...)}
}

// full is a limit of the server that others may make room below.
func full(what string, limit int, flag string) error {
	return fmt.Errorf("%w: %w", model.ErrOverloaded, &model.LimitError{What: what, Limit: int64(limit), Flag: flag,
		Whose: "server", Remedy: "retry later, use another node"})
}

func tooManySeries(limit int) error {
	return &query.Error{Kind: query.Execution, Err: &model.LimitError{What: "series", Limit: int64(limit), Flag: "live-max-series"}}
}
