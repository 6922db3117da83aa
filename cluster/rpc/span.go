package rpc

import (
	"context"
	"slices"
	"strings"

	"go.opentelemetry.io/otel/attribute"
	"go.opentelemetry.io/otel/codes"
	"go.opentelemetry.io/otel/trace"
)

// A request that is traced has a message of KindTrace before it in its frame, with the request number
// 0. It holds the trace's id (16 bytes) and that of the span that asks (8 bytes). A node of an earlier
// version answers it with an error, for which nobody waits, and serves the request as ever.
const traceBytes, spanBytes = 16, 8

// tasks names what is asked of other nodes for a user's request, or for a move.
var tasks = map[Kind]string{
	KindSync: "wait for consistency", KindNames: "list labels",
	KindWrites: "write", KindRelayed: "relay write", KindWorkPoll: "wait for flush", KindAsk: "forward API request",
	KindChange: "change membership", KindVerify: "mark Raft log", KindChanges: "check for changes",
	KindOpenSelect: "select series", KindOpenFragment: "aggregate", KindNext: "read page",
}

// Trace has a request that is about to be sent tell the peer of its origin, and begins its span if
// that of the origin is recorded. end is called with what came of the request.
func (l *Link) Trace(o Origin, m *Message) (end func(error)) {
	if tasks[m.Kind] == "" {
		return func(error) {}
	}
	m.request, m.rule = o.request, o.rule
	parent := o.span
	if parent == nil || !parent.IsRecording() {
		return func(error) {}
	}
	_, s := parent.TracerProvider().Tracer("strandline/cluster").Start(trace.ContextWithSpan(context.Background(), parent),
		"node "+l.to+": "+tasks[m.Kind], trace.WithSpanKind(trace.SpanKindClient), trace.WithAttributes(attribute.String("server.address", l.to)))
	if m.Kind == KindRelayed {
		s.SetAttributes(attribute.Int64("strandline.group", int64(m.Group)))
	}
	traceID, spanID := s.SpanContext().TraceID(), s.SpanContext().SpanID()
	m.trace = slices.Concat(traceID[:], spanID[:])
	return func(err error) { finish(s, err) }
}

// Traced begins this node's span of a request that its sender traces. It returns the context in which
// to serve the request, and a respond that ends the span.
func (m *Message) Traced(ctx context.Context, t trace.Tracer, respond func([]byte, error)) (context.Context, func([]byte, error)) {
	if len(m.trace) < traceBytes+spanBytes || tasks[m.Kind] == "" {
		return ctx, respond
	}
	sender := trace.NewSpanContext(trace.SpanContextConfig{TraceID: trace.TraceID(m.trace), SpanID: trace.SpanID(m.trace[traceBytes:]),
		TraceFlags: trace.FlagsSampled})
	ctx, s := t.Start(trace.ContextWithRemoteSpanContext(ctx, sender), tasks[m.Kind], trace.WithSpanKind(trace.SpanKindServer))
	return ctx, func(b []byte, err error) {
		finish(s, err)
		respond(b, err)
	}
}

func finish(s trace.Span, err error) {
	if err != nil {
		s.SetStatus(codes.Error, strings.ToValidUTF8(err.Error(), "?"))
	}
	s.End()
}
