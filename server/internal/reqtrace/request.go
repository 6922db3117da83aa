package reqtrace

import (
	"context"
	"log/slog"
	"math/rand/v2"
	"strconv"

	"github.com/valyala/fasthttp"
	"go.opentelemetry.io/otel/trace"

	"github.com/strandline-db/strandline/shard/model"
)

// HeaderRequest names the header with a request's id, in requests and in answers.
const HeaderRequest = "X-Request-Id"

// Identify gives a request an id, by which its answer and what the log says of it are found: the one
// that the caller gave it, or a new one.
func Identify(rc *fasthttp.RequestCtx) string {
	id := string(rc.Request.Header.Peek(HeaderRequest))
	if !visible(id) {
		id = strconv.FormatUint(rand.Uint64(), 16)
	}
	rc.SetUserValue(model.RequestKey{}, id)
	return id
}

// RequestOf returns the id that Identify gave a request.
func RequestOf(rc *fasthttp.RequestCtx) string { return model.RequestOf(rc) }

// ErrorText is the line that tells of an error where answers are plain text. The request's id comes
// first, since senders log only the beginning of an answer, and none of its headers.
func ErrorText(rc *fasthttp.RequestCtx, msg string) string {
	if id := RequestOf(rc); id != "" {
		msg = "request " + id + ": " + msg
	}
	return msg + "\n"
}

func visible(id string) bool {
	for i := range len(id) {
		if id[i] <= ' ' || id[i] > '~' {
			return false
		}
	}
	return id != "" && len(id) <= model.MaxRequestID
}

// Context returns a context with the id of a request, and with its span if it has one.
func Context(ctx context.Context, rc *fasthttp.RequestCtx) context.Context {
	ctx = context.WithValue(ctx, model.RequestKey{}, rc.UserValue(model.RequestKey{}))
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
	if id := model.RequestOf(ctx); id != "" {
		r = r.Clone()
		r.AddAttrs(slog.String("request", id))
	}
	return l.Handler.Handle(ctx, r)
}

// WithAttrs implements slog.Handler.
func (l logs) WithAttrs(attrs []slog.Attr) slog.Handler { return logs{l.Handler.WithAttrs(attrs)} }

// WithGroup implements slog.Handler.
func (l logs) WithGroup(name string) slog.Handler { return logs{l.Handler.WithGroup(name)} }
