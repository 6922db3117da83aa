// Package shardset holds the open shards of a data directory together with the contents of its FORMAT file: the
// layout, the HA replica label and the feature level.
//
// The number of shards and the level only increase, and FORMAT is durable before either change is visible. Reads
// take no lock. A Set is safe for concurrent use once its shards are open.
package shardset
