// Package dash serves /api/v1/metrics/realtime and /api/v1/metrics/historical, which return the latest
// values of metrics and the values of one metric over a time range. Responses are plain JSON for
// clients that do not use PromQL, and errors use the Prometheus envelope.
// server/api/DESIGN.md describes the requests and responses.
//
// The name of the package and its dashboard-* settings are historical. The dashboards of the web UI do not
// use it; see package dashboards.
//
// The query engine computes all totals, and the values of each series over time (evaluation.go). The latest values and the
// combination of gauges at each instant (gauges.go) come from a model.Reader, because they must stop counting a series
// when it ends (runs.go). Responses are cached briefly by package cache. Computations receive only
// parsed values, so no request data is retained after its handler returns.
//
// A Dash is safe for concurrent use. Its only goroutines are those of the cache, and Close waits for
// them to exit.
//
// This package is not meant for embedders.
package dash
