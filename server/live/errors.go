package live

import (
	"errors"
	"fmt"

	"github.com/strandline-db/strandline/query"
	"github.com/strandline-db/strandline/server/internal/selector"
	"github.com/strandline-db/strandline/server/live/frame"
	"github.com/strandline-db/strandline/shard/model"
)

// Errors of this package.
var (
	// ErrBadOptions: an option is out of range.
	ErrBadOptions = errors.New("live: invalid options")
	// errFull: there are as many connections as allowed. 503.
	errFull = errors.New("limit of live connections reached: retry later, connect to another node, or raise live-max-connections")
	// errOrigin: a page from elsewhere. 403.
	errOrigin = errors.New("this origin is not allowed to connect; add it to live-origins to allow it")
	// errRevoked: the access rules no longer let this client in. 401, or close code 1008.
	errRevoked = errors.New("access was revoked: the token or user was removed or changed; connect with valid credentials")
	// errProtocol: a token as a subprotocol, and not the protocol itself. 400.
	errProtocol = errors.New(`offer the subprotocol "` + protocol + `" in addition to the one that carries the token`)
	// errUpgrade: a plain request to a WebSocket's path. 426.
	errUpgrade = errors.New("this endpoint requires a WebSocket connection; for plain HTTP use /api/v1/live/sse")
	// errDuplicate: the id belongs to another subscription of the connection.
	errDuplicate = errors.New("subscription id is already in use: unsubscribe it first")
	// errUnknownID: there is no such subscription.
	errUnknownID = errors.New("no subscription has this id: it was never started or has already ended")
	// errWithdrawn: a subscription was given up before it began.
	errWithdrawn = errors.New("unsubscribed before the subscription started: the write had not been applied on this node yet")
	// errWaits: too many subscriptions wait for a write. It may be tried again.
	errWaits = fmt.Errorf("%w: too many subscriptions are waiting for a write to be applied on this node", model.ErrOverloaded)
	// errCursor: a Last-Event-ID that is not of this stream.
	errCursor = errors.New("Last-Event-ID does not belong to this stream: send the id of a received event unchanged (one base-36" +
		" time within the last ten years per query, such as mwv73z14 or mwv73z14.mwv7401s, separated by " +
		"hyphens) with the same queries in the same order, or omit it to start a new stream")
	// errParam: a parameter of the URL is unknown or can't be used. 400.
	errParam = errors.New("invalid parameter")
	// errApplied: the token of a write can't be read.
	errApplied = errors.New("invalid applied")
)

func tooManySubs(limit int) error {
	return &model.LimitError{What: "subscriptions", Limit: int64(limit), Flag: "live-max-subscriptions", Whose: "connection",
		Remedy: "unsubscribe from some queries, use another connection"}
}

// typeOf returns the errorType of a frame: that of the HTTP API, or "limit".
func typeOf(err error) string {
	switch {
	case errors.Is(err, frame.ErrBad), errors.Is(err, frame.ErrUnknownOp), errors.Is(err, errDuplicate),
		errors.Is(err, errUnknownID), errors.Is(err, errCursor), errors.Is(err, errParam), errors.Is(err, errApplied),
		errors.Is(err, selector.ErrNeither):
		return query.BadData.String()
	}
	switch {
	case errors.Is(err, errRevoked):
		return "unauthorized"
	case errors.Is(err, errWithdrawn):
		return query.Canceled.String()
	}
	kind := query.KindOf(err)
	if kind == query.Execution && errors.Is(err, model.ErrLimit) {
		return "limit"
	}
	return kind.String()
}
