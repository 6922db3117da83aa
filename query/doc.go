// Package query evaluates PromQL over a [model.Reader], such as a database of package engine. Its results are those of
// Prometheus 3.
//
//	q, err := query.New(db.Reader(), nil)
//	if err != nil {
//		return err
//	}
//
//	res, err := q.Instant(ctx, `max by (room) (temperature)`, time.Now(), query.QueryOptions{})
//	if err != nil {
//		return err
//	}
//	defer res.Close()
//	fmt.Println(res.Value)
//
// Create one [Engine] per database. [Engine.Instant] evaluates an expression at one time, and [Engine.Range] at each step of
// a time range. The value of a [Result] has one of Prometheus' types, such as promql.Vector or promql.Matrix, and is valid until
// the result is closed. A failure is an [*Error], and [KindOf] classifies it. Package live keeps the result of a query up to date.
//
// The remaining sections are for programs that need more control.
//
// # Wrapping a reader
//
// Use [model.Wrap] to add logging, accounting or filtering to a reader. The cache and push-down keep
// working if the wrapper declares that it preserves data. [NewPairReader] adds HA deduplication, and
// also keeps both.
//
// # Scopes
//
// A query reads only the series in the scope of its context (package scope). [Scoped] adds the scope to each
// storage request, and the expression is not rewritten, so absent() and error messages do not change. The
// scope is also part of each cache key and each fragment. A query whose scope has a filter is not pushed down.
//
// # Limits and statistics
//
// Each query is a read of Options.Budget, or part of the read in its context. It is charged for its
// evaluation, and then for its result until that is closed. The memory of the Prometheus engine is
// estimated (internal/footprint). A lack of memory fails the query, and never causes a fallback.
//
// [Options] also limits series and samples, and an [Allowance] limits the samples that a
// client reads per query. The engine lists and kills active queries and logs slow ones.
// In bounded memory, it tracks the most expensive queries and when each metric was last
// read.
//
// # Concurrency
//
// An Engine is safe for concurrent use. A Querier serves one query: its methods may be called
// concurrently, but each iterator must be used by one goroutine at a time. No goroutine outlives the
// call that started it. The package accesses storage only through package model.
//
// # How sum(rate(x[5m])) is executed
//
// Engine.run in pipeline.go calls one package under internal for each stage:
//
//  1. syntax parses the text, and checks its size and complexity.
//  2. admit waits for a slot of Options.Budget.
//  3. plan decides what is cached, what is pushed down to other nodes, and what is left to the Prometheus engine.
//  4. cache supplies the steps of a range query that are still valid. Only the others are executed.
//  5. pushdown lets the nodes that store x aggregate it, if there are others. execute then runs the columnar engine
//     (package exec) for the rest. That decodes a batch of series at a time, computes the rate for all steps of each, and adds
//     it to one running sum per step, in the same order and with the same rounding as Prometheus.
//  6. annotate adds warnings about data that the result lacks.
//
// To see the stages of any query, set QueryOptions.Trace or run "strandline query --trace". DESIGN.md has the invariants.
//
// The cache requires Options.CacheBytes and a reader that reports its changes. Push-down requires a [model.Scatterer] in the
// reader's [model.Placement], whose nodes call [Engine.Fragment].
package query
