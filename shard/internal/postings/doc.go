// Package postings stores sorted sets of series numbers compactly in memory.
//
// The series of a target get consecutive numbers, so a [List] consists of runs of consecutive numbers. A run takes four
// bytes, and a single number two, because they are coded as deltas from the start of a window of 32,768 numbers. Unlike
// varint deltas from the previous number, these can be searched without being decoded, so a selective query is as fast
// as with a plain slice. The coding is never written to disk.
//
// A List is append-only: a copy is an immutable snapshot that can be read without a lock while the original grows.
// The package performs no I/O.
package postings
