// Package exec is the columnar PromQL engine. It decodes each series once, into slices of timestamps
// and values, and computes all steps of a query from them. Package query walks through an example.
//
// [Run] takes a statement that the Prometheus engine has parsed and prepared, and a model.Reader. It
// returns the same value as the Prometheus engine, bit for bit, except for deltas (internal/deltas), or
// [ErrUnsupported]:
//
//  1. It builds a node for each subexpression and collects the selectors (build.go).
//  2. It calls Reader.SelectStreams once for all selectors. Large selections arrive in pieces.
//  3. It pulls batches of series from the root node, which pulls from its children.
//
// Between nodes, a series has a value for each step of its span, which reaches from its first value to
// its last, and the stale marker represents a missing value. Time and memory therefore follow the number
// of samples, also if series are short-lived. Series keep the order of the selection, because
// compensated sums depend on it.
//
// # Joins
//
// A join holds its "one" side and streams the other side to its consumer. The set operators hold only a
// bit per signature and step. Series that cannot match are not read (narrow.go) unless their selector is nested
// very deeply, and repeated selectors and aggregations are evaluated once (share.go). Neither changes the result or an error. One kind of
// annotation can be lost: a warning about native histograms in series that cannot match, if their metric
// also has floats or is named like a counter.
//
// # Labels
//
// Nodes read the labels of a stored series with a model.KeyCursor, so only the series in a result get strings. They
// identify label sets by 64-bit fingerprints with a secret seed (projection.go). A [Prepared] maps the
// fingerprint of each series to that of its group or signature, so a repeated query decodes only the labels of new
// series. The labels of its intermediate results are derived only if something asks for them.
//
// # Native histograms
//
// A series has either floats or native histograms. A selector reads the latter as
// model.HistogramColumns, and computes a FloatHistogram per step in memory that it reuses for each
// batch. Each consumer passes down a usage, so that the selector skips the fields, the compaction and
// the counter reset hints that cannot affect the result. The arithmetic is in internal/nativehist.
//
// # Fallback
//
// Experimental functions and rare uses of native histograms (listed in histograms.go, and for
// Prometheus' tests in testdata) are handled by the Prometheus engine, on a copy of the syntax tree, so
// that their exact semantics, errors and warnings are implemented only once. If an
// unsupported subexpression returns floats, only that subexpression falls back, and it reads the
// series that were selected for the whole query. Otherwise Run returns ErrUnsupported, and the caller
// must evaluate the statement with the Prometheus engine. The evaluation restarts whenever it finds
// another unsupported subexpression. Exceeding Query.MaxSamples is an error, unless the cause is the
// gaps in sparse series, which use no memory in the Prometheus engine.
//
// # Errors
//
// A query that fails in the Prometheus engine fails here with the same text, and that engine does not evaluate
// it again (failure.go, match_errors.go).
//
// # Memory
//
// An evaluation charges the budget.Read of its context for the buffers of its workers, for the current
// batches, for its annotations and for everything that its nodes retain. A failed charge is an error,
// never a fallback. retained.go rejects a query early if the values that it must retain cannot fit.
// A node starts a further worker only if the budget has spare memory for it (team.go).
// Lists and tables with an entry per series are reused across queries (pool.go).
//
// # Files
//
//   - selector.go reads series, long ones in batches. It passes the windows to the storage, which
//     can then use rollups instead of samples (Series.ReadWindows). kernel.go finds the window of
//     each step, and batch.go distributes the work across CPU cores. range.go and range_*.go implement
//     the range functions. counter.go and histogram_counter.go extend those for counters to deltas and
//     to start timestamps. The loops of the range functions and the aggregations leave most of their
//     steps to internal/simd if the CPU has AVX2.
//   - increments.go makes a selector read the increments of counters, for exact_increase.
//   - aggregate.go and topk.go accumulate series into groups (grouping.go) as they arrive. quantile
//     needs all series of a group and buffers them (held.go, quantile.go).
//   - binary.go, match.go and setop.go implement binary operators and vector matching.
//   - call.go and values.go implement instant vector functions. Those without a columnar implementation,
//     such as histogram_quantiles, hold their input and call Prometheus' function once per step.
//   - sort.go and natural.go implement the sort functions.
//   - info.go implements info(). It selects the info series once it has read its input.
//   - typed.go handles series that differ only in __type__ or __unit__.
//   - histogram_select.go, histogram_range.go and histogram_ops.go extend selectors, range functions
//     and all other operations to native histograms. classic.go handles classic histograms.
//   - fallback.go finds the smallest subexpression that must fall back, and part.go evaluates it.
//     rangeselector.go evaluates a query such as x[1h] with the Prometheus engine, one piece at a time.
//   - trace.go measures each node if a trace is requested.
//
// Run is safe for concurrent use. No work continues after a call has returned.
//
// This package is not meant for embedders.
package exec
