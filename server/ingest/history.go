package ingest

import (
	"context"

	"github.com/valyala/fasthttp"

	"github.com/strandline-db/strandline/server/auth"
	"github.com/strandline-db/strandline/shard/model"
)

// historyContext marks the context of a request that has model.HeaderHistory. Any client can set that header, so
// it exempts only the operator from the limits of metrics, selectors and tenants. On a server without authentication,
// every client is an admin, and a proxy identifies a tenant with a scope or with extra_label.
func historyContext(ctx context.Context, rc *fasthttp.RequestCtx) context.Context {
	if len(rc.Request.Header.Peek(model.HeaderHistory)) == 0 {
		return ctx
	}
	if auth.Of(rc).Role == auth.Admin && auth.ScopeOf(rc) == nil && !rc.QueryArgs().Has("extra_label") {
		return model.WithHistory(ctx)
	}
	return model.WithLimitedHistory(ctx)
}
