package ingest

import (
	"context"

	"github.com/cespare/xxhash/v2"
	"github.com/valyala/fasthttp"

	"github.com/strandline-db/strandline/server/auth"
	"github.com/strandline-db/strandline/server/quota"
	"github.com/strandline-db/strandline/shard/model"
	"github.com/strandline-db/strandline/shard/model/metaowner"
	"github.com/strandline-db/strandline/shard/model/scope"
)

// client has the properties of a write's sender that decide what is stored.
type client struct {
	scope      *scope.Scope
	owner      metaowner.Owner // of its metadata
	quota      quota.SeriesQuota
	importMode importMode
	isOperator bool   // an admin without a scope
	address    uint64 // see addressOf; localAddress without HTTP

	team, credential string
	connection       uint64 // a hash of its connection and its address
	// isContinuous means that it is expected to keep writing. Imports, pushes, queues and scrapes are not.
	isContinuous bool
}

// SenderObserver learns which senders are writing.
type SenderObserver interface {
	// Observe is called concurrently with each batch that a continuous sender has stored. It must not block, or retain the batch.
	Observe(team, credential string, within *scope.Scope, connection uint64, b *model.Batch, rejected []model.Rejection)
}

// importMode specifies how the old series of a write are limited.
type importMode int

const (
	notImported     importMode = iota
	limitedImport              // see model.WithLimitedHistory
	unlimitedImport            // see model.WithHistory
)

// clientOfRequest returns the sender of an HTTP request.
func clientOfRequest(rc *fasthttp.RequestCtx) client {
	id := auth.Of(rc)
	address := addressOf(rc)
	return client{
		scope:      scope.Of(rc),
		owner:      metaowner.Of(rc).Owner(),
		quota:      quota.SeriesQuotaOf(rc),
		importMode: importModeOf(rc),
		isOperator: id.Role == auth.Admin && id.Scope == nil,
		address:    address,
		connection: address + rc.ConnID(),

		team:         id.Team,
		credential:   id.Name,
		isContinuous: importModeOf(rc) == notImported,
	}
}

// localAddress is the address of all senders on the server's host.
const localAddress = 0

// addressOf returns a hash of the IP address of a sender, also if it is behind a proxy.
func addressOf(rc *fasthttp.RequestCtx) uint64 {
	forwardedFor := rc.Request.Header.Peek("X-Forwarded-For")
	if len(forwardedFor) == 0 && rc.RemoteIP().IsLoopback() {
		return localAddress
	}
	return xxhash.Sum64(rc.RemoteIP()) ^ xxhash.Sum64(forwardedFor)
}

// importModeOf returns the mode that model.HeaderHistory selects. Any client can set that header, so it exempts only the
// operator from the limits of metrics, selectors and tenants. On a server without authentication, every client is an
// admin, and a proxy identifies a tenant with a scope or with extra_label.
func importModeOf(rc *fasthttp.RequestCtx) importMode {
	switch {
	case len(rc.Request.Header.Peek(model.HeaderHistory)) == 0:
		return notImported
	case auth.Of(rc).Role == auth.Admin && auth.ScopeOf(rc) == nil && !rc.QueryArgs().Has("extra_label"):
		return unlimitedImport
	}
	return limitedImport
}

// source specifies whether the samples of a request have just been measured by its sender.
type source int

const (
	notLive   source = iota // imports, scrapes, and samples that another server has already checked
	liveHTTP                // a sender that can retry a request
	liveQueue               // messages from a queue
)

func sourceOf(rc *fasthttp.RequestCtx) source {
	isForwarded := len(rc.Request.Header.Peek(HeaderForwardedBy)) > 0
	if isForwarded || importModeOf(rc) != notImported {
		return notLive
	}
	return liveHTTP
}

// clientOfContext returns the caller of an exported method, such as Handler.Append.
func clientOfContext(ctx context.Context) client {
	c := client{scope: scope.Of(ctx), owner: metaowner.Of(ctx).Owner(), quota: quota.SeriesQuotaOf(ctx)}
	switch {
	case model.IsLimitedHistory(ctx):
		c.importMode = limitedImport
	case model.IsHistory(ctx):
		c.importMode = unlimitedImport
	}
	return c
}

// append stores a batch within the client's quota. The Appender interface takes the import mode from the context.
func (c *client) append(ctx context.Context, to Appender, b *model.Batch) (model.AppendResult, error) {
	switch c.importMode {
	case limitedImport:
		ctx = model.WithLimitedHistory(ctx)
	case unlimitedImport:
		ctx = model.WithHistory(ctx)
	case notImported:
	}
	return c.quota.Append(ctx, to, b, c.importMode != notImported)
}
