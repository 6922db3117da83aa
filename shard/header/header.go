package header

import (
	"encoding/binary"
	"errors"
	"fmt"
	"hash/crc32"
	"slices"

	"github.com/strandline-db/strandline/shard/model"
)

// Size is the size of a header in bytes.
const Size = 16

// Format is a kind of file or object.
type Format struct {
	Name    string // for error messages
	Magic   string // four bytes
	Newest  uint32 // the supported versions are 1 to Newest
	Invalid error  // if not nil, every *model.CorruptionError wraps it
}

var castagnoli = crc32.MakeTable(crc32.Castagnoli)

// Checksum returns the CRC32C of the concatenated parts.
func Checksum(parts ...[]byte) (crc uint32) {
	for _, b := range parts {
		crc = crc32.Update(crc, castagnoli, b)
	}
	return crc
}

// Encode returns a header followed by body.
func (f Format) Encode(version uint32, body []byte) []byte {
	b := binary.LittleEndian.AppendUint32([]byte(f.Magic), version)
	b = binary.LittleEndian.AppendUint32(b, uint32(len(body)))
	return append(binary.LittleEndian.AppendUint32(b, Checksum(b, body)), body...)
}

// Corrupt returns a *model.CorruptionError for an offset in a file of this format.
func (f Format) Corrupt(path string, offset int64, format string, args ...any) error {
	err := fmt.Errorf(format, args...)
	if f.Invalid != nil {
		err = fmt.Errorf("%w: %w", f.Invalid, err)
	}
	return &model.CorruptionError{Path: path, Offset: offset, Err: err}
}

// Len returns the size of the header and its body, given at least the first Size bytes of a file.
func (f Format) Len(path string, b []byte) (int64, error) {
	switch {
	case len(b) < Size:
		return 0, f.Corrupt(path, 0, "the %s is truncated (%d bytes)", f.Name, len(b))
	case string(b[:4]) != f.Magic:
		return 0, f.Corrupt(path, 0, "not a %s", f.Name)
	}
	if version := binary.LittleEndian.Uint32(b[4:]); version < 1 || version > f.Newest {
		return 0, fmt.Errorf("%s: %w", path, unsupported(b))
	}
	return Size + int64(binary.LittleEndian.Uint32(b[8:])), nil
}

func unsupported(b []byte) error {
	return fmt.Errorf("unsupported version %d: %w", binary.LittleEndian.Uint32(b[4:]), model.ErrVersion)
}

// Decode verifies the header at the start of b and returns its body, which other data may follow.
func (f Format) Decode(path string, b []byte) ([]byte, error) {
	switch n, err := f.Len(path, b); {
	case err != nil:
		return nil, err
	case int64(len(b)) < n:
		return nil, f.Corrupt(path, int64(len(b)), "the %s is truncated", f.Name)
	case Checksum(b[:12], b[Size:n]) != binary.LittleEndian.Uint32(b[12:]):
		return nil, f.Corrupt(path, 12, "checksum mismatch")
	default:
		return b[Size:n], nil
	}
}

// DecodeFile is like Decode for a file that ends with the body. Every error is a *model.CorruptionError. If the
// checksum shows that only the version field has changed, the error does not wrap model.ErrVersion.
func (f Format) DecodeFile(path string, b []byte) ([]byte, error) {
	n, err := f.Len(path, b)
	if errors.Is(err, model.ErrVersion) {
		for version := range f.Newest {
			if slices.Equal(f.Encode(version+1, b[Size:])[8:], b[8:]) {
				return nil, f.Corrupt(path, 12, "checksum mismatch")
			}
		}
		return nil, f.Corrupt(path, 4, "%w", unsupported(b))
	}
	if err == nil && n != int64(len(b)) {
		return nil, f.Corrupt(path, 8, "the length in the header does not match the file size")
	}
	return f.Decode(path, b)
}
