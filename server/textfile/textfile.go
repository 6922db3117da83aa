package textfile

import (
	"bufio"
	"bytes"
	"errors"
	"fmt"
	"io"
	"os"
	"strings"
	"unicode/utf8"

	"github.com/klauspost/compress/gzip"
	"github.com/klauspost/compress/zstd"
	"golang.org/x/text/encoding/unicode"
	"golang.org/x/text/transform"
)

// maxFile bounds what Read returns, bytes.
const maxFile = 64 << 20

// ErrEncoding: a text in an encoding that it does not name, so that letters would be lost.
var ErrEncoding = errors.New("the input is not valid UTF-8: save it as UTF-8 or convert it, for example with iconv -f latin1 -t utf-8")

// ErrPacked: a text that is packed can't be unpacked to its end.
var ErrPacked = errors.New("the compressed input is truncated or corrupt: compress or copy it again")

// errArchive means that the input is a container that this package does not open.
var errArchive = errors.New("the input is a spreadsheet, a zip archive or an xz file, not text: if it is a spreadsheet, save it as CSV; otherwise, decompress the input")

// NewReader returns the text in r, as UTF-8 if it says what it is, and with line ends that are
// read as such. The result may hold memory until it is read to its end.
func NewReader(r io.Reader) (io.Reader, error) { return new(Buffers).NewReader(r) }

// Buffers is the memory of a reader, about 110 KiB, for callers that read many texts one after another. The zero value is ready.
type Buffers struct {
	raw   bufio.Reader
	gzip  gzip.Reader
	lines *bufio.Reader
}

// NewReader is like the function NewReader. Its result is valid until the next call of a method of b.
func (b *Buffers) NewReader(r io.Reader) (io.Reader, error) {
	b.raw.Reset(r)
	plain, err := b.decompressed()
	if err != nil {
		return nil, err
	}

	if b.lines == nil {
		b.lines = bufio.NewReaderSize(nil, 64<<10)
	}
	b.lines.Reset(transform.NewReader(plain, unicode.BOMOverride(transform.Nop)))
	return lined(b.lines)
}

// Release removes the references to the last input.
func (b *Buffers) Release() {
	if b.raw.Size() > 0 {
		b.raw.Reset(nil)
	}
	if b.lines != nil {
		b.lines.Reset(nil)
	}
}

// IsPlain reports whether NewReader would certainly return text unchanged. Callers with many short texts
// can then avoid its buffers.
func IsPlain(text []byte) bool {
	for _, c := range text[:min(len(text), 4)] { // Every magic number and byte-order mark has another byte.
		if c < ' ' || c > '~' {
			return false
		}
	}
	return bytes.IndexByte(text, '\r') < 0
}

// decompressed returns the contents of gzip or zstd data, and any other input unchanged.
func (b *Buffers) decompressed() (io.Reader, error) {
	r := &b.raw
	magic, err := r.Peek(4)
	if err != nil && !errors.Is(err, io.EOF) {
		return nil, err
	}
	var plain io.Reader
	switch m := string(magic); {
	case strings.HasPrefix(m, "\x1f\x8b"):
		plain = &b.gzip
		err = b.gzip.Reset(r)
	case m == "\x28\xb5\x2f\xfd", m == "\x50\x2a\x4d\x18": // pzstd begins with a frame that is skipped
		plain, err = zstd.NewReader(r, zstd.WithDecoderConcurrency(1))
	case m == "\xfd7zX", m == "PK\x03\x04", m == "\xd0\xcf\x11\xe0": // xz; zip, xlsx or ods; xls
		return nil, errArchive
	default:
		return r, nil
	}
	if err != nil {
		return nil, fmt.Errorf("%w: %w", ErrPacked, err)
	}
	return unpacking{plain}, nil
}

// unpacking tells faults as those of the packing, whose own words ("unexpected EOF") don't.
type unpacking struct{ io.Reader }

// Read implements io.Reader.
func (u unpacking) Read(p []byte) (int, error) {
	n, err := u.Reader.Read(p)
	if err != nil && !errors.Is(err, io.EOF) {
		err = fmt.Errorf("%w: %w", ErrPacked, err)
	}
	return n, err
}

// lined returns a text whose lines end as those of an old Macintosh, in a carriage return alone, with
// line feeds in place of these, and any other as it is.
func lined(r *bufio.Reader) (io.Reader, error) {
	begins, err := r.Peek(r.Size())
	if err != nil && !errors.Is(err, io.EOF) {
		return nil, err
	}
	if bytes.IndexByte(begins, '\n') >= 0 || bytes.IndexByte(begins, '\r') < 0 {
		return r, nil
	}
	return feeding{r}, nil
}

// feeding reads line feeds where there are carriage returns.
type feeding struct{ io.Reader }

// Read implements io.Reader.
func (f feeding) Read(p []byte) (int, error) {
	n, err := f.Reader.Read(p)
	for i, c := range p[:n] {
		if c == '\r' {
			p[i] = '\n'
		}
	}
	return n, err
}

// Read returns the text of a file, which must be UTF-8 or say what it is.
func Read(name string) ([]byte, error) {
	f, err := os.Open(name)
	if err != nil {
		return nil, err
	}
	defer f.Close()
	r, err := NewReader(f)
	if err != nil {
		return nil, fmt.Errorf("%s: %w", name, err)
	}
	text, err := io.ReadAll(io.LimitReader(r, maxFile+1))
	switch {
	case err != nil:
		return nil, fmt.Errorf("%s: %w", name, err)
	case len(text) > maxFile:
		return nil, fmt.Errorf("%s: the file is larger than %d MiB", name, maxFile>>20)
	}
	if line := BadLine(text); line > 0 {
		return nil, fmt.Errorf("%s:%d: %w", name, line, ErrEncoding)
	}
	return text, nil
}

// Secret returns the token or password that a file holds, without a byte-order mark and the space
// around it.
func Secret(name string) (string, error) {
	saved, err := os.ReadFile(name)
	if err != nil {
		return "", err
	}
	text, _, err := transform.Bytes(unicode.BOMOverride(transform.Nop), saved)
	return strings.TrimSpace(string(text)), err
}

// BadLine returns the number of the first line that is not UTF-8; 0 if all are.
func BadLine(text []byte) int {
	if utf8.Valid(text) {
		return 0
	}
	n := 0
	for line := range bytes.Lines(text) {
		if n++; !utf8.Valid(line) {
			break
		}
	}
	return n
}
