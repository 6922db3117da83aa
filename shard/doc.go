// Package shard is one hash partition of the series. It is the unit of parallel work and, in a
// cluster, of replication.
//
// Log entries come in through Apply, the only method that changes what a shard holds. Selections of
// series go out. In between lie the head (the newest samples, in memory, backed by the log) and
// blocks (immutable files). Movement is one way: head -> hot block -> warm -> cold -> gone.
//
// # Where to look
//
//   - Encode turns a part of a batch into an operation. Operations joined behind a version byte are
//     the payload of a log entry (payload.go).
//   - Apply brings the operations into the head (head.go, series.go). A series' newest samples are
//     packed as they come (tail.go), those out of order of time lie apart (ooo.go), and of its key
//     it has the numbers of the labels (keys.go), whose texts all shards share (symbols.go). It is
//     found by key in hashes.go, by number in numbers.go.
//     When it is idle (idle.go) a log entry drops it, and it leaves with the next flush.
//   - Flush cuts the head at a log index, writes what it held into blocks, and commits them in the
//     manifest (freeze.go, flush.go, manifest.go). The manifest is small, a line a block. It is
//     replaced as a whole by rename: a file that is never appended to has no torn tail.
//   - Maintain compacts blocks and carries them through the tiers (compact.go).
//   - Offer, Install and Repair carry state and blocks between replicas (install.go, fetch.go,
//     repair.go). What is found damaged is in quarantine until then.
//   - Watch hands what is applied to matching series to a sink (watch.go). It does so under the
//     lock: that alone makes it exact what a Select may show before. So the sink only copies, and
//     is woken after the lock.
//   - Select reads an immutable view of the blocks together with the head's part (select.go,
//     view.go, merge.go). What it shows is fixed in an instant. The series are taken from the head
//     after that, some at a time. They share its samples, which are only ever appended to, and what
//     a write is about to change is saved for them (look.go). A series decodes its labels when they
//     are asked for: to group series by their keys needs none. Its samples are read in read.go.
//     Very many series are selected in pieces (divide.go).
//   - Changes tells which times have changed since a revision. A cache uses it to see which results
//     still hold (changes.go).
//   - Two senders may bring the same series, told apart by a label. A log entry then says up to
//     which time the series are deduplicated: samples that package pair does not choose are gone.
//     Compactions drop them, and until then Select leaves them out (dedup.go, DEDUP.md).
//   - Samples are deleted in the same way: a log entry says of which series and times (delete.go).
//     Blocks are written anew without them when that is worth while, or wanted (purge.go).
//
// # Which sample wins
//
// At one timestamp the sample that is last in the log wins. The order of the log is the only one that
// all replicas share, so all show the same. Samples before the retention cut are dropped.
//
// Sources are read in this order, and merger keeps the last:
//
//  1. blocks of one window, by log index
//  2. samples that came to the head in order of time
//  3. samples that came to the head out of order: where both have a timestamp, these came later
//
// # Concurrency and memory
//
//  1. Apply is for one goroutine at a time.
//  2. Flush and Maintain exclude each other.
//  3. Everything else is safe concurrently.
//  4. Buffers passed in are copied where they outlive the call.
package shard
