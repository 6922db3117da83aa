package bucket

import (
	"encoding/json"
	"errors"
	"fmt"

	"github.com/klauspost/compress/s2"

	"github.com/strandline-db/strandline/shard/header"
	"github.com/strandline-db/strandline/shard/model"
)

const (
	// splitVersion marks the objects of a store whose shards have been split. Earlier releases would skip
	// them because of their shard count, and restore only the time before the split.
	firstVersion, splitVersion = 1, 2
	// incrementVersion marks a Meta that is an increment. Earlier releases would restore it as if it had all records.
	incrementVersion = 3

	// StandaloneNode is the node name of a standalone server.
	StandaloneNode = "standalone"
	// FrameBytes is the number of bytes at the start of an object that HeaderBytes requires.
	FrameBytes = header.Size
	// MaxBytes is the maximum size of a state, a segment or a Meta, and of any decompressed part of one.
	MaxBytes = 512 << 20
)

func frame() header.Format {
	return header.Format{Name: "Strandline backup object", Magic: "SLOB", Newest: incrementVersion}
}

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
	return frame().Encode(version, s2.EncodeBetter(nil, text)), nil
}

// HeaderBytes returns the size of an object's header, given at least its first FrameBytes bytes. A state
// or a Meta consists of only a header.
func HeaderBytes(key Key, b []byte) (int, error) {
	n, err := frame().Len(key.String(), b)
	if n > FrameBytes+MaxBytes {
		return 0, corrupt(key, 8, errors.New("invalid header length"))
	}
	return int(n), err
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
	body, err := frame().Decode(key.String(), b)
	if err != nil {
		return 0, err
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
