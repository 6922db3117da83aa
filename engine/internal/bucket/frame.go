package bucket

import (
	"encoding/binary"
	"encoding/json"
	"errors"
	"fmt"
	"hash/crc32"
	"slices"

	"github.com/klauspost/compress/s2"

	"github.com/strandline-db/strandline/shard/model"
)

const (
	magic = "SLOB"
	// splitVersion marks the objects of a store whose shards have been split. Earlier releases would skip
	// them because of their shard count, and restore only the time before the split.
	firstVersion, splitVersion = 1, 2

	// FrameBytes is the number of bytes at the start of an object that HeaderBytes requires.
	FrameBytes = 16
	// MaxBytes is the maximum size of a state, a segment or a Meta, and of any decompressed part of one.
	MaxBytes = 512 << 20
)

var castagnoli = crc32.MakeTable(crc32.Castagnoli)

func corrupt(key Key, offset int64, err error) error {
	return &model.CorruptionError{Path: key.String(), Offset: offset, Err: err}
}

// encodeHeader returns the frame and the compressed JSON of v.
func encodeHeader(version uint32, v any) ([]byte, error) {
	text, err := json.Marshal(v)
	if err != nil {
		return nil, err
	}
	if len(text) > MaxBytes {
		return nil, fmt.Errorf("the object has %d bytes, more than the maximum of %d", len(text), MaxBytes)
	}
	return frame(version, s2.EncodeBetter(nil, text)), nil
}

func frame(version uint32, body []byte) []byte {
	b := binary.LittleEndian.AppendUint32([]byte(magic), version)
	b = binary.LittleEndian.AppendUint32(b, uint32(len(body)))
	b = binary.LittleEndian.AppendUint32(b, crc32.Update(crc32.Checksum(b, castagnoli), castagnoli, body))
	return append(b, body...)
}

// HeaderBytes returns the size of an object's header, given at least its first FrameBytes bytes. A state
// or a Meta consists of only a header.
func HeaderBytes(key Key, b []byte) (int, error) {
	switch {
	case len(b) < FrameBytes:
		return 0, corrupt(key, 0, errTruncated)
	case string(b[:4]) != magic:
		return 0, corrupt(key, 0, errors.New("not a Strandline backup object"))
	case !slices.Contains([]uint32{firstVersion, splitVersion}, binary.LittleEndian.Uint32(b[4:])):
		return 0, fmt.Errorf("%s has version %d: %w", key, binary.LittleEndian.Uint32(b[4:]), model.ErrVersion)
	case binary.LittleEndian.Uint32(b[8:]) > MaxBytes:
		return 0, corrupt(key, 8, errors.New("invalid header length"))
	}
	return FrameBytes + int(binary.LittleEndian.Uint32(b[8:])), nil
}

var (
	errTruncated = errors.New("the object is truncated")
	errChecksum  = errors.New("checksum mismatch")
)

// decodeHeader decodes the header at the start of b into v, whose field stored must then equal key.
func decodeHeader(key Key, b []byte, v any, stored *Key) (size int, err error) {
	if size, err = HeaderBytes(key, b); err != nil {
		return 0, err
	}
	if len(b) < size {
		return 0, corrupt(key, int64(len(b)), errTruncated)
	}
	body := b[FrameBytes:size]
	if crc32.Update(crc32.Checksum(b[:12], castagnoli), castagnoli, body) != binary.LittleEndian.Uint32(b[12:]) {
		return 0, corrupt(key, 12, errChecksum)
	}
	text, err := decompress(nil, body)
	if err == nil {
		err = json.Unmarshal(text, v)
	}
	if err == nil && *stored != key {
		err = fmt.Errorf("the object was written as %s", stored)
	}
	if err != nil {
		return 0, corrupt(key, FrameBytes, err)
	}
	return size, nil
}

func decompress(dst, b []byte) ([]byte, error) {
	if n, err := s2.DecodedLen(b); err != nil || n > MaxBytes {
		return nil, errors.New("invalid length of compressed data")
	}
	return s2.Decode(dst[:cap(dst)], b)
}
