// Package feed delivers applied samples to subscribers.
//
// A subscriber specifies a selector (model.FeedRequest). The shards report the samples that each
// log entry adds to matching series, and the subscriber reads them in batches (model.FeedBatch).
//
// # Cost
//
//  1. A shard marks the series that have a subscriber. A sample of any other series costs one flag
//     check, and a shard without subscribers has no overhead.
//  2. A shard collects an entry's matching samples and delivers them at the end of the entry, while
//     it still holds its lock. Any sample that is visible to Select has therefore been delivered.
//  3. A feed with a high wake threshold receives the samples of several entries together, when it
//     is polled or when 2,000 are pending. Because of CPU cache misses, delivering a few samples to
//     each of 100 feeds after every entry costs several times as much.
//  4. Delivery copies samples into the feed's buffer. A full buffer drops and counts samples, so
//     writes never block.
//
// # Concurrency and memory
//
// A feed has one reader, but Close may be called from any goroutine. Each poll swaps the feed's
// buffer with the reader's batch, so two buffers are reused alternately. Label sets and histograms
// are immutable and shared with other feeds. The package starts no goroutines.
//
// This package is not meant for embedders.
package feed
