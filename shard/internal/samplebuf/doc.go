// Package samplebuf holds the float samples of one series in memory.
//
// Samples that arrive in time order are appended to a [Tail]. The caller encodes a full tail as a chunk and
// appends it to [Chunks]. All other samples are added to [OutOfOrder]. Timestamps are in milliseconds.
//
// Each buffer has one writer and requires external locking. Stored samples are never modified, so a copy of
// a Tail or of Chunks, and the result of [OutOfOrder.Snapshot], can be read without a lock while the writer
// continues. The package performs no I/O.
package samplebuf
