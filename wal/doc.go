// Package wal implements a write-ahead log (WAL) of opaque records. Many streams share one sequence
// of preallocated segment files, and concurrent writers share one fsync.
//
// An entry has a stream, an index, a term, a type and a payload. The log also stores a few control
// records. Entries are read by position (Get) or sequentially (Replay, ReadRanges). Verify and Dump
// read a log offline. FORMAT.md describes the file format.
//
// # Durability
//
//  1. When Append returns without an error, its entries have been synced to disk.
//  2. Concurrent appends are combined into one batch. The first caller to acquire the writer lock
//     writes the batch for all waiting callers.
//  3. Each batch contains its sequence number, its position and a CRC32C, so stale or misplaced
//     bytes are never mistaken for it. The log keeps the position and CRC32C of each live entry in memory,
//     so Get reads and verifies only that entry.
//  4. Only one batch is in flight. A crash can therefore tear only the last batch, and Open
//     truncates only the bytes after the last complete one.
//  5. Corruption in an earlier batch is reported as a *CorruptionError. With Options.Quarantine,
//     the log instead opens without the data that follows the corruption, and [Log.Doubt] reports
//     that acknowledged entries may be missing (quarantine.go, doubt.go).
//  6. After a failed write or fsync, the log permanently returns ErrFailed. It does not retry,
//     because the page cache can no longer be trusted.
//  7. A batch fails in the same way if its segment has been removed or replaced (anchor.go).
//
// # Disk space
//
// The size of segments follows the write rate (preallocate.go). A truncation deletes the segments without live entries.
// If few live entries remain in a segment, including the current one, they are copied forward first (release.go).
//
// # Group commit
//
// With a Pace, the log coordinates independent writers. It learns which streams are usually written
// at about the same time, and briefly delays a write for the expected ones, so that they share one
// fsync (groupcommit.go, pace.go).
//
// # Concurrency and memory
//
// All methods are safe for concurrent use. Append copies its data before it returns. Data passed to
// a Replay callback is valid only until the callback returns.
//
// This package is not meant for embedders.
package wal
