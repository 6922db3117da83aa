package header

import (
	"encoding/binary"
	"errors"
	"fmt"
	"hash/crc32"

	"github.com/strandline-db/strandline/shard/model"
)

// Size is the size of a header in bytes.
const Size = 16

// Format is a kind of file. Its versions are 1 to Newest.
type Format struct {
	Name, Magic string
	Newest      uint32
}

// Checksum returns the CRC32C of the concatenated parts.
func Checksum(parts ...[]byte) (crc uint32) {
	for _, b := range parts {
		crc = crc32.Update(crc, crc32.MakeTable(crc32.Castagnoli), b)
	}
	return crc
}

// Encode returns a header followed by body.
func (f Format) Encode(version uint32, body []byte) []byte {
	b := binary.LittleEndian.AppendUint32([]byte(f.Magic), version)
	b = binary.LittleEndian.AppendUint32(b, uint32(len(body)))
	return append(binary.LittleEndian.AppendUint32(b, Checksum(b, body)), body...)
}

// Len returns the size of the header and its body, given at least the first Size bytes of a file.
func (f Format) Len(path string, b []byte) (int64, error) {
	if len(b) < Size || string(b[:4]) != f.Magic {
		return 0, &model.CorruptionError{Path: path, Err: fmt.Errorf("truncated, or not a %s", f.Name)}
	}
	if version := binary.LittleEndian.Uint32(b[4:]); version < 1 || version > f.Newest {
		return 0, fmt.Errorf("%s has version %d: %w", path, version, model.ErrVersion)
	}
	return Size + int64(binary.LittleEndian.Uint32(b[8:])), nil
}

// Decode verifies the header at the start of b and returns its body, which other data may follow.
func (f Format) Decode(path string, b []byte) ([]byte, error) {
	switch n, err := f.Len(path, b); {
	case err != nil:
		return nil, err
	case int64(len(b)) < n:
		return nil, &model.CorruptionError{Path: path, Offset: int64(len(b)), Err: fmt.Errorf("the %s is truncated", f.Name)}
	case Checksum(b[:12], b[Size:n]) != binary.LittleEndian.Uint32(b[12:]):
		return nil, &model.CorruptionError{Path: path, Offset: 12, Err: errors.New("checksum mismatch")}
	default:
		return b[Size:n], nil
	}
}
