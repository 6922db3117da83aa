// Package relabeler applies Prometheus relabeling rules to batches before they are stored.
//
// Evaluating rules takes microseconds per series, so a Relabeler caches each outcome under a
// fingerprint of the raw label bytes. A known series is never decoded: its new key is assembled from
// slices of the old one. The cache has a size limit and prefers series that are written repeatedly, so
// a flood of new series does not evict them.
//
// Drops remove a metric or a label after the rules, and share their cache.
//
// Keys uses the same kind of cache for the series that are forwarded to other systems.
//
// A Policy sets the labels that a request specifies, and rejects the series outside its scope.
//
// RenameReplicas stores the replica label of the Prometheus Operator under another name.
//
// A Relabeler is safe for concurrent use. It does not change or retain the batches that it receives,
// and starts no goroutines.
package relabeler
