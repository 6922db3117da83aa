// Package storage is the interface through which a shard writes, reads and removes block and rollup
// files. These are written once and are immutable afterwards, so an implementation needs no rename,
// append or overwrite. Every operation that can block takes a context.
//
// [Local] implements the interface on a file system. Tasks that concern the local directories rather
// than a block's contents use the file system directly: finding stray files, quarantining corrupt
// ones, and staging blocks that are fetched from a replica.
package storage

import (
	"context"
	"io"
)

// Storage stores immutable files by name. It is safe for concurrent use.
type Storage interface {
	// Create starts a file, which appears under its name only when it is finished. The context
	// applies to all writes.
	Create(ctx context.Context, name string) (Writable, error)
	// CreateScratch creates a temporary file next to the file with a name. It cannot be opened again.
	CreateScratch(name string) (Scratch, error)
	// Sync makes the names of the finished files in a directory durable.
	Sync(ctx context.Context, dir string) error
	// Open opens a finished file. If there is none, the error matches fs.ErrNotExist.
	Open(ctx context.Context, name string) (Readable, error)
	// Remove deletes a file. If there is none, the error matches fs.ErrNotExist.
	Remove(ctx context.Context, name string) error
}

// Writable is a file that is being written sequentially, by one goroutine at a time.
type Writable interface {
	io.Writer
	// Finish makes the contents durable, and replaces any file of the same name.
	Finish() error
	// Abort discards the file. It does nothing after a successful Finish or another Abort.
	Abort() error
}

// Readable is an open file. It is safe for concurrent use.
type Readable interface {
	// ReadAt is io.ReaderAt with a context.
	ReadAt(ctx context.Context, b []byte, off int64) (int, error)
	// Size returns the size in bytes.
	Size() int64
	// Close makes later reads fail.
	Close() error
}

// Scratch is a temporary file for one goroutine. Closing it, or the end of the process, frees its disk space.
type Scratch interface {
	io.ReaderAt
	io.WriterAt
	io.Closer
}
