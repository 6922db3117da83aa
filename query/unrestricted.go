package query

import (
	"context"

	"github.com/strandline-db/strandline/shard/model/scope"
)

// Unrestricted returns the engine without Options.RequireScope, for the program that embeds a server. The result
// shares the cache, the queue and the statistics of e. It still enforces the scope of a context that has one.
//
// Server only.
func (e *Engine) Unrestricted() *Engine {
	opts := *e.opts
	opts.RequireScope = false

	view := *e
	view.opts = &opts
	return &view
}

// withScope returns the context for a query. It fails if Options.RequireScope is set and ctx has no scope.
func (e *Engine) withScope(ctx context.Context) (context.Context, error) {
	if e.opts.RequireScope {
		// The check of the reader is not enough, because the cache and other nodes can provide a result without it.
		return ctx, scope.Check(ctx)
	}
	return scope.Unrestricted(ctx), nil // A program that has opened the storage can read all of it.
}
