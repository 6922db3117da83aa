// Package engine is the library that Go programs embed, and the storage under the server. Programs
// Open a folder, Append batches, Select series, Subscribe to what is applied, and Close.
//
// # Writing
//
// Append validates a batch and splits it by the hash of the series' labels. It encodes each part
// once, as an operation of its shard. A Committer makes the operations durable and applies them in
// the order of the log. On a single node that is localLog (commit.go), in a cluster cluster.Node.
// While the shards are still loading, writes can go to the log alone (start.go).
//
// # Reading
//
// Select reads all shards (model.Reader). Subscribe gives a feed of samples as they are applied
// (model.Feeder, made by engine/feed). Reader gives very many series in pieces (stream.go).
//
// A reader sees all shards at one instant, and so a batch as a whole or not at all. One lock
// ensures this, with its roles reversed. Applying a batch takes the read lock. A reader briefly
// takes the write lock, while it takes hold of all shards. In a cluster each shard has a log of its
// own. There the instant is one of each shard.
//
// # Numbers and limits
//
//  1. Numbers of series are never used again. If an operation names one that is gone, that series
//     is refused, and sent again with its labels.
//  2. The limit of all series travels in the operation. Those of metrics and selectors need the
//     counts of all shards, and are checked before the log (limits.go).
//  3. The bounds of time are checked before a batch is encoded. The retention cut is checked in
//     apply.
//
// # Pairs of senders
//
// With Options.PairLabel the series of a pair of senders lie in one shard. Once a week the upkeep
// has each shard deduplicate them, for the time that is old enough (shard.Dedup).
//
// # Failure and concurrency
//
// A failed write, fsync or change of files ends the engine: every method answers model.ErrFailed,
// and Options.OnFailure is called once. All methods are safe for concurrent use. A batch belongs to
// Append until it returns.
package engine
