package reqtrace

import (
	"context"
	"strings"

	"github.com/valyala/fasthttp"
	"go.opentelemetry.io/otel/attribute"
	"go.opentelemetry.io/otel/codes"
	"go.opentelemetry.io/otel/propagation"
	"go.opentelemetry.io/otel/trace"
)

// Provider creates spans and exports them.
type Provider interface {
	trace.TracerProvider
	Shutdown(context.Context) error
}

// Tracer records the spans of requests. A nil Tracer records none. It is safe for concurrent use.
type Tracer struct {
	provider Provider
	tracer   trace.Tracer
}

// NewTracer returns a Tracer whose Close shuts p down.
func NewTracer(p Provider) *Tracer { return &Tracer{provider: p, tracer: p.Tracer("strandline")} }

// For returns what a part of the server begins spans with where there is no request; nil if t is.
func (t *Tracer) For(part string) trace.Tracer {
	if t == nil {
		return nil
	}
	return t.provider.Tracer("strandline/" + part)
}

// Close sends what is left, until ctx ends.
func (t *Tracer) Close(ctx context.Context) error {
	if t == nil {
		return nil
	}
	return t.provider.Shutdown(ctx)
}

// headers are those of a request, for the propagator.
type headers struct{ *fasthttp.RequestHeader }

func (h headers) Get(key string) string { return string(h.Peek(key)) }
func (h headers) Set(key, value string) { h.RequestHeader.Set(key, value) }
func (h headers) Keys() []string        { return nil } // TraceContext asks for none

// text makes UTF-8 of what a client has sent: with anything else a whole batch of spans can't be encoded.
func text(b []byte) string { return strings.ToValidUTF8(string(b), "?") }

// spanKey is the user value of a request that holds its span.
type spanKey struct{}

// Start begins the span of a request; end is called when it has been answered.
func (t *Tracer) Start(rc *fasthttp.RequestCtx, route string) (end func()) {
	if t == nil {
		return func() {}
	}
	method := text(rc.Method())
	ctx := propagation.TraceContext{}.Extract(context.Background(), headers{&rc.Request.Header})
	_, span := t.tracer.Start(ctx, method+" "+route, trace.WithSpanKind(trace.SpanKindServer), trace.WithTimestamp(rc.Time()),
		trace.WithAttributes(attribute.String("http.request.method", method), attribute.String("url.path", text(rc.Path())),
			attribute.Int("http.request.body.size", rc.Request.Header.ContentLength()), attribute.String("strandline.request", RequestOf(rc))))
	rc.SetUserValue(spanKey{}, span)
	return func() {
		code := rc.Response.StatusCode()
		span.SetAttributes(attribute.Int("http.response.status_code", code))
		if code >= 500 {
			span.SetStatus(codes.Error, "")
		}
		span.End()
	}
}
