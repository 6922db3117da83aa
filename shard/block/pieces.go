package block

import (
	"encoding/binary"
	"errors"
	"hash/crc32"
	"io"

	"github.com/strandline-db/strandline/wal/varint"
)

// Long postings are compressed in pieces, so that a matcher reads and inflates those alone that it
// needs. A directory of them comes first, in a frame that zstd skips: to a reader that does not know
// of it the section is like any other. See FORMAT.md.
const (
	pieceSize      = 32 << 10
	directoryStart = "\x01\x50\x2a\x4d\x18" // sectionZstd, and the frame's magic number
	directoryHead  = len(directoryStart) + 4
)

// The cache key of decoded postings is their offset. Other data about them adds one of these to it. No other piece
// starts there, because a value and its postings take at least four bytes.
const (
	directoryKey = 1 + iota // see Reader.piecesOf
	unionKey                // see Reader.Has
	valuesKey               // see Reader.valuesOf
)

// piece is some values of a label with their postings.
type piece struct {
	place
	from  string // none of its values is less, and all before it are
	crc   uint32
	whole bool // it is a section
}

// piecesOf returns the pieces of a section of postings.
func (r *Reader) piecesOf(p place) ([]piece, error) {
	return cached(r, p.off+directoryKey, func() (pieces []piece, size int, err error) {
		pieces, err = r.readDirectory(p)
		for i := range pieces {
			size += 48 + len(pieces[i].from)
		}
		return pieces, size, err
	})
}

func (r *Reader) readDirectory(p place) ([]piece, error) {
	var head [directoryHead]byte
	if _, err := r.f.ReadAt(head[:], p.off); err != nil && !errors.Is(err, io.EOF) {
		return nil, err
	}
	if string(head[:len(directoryStart)]) != directoryStart { // if by damage, the section's checksum tells
		return []piece{{place: p, whole: true}}, nil
	}
	directory := place{p.off + int64(directoryHead), binary.LittleEndian.Uint32(head[len(directoryStart):])}
	if directory.len > p.len {
		return nil, r.corrupt(p.off, errFormat)
	}
	b, err := readSection(r.f, r.path, directory, r.dec)
	if err != nil {
		return nil, err
	}
	pieces := parseDirectory(b, directory.off+int64(directory.len), p.off+int64(p.len)-crc32.Size)
	if pieces == nil {
		return nil, r.corrupt(directory.off, errFormat)
	}
	return pieces, nil
}

// parseDirectory returns the pieces, which must fill the file from at to end; nil if it is malformed.
func parseDirectory(b []byte, at, end int64) (pieces []piece) {
	c := cursor{varint.Reader{B: b}}
	for len(c.B) > 0 {
		from, size, crc := string(c.Bytes()), uint32(c.Uvarint()), uint32(c.Uvarint())
		pieces = append(pieces, piece{place: place{at, size}, from: from, crc: crc})
		at += int64(size)
	}
	if c.Bad || at != end {
		return nil
	}
	return pieces
}

// readPiece reads, verifies and decompresses a piece.
func (r *Reader) readPiece(p *piece) ([]byte, error) {
	if p.whole {
		return readSection(r.f, r.path, p.place, r.dec)
	}
	packed := make([]byte, p.len)
	if _, err := r.f.ReadAt(packed, p.off); err != nil && !errors.Is(err, io.EOF) {
		return nil, err
	}
	if crc32.Checksum(packed, castagnoli) != p.crc {
		return nil, r.corrupt(p.off, errChecksum)
	}
	b, err := r.dec.DecodeAll(packed, nil)
	if err != nil {
		return nil, r.corrupt(p.off, err)
	}
	return b, nil
}
