// Package degraded lets scrapes and alerts use the available shards of a cluster while others have no quorum.
//
//   - Appender stores the series of the available shards, and rejects the others without waiting for them.
//   - Reader returns only the series that are still being written.
//
// Both learn from an Unavailable function which series to omit. They have no state, and are safe for concurrent use.
package degraded

// Unavailable returns a function that reports whether the series with a key belongs to a shard without a quorum,
// or nil if there is no such shard. It must not block. See cluster.Node.UnavailableSeries.
type Unavailable func() func(key []byte) bool
