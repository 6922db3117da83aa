// Package reqtrace gives each request an ID and a span, and passes them to the handlers in contexts.
//
// It uses only the OpenTelemetry API. The SDK and its exporter, which depends on gRPC, are in package server/tracing, so
// that a program without tracing does not link them.
package reqtrace
