// Package footprint estimates the memory of query evaluation, so that it can be charged to a
// budget.Read. All sizes are in bytes.
//
// The Prometheus engine does not report its allocations. An Evaluation derives them from the
// expression and from each series that the engine is about to read. If the expression creates labels
// or multiplies series, it also follows the labels and time ranges of the series through the operators.
package footprint
