// Package tracing exports request traces to an OpenTelemetry collector.
//
// Each request starts a span, which continues the caller's trace if there is a traceparent header.
// Handlers propagate the span in their contexts (Context), and lower packages add child spans with
// the OpenTelemetry API. Without a Tracer, nothing is recorded.
//
// This package is not meant for embedders.
package tracing

import (
	"cmp"
	"context"
	"fmt"
	"log/slog"
	"time"

	"go.opentelemetry.io/otel/attribute"
	"go.opentelemetry.io/otel/exporters/otlp/otlptrace/otlptracehttp"
	"go.opentelemetry.io/otel/sdk/resource"
	sdktrace "go.opentelemetry.io/otel/sdk/trace"
	"go.opentelemetry.io/otel/trace"
	"golang.org/x/time/rate"

	"github.com/strandline-db/strandline/server/internal/reqtrace"
)

// Options say where spans go, and whose they are.
type Options struct {
	URL   string  // of the collector, such as http://127.0.0.1:4318/v1/traces
	Ratio float64 // of the requests that begin a trace of their own, from 0 to 1
	// Version, Instance and Node tell this server from others.
	Version, Instance, Node string
	Logger                  *slog.Logger // told when the collector takes no spans; nil: discard
}

// New returns a Tracer that sends in the background, and drops what the collector doesn't take.
func New(ctx context.Context, o *Options) (*Tracer, error) {
	exporter, err := otlptracehttp.New(ctx, otlptracehttp.WithEndpointURL(o.URL))
	if err != nil {
		return nil, fmt.Errorf("traces: %w", err)
	}
	attributes := []attribute.KeyValue{attribute.String("service.name", "strandline"), attribute.String("service.version", o.Version),
		attribute.String("service.instance.id", o.Instance)}
	if o.Node != "" {
		attributes = append(attributes, attribute.String("strandline.node", o.Node))
	}
	out := &sender{SpanExporter: exporter, log: cmp.Or(o.Logger, slog.New(slog.DiscardHandler)), told: rate.Sometimes{Interval: time.Minute}}
	p := sdktrace.NewTracerProvider(sdktrace.WithBatcher(out), sdktrace.WithResource(resource.NewSchemaless(attributes...)),
		sdktrace.WithSampler(sdktrace.ParentBased(someRequests{sdktrace.TraceIDRatioBased(o.Ratio)})))
	return reqtrace.NewTracer(p), nil
}

// sender tells the server's log of spans that are lost. OpenTelemetry would print that beside it.
type sender struct {
	sdktrace.SpanExporter
	log  *slog.Logger
	told rate.Sometimes
}

// ExportSpans implements sdktrace.SpanExporter.
func (s *sender) ExportSpans(ctx context.Context, spans []sdktrace.ReadOnlySpan) error {
	if err := s.SpanExporter.ExportSpans(ctx, spans); err != nil {
		s.told.Do(func() {
			s.log.Warn("failed to export traces; check that a collector accepts OTLP over HTTP at traces-url", "err", err)
		})
	}
	return nil
}

// someRequests samples requests. What the server begins by itself, such as a move, is rare and always
// traced.
type someRequests struct{ sdktrace.Sampler }

// ShouldSample implements sdktrace.Sampler.
func (s someRequests) ShouldSample(p sdktrace.SamplingParameters) sdktrace.SamplingResult {
	if p.Kind != trace.SpanKindServer {
		return sdktrace.AlwaysSample().ShouldSample(p)
	}
	return s.Sampler.ShouldSample(p)
}
