// Package degraded lets alerts read the available shards of a cluster while others have no quorum.
//
// Reader returns only the series that have all their samples in the selected range. It learns from an Unavailable
// function which series to omit, has no state, and is safe for concurrent use. ingest.PartialAppender is its
// counterpart for writes.
package degraded

// Unavailable returns a function that reports whether the series with a key belongs to a shard without a quorum,
// or nil if there is no such shard. It must not block. See cluster.Node.UnavailableSeries.
type Unavailable func() func(key []byte) bool
