// Package dash serves /api/v1/metrics/realtime and /api/v1/metrics/historical, which return the latest
// values of metrics and the values of one metric over a time range. Responses are plain JSON for
// clients that do not use PromQL, and errors use the Prometheus envelope.
// server/api/DESIGN.md describes the requests and responses.
//
// The name of the package and its dashboard-* settings are historical. The dashboards of the web UI do not
// use it; see package dashboards.
//
// The latest values and increases come from a model.Reader. Other aggregations are evaluated by the query engine, so they
// have PromQL semantics. Responses are cached briefly by package cache. Computations receive only
// parsed values, so no request data is retained after its handler returns.
//
// A Dash is safe for concurrent use. Its only goroutines are those of the cache, and Close waits for
// them to exit.
//
// This package is not meant for embedders.
package dash
