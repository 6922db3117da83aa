package tracing

import (
	"context"
	"log/slog"

	"github.com/valyala/fasthttp"

	"github.com/strandline-db/strandline/server/internal/reqtrace"
)

// Tracer records the spans of requests. A nil Tracer records none. It is safe for concurrent use.
type Tracer = reqtrace.Tracer

// HeaderRequest is the header that has the ID of a request, in requests and responses.
const HeaderRequest = reqtrace.HeaderRequest

// Identify assigns an ID to a request and returns it. It uses the client's ID if that is valid.
func Identify(rc *fasthttp.RequestCtx) string { return reqtrace.Identify(rc) }

// RequestOf returns the ID that Identify has assigned to a request.
func RequestOf(rc *fasthttp.RequestCtx) string { return reqtrace.RequestOf(rc) }

// ErrorText returns the body of a plain text error response, which starts with the ID of the request.
func ErrorText(rc *fasthttp.RequestCtx, msg string) string { return reqtrace.ErrorText(rc, msg) }

// Context returns a context with the ID of a request, and with its span if it has one.
func Context(ctx context.Context, rc *fasthttp.RequestCtx) context.Context {
	return reqtrace.Context(ctx, rc)
}

// Logs adds the ID of a request to the records that are logged with its context.
func Logs(h slog.Handler) slog.Handler { return reqtrace.Logs(h) }

// Span starts a child of the span in ctx, if there is one. The caller must call end with the result.
func Span(ctx context.Context, name string) (_ context.Context, end func(error)) {
	return reqtrace.Span(ctx, name)
}
