package scrapepage

import (
	"bufio"
	"errors"
	"io"

	"github.com/klauspost/compress/gzip"
)

// wireBufferBytes is the size of the reads of a compressed body.
const wireBufferBytes = 16 << 10

// minWorkBytes is the response size whose parsing work every response may cause.
const minWorkBytes = 32 << 20

// Response is the response of a target with the status 200.
type Response struct {
	ContentType     string
	ContentEncoding string
	Body            io.Reader
	// ReplacesText means that protobuf was requested in place of text. The scrape then fails if text could have other series.
	ReplacesText bool
}

// body decompresses a response and limits its size. After an error, it reads nothing more.
type body struct {
	wire     io.LimitedReader
	buffered *bufio.Reader
	gzip     gzip.Reader
	plain    io.Reader
	limit    int64
	size     int64 // decompressed bytes so far
	err      error // io.EOF at the end
}

// open starts to read a response that must be smaller than limit bytes.
func (b *body) open(res Response, limit int64) {
	b.wire = io.LimitedReader{R: res.Body, N: 2 * limit} // empty gzip blocks could continue until the timeout
	b.plain = &b.wire
	b.limit = limit
	b.size = 0
	b.err = nil
	switch res.ContentEncoding {
	case "gzip":
		if b.buffered == nil {
			b.buffered = bufio.NewReaderSize(nil, wireBufferBytes)
		}
		b.buffered.Reset(&b.wire)
		b.plain = &b.gzip
		b.err = b.gzip.Reset(b.buffered)
		if errors.Is(b.err, io.EOF) { // there is no gzip header
			b.err = io.ErrUnexpectedEOF
		}
	case "zstd":
		b.err = errors.New("the response is compressed with zstd, which was not requested; use gzip")
	}
}

// fill appends to buf until it is full or the body has ended.
func (b *body) fill(buf []byte) []byte {
	for len(buf) < cap(buf) && b.err == nil {
		var n int
		n, b.err = b.plain.Read(buf[len(buf):cap(buf)])
		buf = buf[:len(buf)+n]
		b.size += int64(n)
		if b.size >= b.limit {
			b.err = ErrBodySize
		}
	}
	return buf
}

// discard reads the rest of the body into buf, and drops it.
func (b *body) discard(buf []byte) {
	for b.err == nil {
		b.fill(buf[:0])
	}
}

// failure returns the error that has ended the body prematurely, or nil.
func (b *body) failure() error {
	if b.err == io.EOF { // a wrapped EOF is a broken connection
		return nil
	}
	return b.err
}

// wireSize returns the number of bytes that were read before decompression.
func (b *body) wireSize() int64 { return 2*b.limit - b.wire.N }

// workBytes returns the size from which package ingest derives the maximum parsing work. It grows with the response, so that a
// high body_size_limit does not let a small one take more CPU time.
func (b *body) workBytes() int64 { return min(b.limit, max(minWorkBytes, b.size)) }
