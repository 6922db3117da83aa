package ingest

import (
	"context"

	"github.com/valyala/fasthttp"
)

// The headers with which Strandline servers detect forwarding loops.
const (
	// HeaderForwardedBy has the ID of the server that sends a remote write request, a comma, and the receiver's ID if it is known.
	HeaderForwardedBy = "X-Strandline-Forwarded-By"
	// HeaderForwardsTo, in the response, lists the IDs of the receiver and of the servers that it forwards samples to.
	HeaderForwardsTo = "X-Strandline-Forwards-To"
)

// ForwardChecker examines the remote write requests of other Strandline servers.
type ForwardChecker interface {
	// CheckForwarded returns the value of HeaderForwardsTo. It also returns ErrForwardingLoop if the samples would return to
	// the sender. Any error fails the request. It is called concurrently.
	CheckForwarded(ctx context.Context, forwardedBy string) (chain string, err error)
}

func (h *Handler) checkForwarded(rc *fasthttp.RequestCtx) error {
	ids := rc.Request.Header.Peek(HeaderForwardedBy)
	if len(ids) == 0 || h.o.ForwardChecker == nil {
		return nil
	}
	chain, err := h.o.ForwardChecker.CheckForwarded(context.Background(), string(ids))
	if chain != "" {
		rc.Response.Header.Set(HeaderForwardsTo, chain)
	}
	return err
}
