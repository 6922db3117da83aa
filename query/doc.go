// Package query answers PromQL over the read contract of shard/model.
//
// Expressions and times come in. Prometheus' own result types and typed errors go out.
//
// # Evaluation
//
//  1. Prometheus' engine (promql.Engine) parses and prepares an expression.
//  2. own.go chooses what evaluates it: the cache if there is one, or else package exec.
//  3. Package exec evaluates on columns, with the results that Prometheus' engine gives. What it
//     has no code for is left to that engine: a part of the expression (left.go), or all of it.
//
// This package adapts the storage to both. It bounds how many queries run at once, and how many
// series and samples each may hold. It lists running queries, kills them, and logs slow ones. It
// adds up what expressions cost (top.go) and when metrics were read last (usage.go), both in
// bounded memory. It traces a query if that is asked for (trace.go, and that of package exec).
//
// # Reading
//
// A Querier runs all selections of a query together, when the first is needed. So a selector that
// appears twice gives the same samples: those of one instant of each shard.
//
// A Querier decodes a series only when its iterator is first advanced, into columns that belong to
// the iterator. They go back to a pool when the Querier is closed, so neither iterators nor series
// may be used after that. Histograms handed to the engine are copies, since the engine keeps and
// changes them.
//
// A context may bound how many samples each of its queries reads (allowance.go).
//
// Which node a shard is read at, and what happens if that is slow or lost, is not known here. The
// reader sees to it: see "A read" in the comment of package cluster.
//
// # The cache
//
// With Options.CacheBytes an Engine keeps what range queries gave at their steps. It computes those
// alone that are missing or whose samples have changed:
//
//	Engine.Range -> window.go (which samples a step depends on; or why an answer can't be made of parts)
//	             -> model.ChangesReader (what has changed of these since the revision of the answer)
//	             -> steps.go (which steps to compute) -> cached.go (evaluates and joins them) -> cache.go
//
// A revision is read before samples are, so that what comes meanwhile counts as changed. An answer
// shows one instant: if samples came meanwhile that change steps which were known, it is made anew.
//
// # Aggregations in a cluster
//
// If the reader is a model.Scatterer and some data lies at other nodes, aggregations are done in
// parts where the data is, and samples stay where they are:
//
//	Engine.Range -> plan (which can be) -> Scatterer -> Engine.Fragment at each node
//	                                                    (series -> partial.Fold)
//	evaluation <- selectors of the results <- partial.Merge <- answers
//
// The result is that of one evaluation over all series, up to the last bits of sums:
//
//  1. This is done for sum, avg, min, max, count and group over an expression that can be computed
//     for each series by itself (plan.go).
//  2. It is not done where the result could differ: for native histograms, for sums that overflow,
//     and for a pair's series that placement may have put at two nodes.
//  3. Whatever fails is read as samples, which gives the result or the error.
//
// A fragment holds its groups and a batch of series, and MaxSamples bounds these. Each fragment is
// of an instant of its own. Equal ones are computed once.
//
// # Concurrency
//
// An Engine is safe for concurrent use. A Querier serves one query: its methods may be called from
// several goroutines, each iterator from one at a time. The package starts no goroutine that
// outlives a call. It imports no storage, only its contract.
package query
