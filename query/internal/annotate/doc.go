// Package annotate is the last stage of a query. It finds the warnings that no engine produces, because they are about data
// that is missing from the result: deltas in a subquery, and a period that retention has partly deleted.
// They depend on the current state of the server, so they are never cached.
//
// An [Annotator] is safe for concurrent use. It reads the storage only for a rate over a subquery.
package annotate
