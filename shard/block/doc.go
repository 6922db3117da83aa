// Package block is an immutable file that holds one shard's samples of one time
// range, with its own index and checksums. FORMAT.md describes every byte.
//
// In come series in order of key with their chunks (Writer); out come the series that
// match (Reader.Select), their keys and chunks (Scan) and the chunks' bytes (Reader.Chunk).
// What a chunk's bytes mean is package chunk's matter.
//
// The index is read in pieces (pieces.go), through a Cache that all blocks of an engine share.
//
// Reads use ReadAt, never a mapping, so a failing disk is an error and no signal.
// Every section carries a CRC32C that is verified each time it is read; damage is a
// *model.CorruptionError. A Writer and a Scan are for one goroutine; a Reader is safe for
// concurrent use. Slices that come out of a Reader are the caller's, but for a chunk's bytes.
package block
