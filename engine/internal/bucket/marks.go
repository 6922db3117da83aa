package bucket

import (
	"encoding/binary"
	"errors"
	"hash/crc32"
	"maps"
	"slices"

	"github.com/strandline-db/strandline/shard/header"
	"github.com/strandline-db/strandline/shard/model"
)

const marksMagic, markSize = "SLGM", 12

// Marks maps the hash of each unused object's key to the pass of the garbage collector that first found
// it unused. See Garbage collection in FORMAT.md.
type Marks map[uint64]uint32

// Encode returns the contents of the object.
func (m Marks) Encode() []byte {
	b := append(make([]byte, 0, len(marksMagic)+markSize*len(m)+crc32.Size), marksMagic...)
	for _, hash := range slices.Sorted(maps.Keys(m)) {
		b = binary.LittleEndian.AppendUint32(binary.LittleEndian.AppendUint64(b, hash), m[hash])
	}
	return binary.LittleEndian.AppendUint32(b, header.Checksum(b))
}

// DecodeMarks is the inverse of Marks.Encode. It fails with a model.CorruptionError.
func DecodeMarks(key Key, b []byte) (Marks, error) {
	end := len(b) - crc32.Size
	if end < len(marksMagic) || string(b[:len(marksMagic)]) != marksMagic || (end-len(marksMagic))%markSize != 0 ||
		header.Checksum(b[:end]) != binary.LittleEndian.Uint32(b[end:]) {
		return nil, &model.CorruptionError{Path: key.String(), Err: errors.New("invalid magic number, size or checksum")}
	}
	m := make(Marks, end/markSize)
	for mark := range slices.Chunk(b[len(marksMagic):end], markSize) {
		m[binary.LittleEndian.Uint64(mark)] = binary.LittleEndian.Uint32(mark[8:])
	}
	return m, nil
}
