package server

import (
	"encoding/json"
	"errors"
	"fmt"
	"net"

	"github.com/valyala/fasthttp"

	"github.com/strandline-db/strandline/server/auth"
	"github.com/strandline-db/strandline/server/httpjson"
	"github.com/strandline-db/strandline/server/internal/routing"
	"github.com/strandline-db/strandline/server/internal/writeoutcome"
)

// rejection is the reason why a request is not served, and the response to it.
type rejection struct {
	code       int
	kind, text string
	name       string // of the caller, if it is known
	// outcome is set if the status is 503 although the server has not failed, so that the sender alerts name the client.
	outcome writeoutcome.Outcome
}

// makeRetryable changes the status to 503, because senders drop their data on 4xx.
func (r *rejection) makeRetryable(outcome writeoutcome.Outcome) {
	r.code = fasthttp.StatusServiceUnavailable
	r.kind = "unavailable"
	r.outcome = outcome
}

// reject responds to a request that is not allowed, and records it in the audit log.
func (s *Server) reject(rc *fasthttp.RequestCtx, path string, why *rejection) {
	s.auditDenial(rc, path, why)
	if why.outcome != "" {
		writeoutcome.Set(rc, why.outcome)
	}

	httpjson.Error(rc, why.code, why.kind, why.text)
	switch {
	case why.code == fasthttp.StatusUnauthorized && !fromScript(&rc.Request.Header):
		rc.Response.Header.Set("WWW-Authenticate", `Basic realm="strandline"`)
	case why.code == fasthttp.StatusServiceUnavailable:
		rc.Response.Header.Set("Retry-After", "5")
	}
	lingerIfBody(rc)
}

// fromScript reports whether a script in a browser has sent the request. WWW-Authenticate would make the browser
// cover the sign-in form of the web UI with its own dialog.
func fromScript(h *fasthttp.RequestHeader) bool {
	mode := string(h.Peek("Sec-Fetch-Mode"))
	return mode != "" && mode != "navigate" || len(h.Peek("Origin")) > 0 || len(h.Peek(headerPage)) > 0
}

// rejectOverQuota responds to a client that has exceeded one of its limits. Writes get 503, because remote write
// senders drop their data on 429 by default.
func rejectOverQuota(rc *fasthttp.RequestCtx, r *routing.Route, limit string) {
	code := fasthttp.StatusTooManyRequests
	if r.Role == auth.Write {
		code = fasthttp.StatusServiceUnavailable
		writeoutcome.Set(rc, writeoutcome.Quota)
	}
	httpjson.Error(rc, code, "unavailable", "this user or token has exceeded its "+limit+" quota; retry later")
	rc.Response.Header.Set("Retry-After", "1")
	lingerIfBody(rc)
}

// rejectUnreadable responds to a request that could not be read. A timeout is 503 instead of 408, because remote
// write senders drop their data on 4xx.
func (s *Server) rejectUnreadable(rc *fasthttp.RequestCtx, err error) {
	var headers *fasthttp.ErrSmallBuffer
	var netErr net.Error
	switch {
	case errors.Is(err, fasthttp.ErrBodyTooLarge):
		httpjson.Error(rc, fasthttp.StatusRequestEntityTooLarge, "bad_data", fmt.Sprintf("request body is larger than %d bytes: send less data or raise max-body-bytes", s.o.MaxBody))
	case errors.Is(err, errNoLength):
		httpjson.Error(rc, fasthttp.StatusLengthRequired, "bad_data", errNoLength.Error())
	case errors.As(err, &headers):
		httpjson.Error(rc, fasthttp.StatusRequestHeaderFieldsTooLarge, "bad_data", fmt.Sprintf("the URL and headers of a pipelined request are larger than %d bytes", headBuffer))
	case errors.Is(err, errLargeHeaders):
		httpjson.Error(rc, fasthttp.StatusRequestHeaderFieldsTooLarge, "bad_data", errLargeHeaders.Error())
	case errors.Is(err, errManyHeaders):
		httpjson.Error(rc, fasthttp.StatusRequestHeaderFieldsTooLarge, "bad_data", errManyHeaders.Error())
	case errors.Is(err, errLongPath):
		httpjson.Error(rc, fasthttp.StatusRequestURITooLong, "bad_data", errLongPath.Error())
	case errors.Is(err, errLongURL):
		httpjson.Error(rc, fasthttp.StatusRequestURITooLong, "bad_data", errLongURL.Error())
	case errors.Is(err, errBodyMemory): // For a long head, fasthttp adds text of its own.
		retryLater(rc, errBodyMemory.Error())
	case errors.Is(err, errReloaded):
		retryLater(rc, errReloaded.Error())
	case errors.As(err, &netErr) && netErr.Timeout():
		retryLater(rc, "timed out reading the request")
	case errors.Is(err, errParameters):
		httpjson.Error(rc, fasthttp.StatusBadRequest, "bad_data", errParameters.Error())
	case errors.Is(err, errForm), errors.Is(err, errTruncated):
		httpjson.Error(rc, fasthttp.StatusBadRequest, "bad_data", err.Error())
	default:
		httpjson.Error(rc, fasthttp.StatusBadRequest, "bad_data", errMalformedHead.Error())
	}
	linger(rc)
}

// respondStarting responds to a request that needs the storage while that is not open.
func (s *Server) respondStarting(rc *fasthttp.RequestCtx) {
	state := "starting or stopping"
	if s.o.Waits != nil {
		if reason := s.o.Waits(); reason != "" {
			state = "starting; " + reason
		}
	}
	retryLater(rc, "not ready: "+state)
	lingerIfBody(rc)
}

// retryLater responds with 503.
func retryLater(rc *fasthttp.RequestCtx, reason string) {
	httpjson.Error(rc, fasthttp.StatusServiceUnavailable, "unavailable", reason)
	rc.Response.Header.Set("Retry-After", "1")
}

func notFound(rc *fasthttp.RequestCtx) {
	httpjson.Error(rc, fasthttp.StatusNotFound, "not_found", "no such path")
}

// logRejectedWrite logs a write that failed before it reached an ingestion handler, for example because
// of its size, a quota or a wrong path. Only those errors are in the Prometheus envelope. The handlers
// log their own.
func (s *Server) logRejectedWrite(ctx *fasthttp.RequestCtx, r *routing.Route) {
	isWrite := r.Role == auth.Write || r.Group == groupOther && (ctx.IsPost() || ctx.IsPut())
	if !isWrite || ctx.Response.StatusCode() < fasthttp.StatusBadRequest {
		return
	}
	var envelope struct{ ErrorType, Error string }
	if json.Unmarshal(ctx.Response.Body(), &envelope) == nil && envelope.ErrorType != "" {
		s.rejectedWrites.Log(ctx, ctx.Response.StatusCode(), envelope.Error)
	}
}
