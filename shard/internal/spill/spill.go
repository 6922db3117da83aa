// Package spill holds the temporary data of a job in bounded memory. Data beyond [MemoryBytes] goes to a file, which
// is created on demand and is never synced. The data is compressed, and its checksums are verified when it is read.
//
// Nothing in this package is safe for concurrent use.
package spill

import (
	"io"

	"github.com/klauspost/compress/s2"

	"github.com/strandline-db/strandline/shard/internal/storage"
)

const (
	// MemoryBytes is the amount of compressed data that a Buffer collects before it writes to its file.
	MemoryBytes = 512 << 10
	// frameBytes is the unit of compression. An open segment uses about twice as much memory.
	frameBytes = 16 << 10
)

// Segment identifies data in a Buffer.
type Segment struct{ offset, size int64 }

// Buffer is an append-only sequence of segments. Finished segments can be read while another is written.
type Buffer struct {
	store   store
	encoder *s2.Writer // nil until the first write
	start   int64      // of the segment that is being written
}

// New returns an empty buffer that calls create at most once.
func New(create func() (storage.Scratch, error)) *Buffer {
	return &Buffer{store: store{create: create}}
}

// Write appends to the current segment.
func (b *Buffer) Write(p []byte) (int, error) {
	if b.encoder == nil {
		b.encoder = s2.NewWriter(&b.store, s2.WriterConcurrency(1), s2.WriterBlockSize(frameBytes))
	}
	return b.encoder.Write(p)
}

// Cut finishes the current segment.
func (b *Buffer) Cut() (Segment, error) {
	if b.encoder != nil {
		if err := b.encoder.Flush(); err != nil {
			return Segment{}, err
		}
		b.encoder.Reset(&b.store)
	}
	end := b.store.written + int64(len(b.store.tail))
	segment := Segment{offset: b.start, size: end - b.start}
	b.start = end
	return segment, nil
}

// Reader reads a segment.
type Reader interface {
	io.Reader
	io.ByteReader
}

// Open returns a reader that is valid until the buffer is closed.
func (b *Buffer) Open(s Segment) Reader {
	return s2.NewReader(io.NewSectionReader(&b.store, s.offset, s.size), s2.ReaderMaxBlockSize(frameBytes))
}

// Close discards the data. It is idempotent.
func (b *Buffer) Close() error {
	file := b.store.file
	*b = Buffer{}
	if file == nil {
		return nil
	}
	return file.Close()
}

// store is a sequence of bytes, of which the last are in memory.
type store struct {
	create  func() (storage.Scratch, error)
	file    storage.Scratch // nil until it is needed
	written int64           // bytes in the file
	tail    []byte
}

// Write implements io.Writer.
func (s *store) Write(p []byte) (int, error) {
	s.tail = append(s.tail, p...)
	if len(s.tail) < MemoryBytes {
		return len(p), nil
	}
	if s.file == nil {
		file, err := s.create()
		if err != nil {
			return 0, err
		}
		s.file = file
	}
	if _, err := s.file.WriteAt(s.tail, s.written); err != nil {
		return 0, err
	}
	s.written += int64(len(s.tail))
	s.tail = s.tail[:0]
	return len(p), nil
}

// ReadAt implements io.ReaderAt for ranges that have been written.
func (s *store) ReadAt(p []byte, offset int64) (int, error) {
	inFile := min(int64(len(p)), max(0, s.written-offset))
	if inFile > 0 {
		n, err := s.file.ReadAt(p[:inFile], offset)
		if err == io.EOF {
			err = io.ErrUnexpectedEOF // A truncated file must not look like the end of a segment.
		}
		if int64(n) < inFile {
			return n, err
		}
	}
	copy(p[inFile:], s.tail[max(0, offset-s.written):])
	return len(p), nil
}
