// Package exec evaluates PromQL on columns: a series is decoded once, into slices of times
// and values, and all steps of a query are computed from them.
//
// In comes a statement that Prometheus' engine has parsed and prepared, and a reader of the
// storage. Out comes the value that Prometheus' engine would give, bit for bit, or
// ErrUnsupported: then the caller has Prometheus' engine evaluate the statement. That is the
// way of everything that is rare, so that its exact meaning, errors and warnings stand in one
// place only: native histograms, experimental functions, every query that ends in an error.
// If it is a part of the expression that is rare, and its result is floats, that part alone is left
// to Prometheus' engine, over the series that were found for all of the query.
//
//	Run -> build (a node for each part of the expression, and the list of its selectors)
//	    -> model.SelectStreams, once; very many series come piece by piece
//	    -> nodes, which pull series in batches from the nodes below them -> value
//
// What is to be left is found out by building and evaluating: each time that something turns up,
// the evaluation begins anew (left.go).
//
// A series on its way through the nodes has a value for each step; where it has none stands
// the stale marker, which no computation gives. The order of series is that of the selection,
// since compensated sums depend on it.
//
//   - selector.go reads series and gives their values at the steps. kernel.go finds the window of
//     each step and has all cores compute; range.go and the files range_*.go compute range functions.
//   - aggregate.go folds series into groups as they come. topk and quantile, which need all
//     of a group at once, hold them (held.go, quantile.go).
//   - binary.go matches the series of two sides.
//   - left.go finds the smallest part to leave to Prometheus' engine; part.go has it evaluated.
//   - trace.go measures nodes, where their series are pulled, if somebody wants to know.
//   - call.go has the functions of instant vectors. A function without code of its own here
//     is called as Prometheus has it, step by step.
//
// Run is safe for concurrent use. Nothing outlives a call.
package exec
