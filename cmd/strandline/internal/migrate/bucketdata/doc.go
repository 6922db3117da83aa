// Package bucketdata reads the blocks of Thanos, Mimir or Cortex from an object store or a directory, and
// emits the series that their queriers return. It never writes to the source.
//
// # Planning
//
// Open lists the source and reads each meta.json (list.go, block.go). It skips the blocks that are marked
// for deletion, that a compaction has replaced, or that exist at a finer resolution (plan.go). The remaining
// blocks form steps: a step is a range of whole hours, with the blocks that can contain the same series
// in it (step.go). Only the blocks of one step are on the local disk at a time (cache.go). A dry run
// downloads only the newest steps (preview.go).
//
// # Reading
//
// Replica labels and overridden labels can be anywhere in a label set, so the index order does not bring
// the copies of a series together. A step therefore starts with a table of all index entries, sorted by
// the hash of their final labels, which requires about 24 bytes per entry (table.go). A part is a range of
// the series of that table, over the whole step. Each chunk is thus read once, mostly in file order.
// Replicas are merged by package pair, as they are in queries (series.go).
//
// # Downsampled blocks
//
// Thanos stores five aggregates per window, and selects one by the query's function (aggregate.go).
// Strandline stores one series for all functions. Each window is therefore expanded to samples that have
// its count, sum, extremes and counter increase (expand.go, counter.go), which are then reduced to one
// model.Summary per half hour (summary.go). A series that is named like a counter may keep more resets.
// If the increase cannot be reproduced, the summary is marked as a gauge, and rates over it have a warning.
// Native histograms become up to two samples per window, with a mark that queries report (histogram.go).
//
// # Single blocks
//
// Package promdata reads the blocks of a Prometheus data directory through Block (single.go), which needs no plan and no table.
//
// A Bucket is not safe for concurrent use, and its parts must be read one at a time.
package bucketdata
