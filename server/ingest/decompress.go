package ingest

import (
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"strings"

	"github.com/klauspost/compress/gzip"
	"github.com/klauspost/compress/zstd"

	"github.com/strandline-db/strandline/server/textfile"
)

const (
	// A text parser needs memory for its buffers and for one batch: textMemoryPerByte bytes per byte
	// of text, up to maxTextMemory. Long lines are accounted for by recordReader.
	textMemoryPerByte = 16
	maxTextMemory     = 6 << 20
)

// decompress returns the whole body. Unless the body declares its size, it is measured first, so that
// memory of the exact size is reserved before it is allocated.
func (r *Request) decompress(encoding string, body []byte) ([]byte, error) {
	var z interface {
		io.Reader
		Reset(io.Reader) error
	}
	var reserved int64
	switch encoding = strings.ToLower(encoding); encoding {
	case "", "identity":
		r.budget.decoded = int64(len(body))
		return body, nil
	case "gzip":
		if plain, err := r.gunzipDeclared(body, &reserved); plain != nil || err != nil {
			return plain, err
		}
		z = new(gzip.Reader)
	case "zstd":
		if err := r.reserveZstdWindow(body); err != nil {
			return nil, err
		}
		d, err := zstd.NewReader(nil, zstd.WithDecoderConcurrency(1))
		if err != nil {
			return nil, err
		}
		defer d.Close()
		z = d
	default:
		return nil, fmt.Errorf("%w: content encoding %.100q; expected gzip or zstd", ErrUnsupported, encoding)
	}
	if err := z.Reset(bytes.NewReader(body)); err != nil {
		return nil, fmt.Errorf("%w: %s: %w", ErrMalformed, encoding, err)
	}
	size, err := io.CopyN(io.Discard, z, r.budget.maxBody+1)
	if size > r.budget.maxBody {
		return nil, errDecodedSize(r.budget.maxBody)
	}
	if !errors.Is(err, io.EOF) {
		return nil, fmt.Errorf("%w: %s: %w", ErrMalformed, encoding, err)
	}
	if err := r.budget.grow(&reserved, size); err != nil {
		return nil, err
	}
	r.budget.decoded = size
	plain := r.allocateBody(int(size))
	if err := z.Reset(bytes.NewReader(body)); err != nil {
		return nil, err
	}
	_, err = io.ReadFull(z, plain)
	return plain, err
}

// allocateBody returns memory for the decompressed body, which is valid until the request ends. It is not zeroed.
func (r *Request) allocateBody(size int) []byte {
	r.pooledBody = r.h.bodies.Get(size)
	if r.pooledBody == nil {
		return make([]byte, size)
	}
	return r.pooledBody.Bytes[:size:size]
}

// gunzipDeclared decompresses a body in one pass, into memory of the size in its trailer. It returns nil if
// that size is large or wrong, as in a body that is corrupt or has several members.
func (r *Request) gunzipDeclared(body []byte, reserved *int64) ([]byte, error) {
	const sizeBytes, maxDeflateRatio = 4, 1032
	if len(body) < sizeBytes {
		return nil, nil
	}
	size := int64(binary.LittleEndian.Uint32(body[len(body)-sizeBytes:]))
	if size > min(r.budget.maxBody/4, maxDeflateRatio*int64(len(body))) {
		return nil, nil
	}
	if err := r.budget.grow(reserved, size); err != nil {
		return nil, err
	}
	plain := r.allocateBody(int(size))

	z := r.h.gunzippers.Get()
	defer r.h.gunzippers.Put(z)
	if !z.readExactly(plain, body) {
		return nil, nil
	}
	r.budget.decoded = size
	return plain, nil
}

// gunzipper is pooled, because creating its tables takes longer than decompressing a small body.
type gunzipper struct {
	body bytes.Reader
	gzip gzip.Reader
}

