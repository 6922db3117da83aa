// Package pair implements HA deduplication. Two or more Prometheus replicas scrape the same targets
// and send series that differ only in a replica label. A [Chooser] merges their samples into one
// series.
//
// # Algorithm
//
//  1. In each aligned 10-minute bucket, the replica with the most samples wins. Stale markers are not
//     counted. A tie goes to the replica whose label value sorts first.
//  2. If the winner has a gap of more than 1.5 scrape intervals, the gap is filled from whichever
//     other replica has the next sample.
//
// All replicas must use the same scrape interval, which must be at most half a bucket.
//
// # Open buckets
//
// While samples arrive, the replica with the most samples changes with each scrape. If the replicas disagree, for
// example because one cannot reach a target, a query at the present would alternate between them. Reads therefore use
// [Chooser.MergeRange], which has different rules for an open bucket:
//
//  1. A replica is current unless a stale marker has ended its series, or it is overdue: another replica has a sample more
//     than an interval and 15 seconds after its last one. A bucket is open while a current replica has yet to deliver a
//     scrape in it.
//  2. The leader is the current replica that has missed the fewest scrapes of the bucket, and the first of those. If the
//     interval divides the bucket, that is the replica that will win. It need not have a sample in the bucket yet.
//  3. The leader's gaps are filled as usual. The samples of other replicas after its last one are withheld.
//
// These rules apply only if the samples of the replicas overlap, and an interval and 15 seconds fit in [Margin].
//
// If the leader stops without stale markers, another replica shows that it is overdue at most an interval and 15 seconds
// after the missing scrape was due. That replica then leads the bucket, including the samples that were withheld.
//
// Samples do not show whether a replica has stopped or has yet to deliver its next scrape. This has three consequences:
//
//   - A replica that delivers more than 15 seconds later than another can be overdue before each of its scrapes arrives.
//     Reads can then alternate between the two.
//   - If a series ends in all replicas without stale markers, its last bucket can remain open. Reads can then switch to
//     another replica's samples once it is deduplicated on disk. In all other buckets, reads return the samples that
//     [Chooser.Keep] leaves.
//   - Only samples after a bucket can show that the leader has missed its last scrape in it. They can therefore change the
//     choice for that whole bucket.
//
// # Properties
//
// The choice depends only on the timestamps and stale markers within one bucket and, for reads, within Margin of
// it. Therefore:
//
//   - It is the same on every replica of a shard, however the reads are split.
//   - It is idempotent, so the samples that were not chosen can be deleted.
//
// The time of that deletion affects the choice for late samples, so a log entry determines it. See
// shard.Dedup.
//
// The package performs no I/O and does not retain its arguments. A Chooser holds scratch memory and
// is not safe for concurrent use.
//
// This package is not meant for embedders.
package pair
