// Package accum implements the arithmetic of the sum, avg, min and max aggregations.
//
// The columnar engine (package exec), pushed-down aggregations (package partial) and live queries
// (package live) all use it. Given the same values in the same order, they therefore compute the
// same result as the Prometheus engine, bit for bit. [AddColumn] uses package simd for most of its steps.
//
// The package has no state, does not allocate and does not retain its arguments.
package accum
