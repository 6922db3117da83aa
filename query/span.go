package query

import (
	"context"
	"strings"

	"go.opentelemetry.io/otel/attribute"
	"go.opentelemetry.io/otel/codes"
	"go.opentelemetry.io/otel/trace"
)

// span begins the query's part of what ctx traces, if it does; end is called with what came of it.
func span(ctx context.Context, expr string, source Source) (_ context.Context, end func(error)) {
	parent := trace.SpanFromContext(ctx)
	if !parent.IsRecording() {
		return ctx, func(error) {}
	}
	ctx, s := parent.TracerProvider().Tracer("strandline/query").Start(ctx, "query",
		trace.WithAttributes(attribute.String("db.query.text", strings.ToValidUTF8(expr, "?")), attribute.String("strandline.source", string(source))))
	return ctx, func(err error) {
		if err != nil {
			s.SetStatus(codes.Error, strings.ToValidUTF8(err.Error(), "?"))
		}
		s.End()
	}
}
