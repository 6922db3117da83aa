// Package block reads and writes blocks. A block is an immutable file that contains one shard's
// samples for one time range, with its own index and checksums. FORMAT.md describes the format.
//
// A [Writer] accepts series in key order, each with its chunks. [Reader.Select] finds the series
// that match label matchers, a [Scan] returns their keys and chunk metadata, and [Reader.Chunk]
// returns the bytes of a chunk, which package chunk decodes. The writer sorts a large label index in
// unlinked temporary files next to the block. It can store the timestamps that chunks have in common only
// once, which is invisible to the users of a Reader.
//
// An open block keeps only a summary of constant size. Its page tables, index pages, chunk pages and rollups
// are loaded on demand into a [Cache] that all blocks of an engine share, and are evicted when the block is
// closed. Series pages stay prefix-compressed there, and may omit the keys that no query has requested. An open
// Scan holds one series page. A block keeps the four chunk pages that were read last, and as many repeatedly read
// ones as fit in the cache's spare memory. The cache can also limit the number of open files.
//
// The file does not list the series that have exemplars. [Reader.SelectWithExemplars] derives that list from the series
// pages, and keeps it in the cache.
//
// Files are read with ReadAt instead of mmap, so a disk failure causes an error, not a signal. Every
// section has a CRC32C that is verified each time the section is read from disk. Corruption is
// reported as a *model.CorruptionError.
//
// The chunks of a tiered block are in an object store, and its local file contains only the index; see
// [Reader.WriteIndex]. A [Bucket] downloads, verifies and caches chunk pages, and a [Plan] merges the
// reads of a query into few requests. Their errors match model.ErrObjectStore and are not corruption.
//
// A Reader is safe for concurrent use; a Writer and a Scan are not. The caller owns the slices that
// a Reader returns, except for keys and postings lists, which must not be modified.
//
// This package is not meant for embedders.
package block
