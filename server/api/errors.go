package api

import (
	"context"
	"errors"

	"github.com/valyala/fasthttp"

	"github.com/strandline-db/strandline/query"
	"github.com/strandline-db/strandline/server/httpjson"
	"github.com/strandline-db/strandline/server/internal/reqtrace"
	"github.com/strandline-db/strandline/server/internal/routing"
	"github.com/strandline-db/strandline/shard/model"
)

// statusClientClosed is what nginx made up for a client that has left.
const statusClientClosed = 499

// errTruncated is a warning, in Prometheus' words.
var errTruncated = errors.New(routing.TruncatedWarning)

func badData(err error) error { return routing.BadData(err) }

func badParam(err error, name string) error { return routing.BadParam(name, err) }

// fault gives err its kind; an end by Close is not the client's doing.
func (a *API) fault(ctx context.Context, err error) *query.Error {
	kind := query.KindOf(err)
	if kind == query.Canceled && errors.Is(context.Cause(ctx), model.ErrClosed) {
		return &query.Error{Kind: query.Unavailable, Err: model.ErrClosed}
	}
	out := &query.Error{Kind: kind, Err: err}
	if failed, is := errors.AsType[*query.Error](err); is {
		out.Trace = failed.Trace
	}
	return out
}

func statusOf(k query.Kind) int {
	switch k {
	case query.BadData:
		return fasthttp.StatusBadRequest
	case query.Canceled:
		return statusClientClosed
	case query.Timeout, query.Unavailable:
		return fasthttp.StatusServiceUnavailable
	case query.Internal:
		return fasthttp.StatusInternalServerError
	case query.Conflict:
		return fasthttp.StatusConflict
	case query.NotFound:
		return fasthttp.StatusNotFound
	default:
		return fasthttp.StatusUnprocessableEntity
	}
}

func (a *API) respondError(rc *fasthttp.RequestCtx, e *encoder, err *query.Error, text bool) {
	e.fail(rc, err)
	if text {
		e.buf = append(e.buf[:0], reqtrace.ErrorText(rc, err.Error())...)
		rc.SetContentType("text/plain; charset=utf-8")
		rc.Response.Header.Set("X-Content-Type-Options", "nosniff")
	}
	if err.Kind == query.Internal {
		a.opts.Logger.ErrorContext(rc, "request failed", "path", string(rc.Path()), "err", err.Err)
	}
	a.body(rc, e)
}

// fail writes the envelope of an error into the encoder, and the answer's head.
func (e *encoder) fail(rc *fasthttp.RequestCtx, err *query.Error) {
	e.buf = httpjson.AppendError(e.buf[:0], err.Kind.String(), err.Error())
	e.buf = httpjson.AppendRequest(e.buf, rc)
	if err.Trace != nil {
		e.buf = e.buf[:len(e.buf)-1] // the end of the envelope
		_ = e.trace(err.Trace)       // it has nothing that can't be encoded
		e.raw(`}`)
	}
	rc.SetContentType("application/json")
	rc.SetStatusCode(statusOf(err.Kind))
	if errors.Is(err, model.ErrOverloaded) || errors.Is(err, model.ErrUnavailable) || errors.Is(err, model.ErrReadOnly) {
		rc.Response.Header.Set("Retry-After", "1")
	}
}

// Fail answers with the error in Prometheus' envelope and its status code, for
// handlers beside the API.
func Fail(rc *fasthttp.RequestCtx, err error) {
	var e encoder
	e.fail(rc, &query.Error{Kind: query.KindOf(err), Err: err})
	rc.Response.SetBodyRaw(e.buf)
}

// BadParam returns the error for an invalid parameter, whose status is 400.
func BadParam(name string, err error) error { return routing.BadParam(name, err) }

// BadData returns the error for an invalid request, whose status is 400.
func BadData(err error) error { return routing.BadData(err) }