// readExactly decompresses body into plain, and reports whether it is valid and has exactly that size.
func (z *gunzipper) readExactly(plain, body []byte) bool {
	z.body.Reset(body)
	defer z.body.Reset(nil) // The pool must not keep the body alive.

	if err := z.gzip.Reset(&z.body); err != nil {
		return false
	}
	if _, err := io.ReadFull(&z.gzip, plain); err != nil {
		return false
	}
	_, err := io.ReadFull(&z.gzip, make([]byte, 1))
	return errors.Is(err, io.EOF)
}

// reserveZstdWindow reserves the memory that a zstd decoder allocates for body, if body is zstd.
func (r *Request) reserveZstdWindow(body []byte) error {
	window, err := zstdWindow(body)
	if err != nil {
		return err
	}
	if err := r.Reserve(window); err != nil {
		return fmt.Errorf("zstd window of %d bytes: %w", window, err)
	}
	return nil
}

func errDecodedSize(limit int64) error {
	return fmt.Errorf("%w: the body decompresses to more than %d bytes; send smaller batches or raise max-body-bytes", ErrTooLarge, limit)
}

// openText returns a reader of the text in body, which may be compressed with gzip or zstd.
func (r *Request) openText(body []byte, buffers *textfile.Buffers) (io.Reader, error) {
	if textfile.IsPlain(body) {
		return &textReader{r: bytes.NewReader(body), budget: &r.budget}, nil
	}
	if err := r.reserveZstdWindow(body); err != nil {
		return nil, err
	}
	plain, err := buffers.NewReader(bytes.NewReader(body))
	if err != nil {
		return nil, fmt.Errorf("%w: %w", ErrMalformed, err)
	}
	return &textReader{r: plain, budget: &r.budget}, nil
}

// textReader limits the decoded size of a text and reserves the parser's memory as the text grows.
type textReader struct {
	r        io.Reader
	budget   *budget
	reserved int64
}

// Read implements io.Reader.
func (t *textReader) Read(p []byte) (int, error) {
	b := t.budget
	if err := b.ctx.Err(); err != nil {
		return 0, err
	}
	n, err := t.r.Read(p)
	if b.decoded += int64(n); b.decoded > unfold*b.maxBody {
		return 0, errDecodedSize(unfold * b.maxBody)
	}
	if err := b.grow(&t.reserved, min(textMemoryPerByte*b.decoded, maxTextMemory)); err != nil {
		return 0, err
	}
	return n, err
}

// zstdWindow returns the largest window of the zstd frames in body, or 0 if body is not zstd. The
// decoder allocates the window that a frame declares, however little data the frame contains.
func zstdWindow(body []byte) (int64, error) {
	var window uint64
	for rest := body; len(rest) > 0; {
		var h zstd.Header
		blocks, err := h.DecodeAndStrip(rest)
		if errors.Is(err, zstd.ErrMagicMismatch) || err != nil && len(rest) < len("\x28\xb5\x2f\xfd") {
			break // The decoder does not get past this point either.
		}
		if err == nil {
			rest, err = skipZstdFrame(&h, blocks)
		}
		if err != nil {
			return 0, fmt.Errorf("%w: %w", textfile.ErrPacked, err)
		}
		if window = max(window, h.WindowSize); h.SingleSegment {
			window = max(window, h.FrameContentSize)
		}
	}
	return int64(min(window, 1<<62)), nil
}

// skipZstdFrame returns the bytes after a frame, given those after its header. See RFC 8878, section 3.1.
func skipZstdFrame(h *zstd.Header, b []byte) ([]byte, error) {
	const blockHeaderSize, checksumSize, runLengthBlock = 3, 4, 1
	end := int64(h.SkippableSize)
	for last := h.Skippable; !last; {
		if end+blockHeaderSize > int64(len(b)) {
			return nil, io.ErrUnexpectedEOF
		}
		header := int64(b[end]) | int64(b[end+1])<<8 | int64(b[end+2])<<16
		size := header >> 3
		if header>>1&3 == runLengthBlock {
			size = 1
		}
		end, last = end+blockHeaderSize+size, header&1 == 1
	}
	if h.HasCheckSum {
		end += checksumSize
	}
	if end > int64(len(b)) {
		return nil, io.ErrUnexpectedEOF
	}
	return b[end:], nil
}
