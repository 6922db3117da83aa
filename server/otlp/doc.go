// Package otlp receives OpenTelemetry metrics over OTLP/HTTP. It stores the same series as Prometheus
// does with the same settings; the tests compare it with Prometheus' translator. Optionally, it also promotes the
// attributes that identify a resource (identity.go).
//
// A request passes through these steps:
//
//  1. A JSON body is transcoded to protobuf (json.go).
//  2. The decoder scans the protobuf in place, into flat slices that refer to the body. It skips invalid
//     data points and checks the size of the translated series, so that a malformed or oversized request
//     stores nothing (decode.go, points.go, attributes.go).
//  3. The translator writes the key of each series straight from those bytes (translate.go, labels.go).
//     As with remote write, the storage finds a known series by its key, so there is no cache to invalidate.
//  4. The appender adds up deltas with the same series and timestamp, detects series with several senders,
//     adds the zero of a counter that appears late, and stores the samples in batches (appender.go, merge.go,
//     senders.go, latecounters.go).
//
// The memory of all steps is reserved from the budget of the ingest.Request, and is reused by later requests.
// A Handler is safe for concurrent use.
//
// This package is not meant for embedders.
package otlp
