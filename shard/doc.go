// Package shard stores one hash partition of the series. A shard is the unit of parallelism and, in
// a cluster, of replication.
//
// A shard is a state machine over a log: the WAL on a single node, the Raft log in a cluster. It
// does not write that log. [Shard.Apply] applies its entries, and [Shard.Select] reads the result.
// Recent samples are in the head, which is in memory and is rebuilt from the log after a crash.
// Older samples are in blocks, which are immutable files. The manifest lists the blocks and the log
// index that they cover. Data moves in one direction:
//
//	log entry --Apply--> head --Flush--> hot block --Maintain--> warm --> cold --> removed
//
// FORMAT.md describes the files and log entries, DEDUP.md describes HA deduplication,
// DOWNSAMPLING.md describes downsampling, TIER.md describes the object-store tier, and SPLIT.md
// describes how a shard is split in two.
//
// # Structure
//
// A Shard connects these components, none of which refers back to it:
//
//   - head holds the recent samples and applies log entries (head.go). Other components read its
//     cutoffs, deletes, deduplications and seals from an immutable snapshot (logstate.go).
//   - blockSet owns the manifest and the open blocks, and commits changes to them (blockset.go).
//   - querier is the read path (select.go).
//   - flusher and compactor produce blocks (flush.go, compact.go) with a blockWriter (blockwriter.go).
//   - fetcher copies blocks from another replica (fetch.go).
//   - tierer moves sealed windows to the object store and back (sealupload.go, sealadopt.go).
//
// The head's data structures are in packages that do not depend on this one: internal/serieskeys stores
// and indexes labels, internal/postings compresses the lists of that index, internal/serieshash finds series,
// and internal/samplebuf stores float samples. The series themselves are stored in pages (numbers.go,
// serieslayout.go). Block files are written, read and removed through the interface in internal/storage.
//
// # Write path
//
//  1. [Shard.Encode] turns part of a batch into an operation (write.go). The payload of a log entry
//     is a version byte followed by operations (payload.go).
//  2. [Shard.Apply] adds the samples to the head (head.go, series.go) and passes them to live
//     queries (watch.go).
//  3. [Shard.Flush] freezes the head at a log index, writes it to blocks and atomically replaces
//     the manifest (freeze.go, flush.go, manifest.go). The log can then be truncated to that index.
//  4. [Shard.Maintain] removes expired blocks, compacts small ones and moves old ones to the next
//     tier (compactplan.go, compact.go). It keeps blocks narrow compared with the retention (width.go,
//     halve.go). It then builds the rollups of new blocks (rollups.go).
//
// # Read path
//
//  1. [Shard.Select] takes a snapshot of the head (snapshot.go) and, atomically with it, a reference to
//     the current list of blocks, called a view (view.go). Later changes do not affect the result.
//  2. It searches the indexes of both and joins the matches by the fingerprints of their keys (select.go).
//     A series from the head keeps its label numbers, and gets a key only if that is requested. Very
//     large selections are processed in batches (divide.go).
//  3. Read decodes the chunks of a series, filters out deleted samples and merges the rest
//     (read.go, merge.go).
//  4. ReadWindows, which PromQL queries use, visits the chunks in time order instead, and returns
//     only what the query's windows need (readwindows.go). It skips a chunk, or uses its statistics
//     or its rollup (rollups.go), whenever that is exact. Only overlapping chunks are merged
//     (overlaps.go). In-order samples in the head are read directly (readhead.go). If a long window is
//     read repeatedly, as by a rule, a cached summary replaces the blocks of each series (readsummary.go).
//  5. Native histograms are blobs in step 3 (blob.go), however they are stored (headhist.go,
//     blobwriter.go). ReadWindows instead copies their columns directly from the chunks or rollups,
//     unless samples must be merged or filtered (readhistograms.go, reducehistograms.go).
//
// Lookups avoid selecting series. Label names and values (labels.go) and the counts of labels (labelcounts.go) come from
// the postings, filtered by the time ranges and deletes of the series (visibility.go). A search for exemplars considers
// only the series that have some (exemplars.go).
//
// Reads keep what they derive from an index in Options.IndexCache (derived.go): the matches of regular expressions in the
// head (headmatches.go), the series of a block that deletes match (deletedseries.go), and counts. Each entry records the
// state that it is valid for, so writes invalidate nothing and no entry is ever stale.
//
// # How a delete frees disk space
//
// A delete hides samples immediately. Their disk space is freed later, when the blocks that contain
// them are rewritten:
//
//  1. Apply records a tombstone, [Delete], with the selectors, the time range and its own log index
//     (delete.go). Reads filter out matching samples that were written up to that index.
//  2. The next flush omits the deleted samples that are still in the head, and saves the tombstone
//     in the manifest. Maintenance ignores a tombstone until then.
//  3. Maintain estimates the deleted samples in each block, and rewrites the block without them if
//     they are at least 5% of its samples (runDeletes in purge.go). Other blocks wait for their next
//     compaction, or for a purge ([AppendPurgeOp], [Shard.Purge]), which the clean_tombstones API
//     requests and which rewrites every affected block. A rewrite needs free space for the remaining
//     samples, and a block with no remaining samples is only removed.
//  4. A new manifest replaces the old block with the new one. A tombstone is dropped as soon as it
//     applies to no block.
//  5. The old file is removed when the last query or transfer that uses it releases its view
//     (liveBlock.release in view.go). This step frees the space, unless a backup has a hard link to
//     the file.
//
// Retention (keep.go), retention rules (retention.go, expire.go) and HA deduplication (dedup.go) work
// in the same way: a log entry hides the samples on every replica, and each replica removes them from
// disk on its own schedule.
//
// # Replication and recovery
//
// [Shard.Offer] pins the durable state as a snapshot. Another replica copies all of it with
// [Shard.Install], or replaces one corrupt block with [Shard.Repair]. A [Copier] writes it to a
// backup. A corrupt block is quarantined: reads that need it fail until it is repaired, or discarded
// with [Shard.GiveUp]. [Check] verifies a closed shard, and [Rebuild] reconstructs its manifest.
//
// # Following writes
//
// A [Tail] returns the samples that were written after a log index, for remote write (tail.go). The index has the
// same meaning on every replica, and in both shards after a split.
//
// # Duplicate timestamps
//
// If a series has several samples with one timestamp, the last one in the log wins, because log
// order is the only order that all replicas share. Reads merge their sources in this order:
//
//  1. blocks, by log index
//  2. in-order samples in the head
//  3. out-of-order samples in the head, which are newer than in-order ones with the same timestamp
//
// # Concurrency and memory
//
// Apply must be called by one goroutine at a time. Methods that change blocks, such as Flush and
// Install, wait for each other. Maintain, Purge and Repair work on a snapshot instead, and delay them only
// while they commit (compactrun.go). All other methods are safe for concurrent use. A shard copies any
// argument buffer that it needs after the call returns.
//
// This package is not meant for embedders.
package shard
