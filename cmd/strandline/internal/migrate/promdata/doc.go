// Package promdata reads a Prometheus data directory or snapshot: first its blocks, and then its
// WAL. It never writes to the directory, and rejects one that a running Prometheus has locked.
//
// Package bucketdata reads the blocks, in parts of a few hours, so that an interrupted import can resume inside a
// large block and samples arrive roughly in time order. Corrupt data is skipped and reported: a chunk, a
// series, or the rest of a WAL segment. In the last case, the head chunks are read instead.
//
// The parts of a Folder must be read one at a time.
//
// This package is not meant for embedders.
package promdata
