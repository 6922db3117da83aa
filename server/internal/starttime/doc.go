// Package starttime converts the start timestamps that the exposition formats declare, for both ingestion and scraping.
//
// In protobuf, a counter, histogram or summary has its start in a field. In OpenMetrics, the start is the value of a separate
// line, which [Family] recognizes and [Point] assigns to the samples of its metric. A start is never inferred.
//
// The package performs no I/O and has no shared state. A Point belongs to one goroutine.
package starttime
