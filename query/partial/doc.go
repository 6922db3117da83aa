// Package partial defines the requests and partial results of aggregations that are pushed down to
// the nodes of a cluster.
//
// Each node receives a [Request], adds the values of its series to a [Fold], and returns an [Answer].
// [Merge] combines the results. FORMAT.md describes the wire format. For topk and bottomk, the
// results are the candidates from which the caller makes the final choice.
//
// The arithmetic is that of Prometheus. A partial sum includes its Kahan compensation, so a merged
// sum is as accurate as a single sum over all series. The counts of native histograms are rounded
// once per node instead, which halves the response. If the result would depend on the order of the
// series, Answer.Unfit is set and the caller must read the raw samples instead.
//
// Decoded values own their memory. A Fold is not safe for concurrent use; all other types are plain
// data. The package does not read storage or evaluate expressions.
package partial
