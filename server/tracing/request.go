package tracing

import (
	"context"
	"log/slog"
	"math/rand/v2"
	"strconv"

	"github.com/valyala/fasthttp"
	"go.opentelemetry.io/otel/trace"
)

// HeaderRequest names the header with a request's id, in requests and in answers.
const HeaderRequest = "X-Request-Id"

// requestKey is the value of a request, and of contexts made for it, that holds its id.
type requestKey struct{}

// Identify gives a request an id, by which its answer and what the log says of it are found: the one
// that the caller gave it, or a new one.
func Identify(rc *fasthttp.RequestCtx) string {
	id := string(rc.Request.Header.Peek(HeaderRequest))
	if !visible(id) {
		id = strconv.FormatUint(rand.Uint64(), 16)
	}
	rc.SetUserValue(requestKey{}, id)
	return id
}

// RequestOf returns the id that Identify gave a request.
func RequestOf(rc *fasthttp.RequestCtx) string {
	id, _ := rc.UserValue(requestKey{}).(string)
	return id
}

func visible(id string) bool {
	for i := range len(id) {
		if id[i] <= ' ' || id[i] > '~' {
			return false
		}
	}
	return id != "" && len(id) <= 128
}

// Context returns a context with the id of a request, and with its span if it has one.
func Context(ctx context.Context, rc *fasthttp.RequestCtx) context.Context {
	ctx = context.WithValue(ctx, requestKey{}, rc.UserValue(requestKey{}))
	if span, ok := rc.UserValue(spanKey{}).(trace.Span); ok {
		ctx = trace.ContextWithSpan(ctx, span)
	}
	return ctx
}

// Logs adds the request's id to what is logged with its context.
func Logs(h slog.Handler) slog.Handler { return logs{h} }

type logs struct{ slog.Handler }

// Handle implements slog.Handler.
func (l logs) Handle(ctx context.Context, r slog.Record) error {
	if id, ok := ctx.Value(requestKey{}).(string); ok {
		r = r.Clone()
		r.AddAttrs(slog.String("request", id))
	}
	return l.Handler.Handle(ctx, r)
}

// WithAttrs implements slog.Handler.
func (l logs) WithAttrs(attrs []slog.Attr) slog.Handler { return logs{l.Handler.WithAttrs(attrs)} }

// WithGroup implements slog.Handler.
func (l logs) WithGroup(name string) slog.Handler { return logs{l.Handler.WithGroup(name)} }
