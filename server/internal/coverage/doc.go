// Package coverage measures how much of a time window has data for the selectors of an expression.
//
// A preview of a rule or an SLO reports this with its result, because an empty result can also mean that a metric
// name is mistyped, or that the server has little history. The package only runs queries, with the scope and the
// limits of the caller's context. It keeps no state, and is safe for concurrent use.
package coverage
