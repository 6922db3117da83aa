// Package splitter proposes the shard splits that a recorded plan requires, one at a time.
//
// Every node runs a Splitter, and proposes only the splits of the shards that it leads. The package does not apply
// them; see shard/SPLIT.md for the protocol. A Splitter is safe for concurrent use.
package splitter
