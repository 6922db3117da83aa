// Package partial defines the requests and partial results of aggregations that are pushed down to
// the nodes of a cluster.
//
// Each node receives a [Request], adds the values of its series to a [Fold], and returns an [Answer].
// [Merge] combines the results. FORMAT.md describes the wire format. For topk and bottomk, the
// results are the candidates from which the caller makes the final choice. [Collect] returns the series of a
// filter or another per-series expression. For a repeated request, [SentLabels] and [ReceivedLabels] keep the labels
// of the earlier responses, which are then neither decoded nor sent again.
//
// The arithmetic is that of Prometheus. A partial sum includes its Kahan compensation, so a merged
// sum is as accurate as a single sum over all series. The counts of native histograms are rounded
// once per node instead, which halves the response. If the result would depend on the order of the
// series, Answer.Unfit is set and the caller must read the raw samples instead.
//
// # When a query is pushed down
//
// Package query/internal/plan decides this, and its testdata has examples. The small
// side of a join is the right one, or the left one with group_right. It can be any expression that
// returns floats, and is sent to every node. A join is pushed down if all of these conditions hold:
//
//   - The other side selects at least 1.5 times as many series.
//   - The small side is smaller than about 4 MiB, and sending it to each node costs less than fetching
//     the other side. With "on", only the labels that the join uses count. A constant value counts once.
//   - No two series of the other side differ only in labels that the join replaces.
//
// Joins, topk and bottomk are not pushed down with start timestamps or delayed name removal. The topk and
// bottomk of native histograms never are. Their sum or avg is pushed down if the series of each group
// have the same zero threshold and custom bounds.
//
// Whether it evaluates a fragment or returns samples, a remote node uses its rollups and sends only the
// samples that the query needs. The exceptions are native histograms and HA pairs that the querying node
// merges, for which it sends all samples.
//
// # Memory and concurrency
//
// Decoded values own their memory. Fold, SentLabels and ReceivedLabels are not safe for concurrent use; all
// other types are plain data. The package does not read storage or evaluate expressions.
//
// This package is not meant for embedders.
package partial
