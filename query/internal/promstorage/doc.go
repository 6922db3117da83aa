// Package promstorage presents a model.Reader to the Prometheus engine, through Prometheus' storage interfaces.
//
// A [Querier] runs all selections of a query together, when the first is needed, so a selector that appears twice returns the
// same samples. It decodes a series when its iterator is first advanced. The decoded columns return to a pool when the
// Querier is closed; series and iterators must not be used after that. Histograms are copied, because the Prometheus engine
// retains and modifies them. The package also computes their counter reset hints (hints.go), and makes that engine recognize
// deltas (deltas.go) and evaluate exact_increase (increments.go).
//
// A [Storage] is safe for concurrent use. A Querier serves one query: its methods may be called concurrently, but each
// iterator must be used by one goroutine at a time.
package promstorage
