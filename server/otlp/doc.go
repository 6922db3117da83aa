// Package otlp receives OpenTelemetry metrics over OTLP/HTTP. It uses the translator of Prometheus, so
// metric names and labels are the same as there. It is a separate package because the translator has
// many dependencies.
//
// Neither the OTLP decoder nor the translator limits its memory or time, so a request passes through
// three steps:
//
//  1. decode scans the body for its nesting depth and the memory it needs, and reserves that memory.
//  2. prepare removes invalid data points, and checks the size of the translated series.
//  3. The translator passes the series to an appender, which adds up deltas with the same series
//     and timestamp (merge.go) and stores the samples in batches.
//
// A Handler is safe for concurrent use.
package otlp
