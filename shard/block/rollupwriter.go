package block

import (
	"encoding/binary"
	"fmt"
	"hash/crc32"
	"io"

	"github.com/klauspost/compress/zstd"

	"github.com/strandline-db/strandline/wal/varint"
)

// maxSmallRecord is the size in bytes up to which a record is compressed with its group. It is part of the format.
const maxSmallRecord = 1 << 10

// RollupWriter writes the rollup file of a block.
type RollupWriter struct {
	w      io.Writer
	block  *Reader
	series int
	ranges int    // that the offset pages will locate
	sizes  []byte // one uvarint per range
	buf    []byte

	enc *zstd.Encoder
	// These describe the group that is being filled.
	entries    []byte
	small      []byte
	shared     []byte
	largeBytes int
}

// NewRollupWriter starts the rollup file of a loaded block, in version 3 of the format.
func NewRollupWriter(w io.Writer, block *Reader) (*RollupWriter, error) {
	enc, err := newEncoder(zstd.SpeedDefault)
	if err != nil {
		return nil, err
	}
	return &RollupWriter{w: w, block: block, enc: enc}, nil
}

// Share stores data to which the next record and later ones can refer, and returns its location for Rollups.Shared.
func (w *RollupWriter) Share(data []byte) (group, offset uint32) {
	offset = uint32(len(w.shared))
	w.shared = appendBytes(w.shared, data)
	return uint32(w.series / groupRecords), offset
}

// Add writes the record of the next series. Every series must have one, which may be empty.
func (w *RollupWriter) Add(record []byte) error {
	ord := w.series
	w.series++
	if ord%groupRecords == 0 {
		w.entries = binary.AppendUvarint(w.entries, uint64(ord))
	}
	if len(record) <= maxSmallRecord {
		w.entries = binary.AppendUvarint(w.entries, uint64(len(record))<<1)
		w.small = append(w.small, record...)
	} else {
		size, err := w.writeRecord(ord, record)
		if err != nil {
			return err
		}
		w.entries = binary.AppendUvarint(w.entries, uint64(size)<<1|1)
		w.largeBytes += size
	}
	if w.series%groupRecords == 0 {
		return w.endGroup()
	}
	return nil
}

// writeRecord writes a record as a section of its own, and returns the stored size.
func (w *RollupWriter) writeRecord(ord int, record []byte) (int, error) {
	contents := append(binary.AppendUvarint(nil, uint64(ord)), record...)
	// A query decodes only a few columns of a record but decompresses all of it, so a small saving is not worth the time.
	w.buf = appendSection(w.buf[:0], contents, w.enc)
	if len(w.buf) <= len(contents)*3/4 {
		return w.w.Write(w.buf)
	}

	w.buf = appendSection(w.buf[:0], contents, nil)
	return w.w.Write(w.buf)
}

// endGroup writes the sections of the pending group, if there is one.
func (w *RollupWriter) endGroup() error {
	if len(w.entries) == 0 {
		return nil
	}
	body := append(w.entries, w.small...)
	w.buf = appendSection(w.buf[:0], body, w.enc)
	w.addRange(w.largeBytes)
	w.addRange(len(w.buf))

	start := len(w.buf)
	if len(w.shared) > 0 {
		w.buf = appendSection(w.buf, w.shared, w.enc)
	}
	w.addRange(len(w.buf) - start)

	w.entries = body[:0]
	w.shared = w.shared[:0]
	w.small = w.small[:0]
	w.largeBytes = 0
	_, err := w.w.Write(w.buf)
	return err
}

func (w *RollupWriter) addRange(size int) {
	w.sizes = binary.AppendUvarint(w.sizes, uint64(size))
	w.ranges++
}

// Finish writes the offsets and the footer. grid is the grid of the rollups, in milliseconds.
func (w *RollupWriter) Finish(grid int64) error {
	if w.series != w.block.meta.Series {
		return fmt.Errorf("%s: got rollups for %d of %d series", w.block.path, w.series, w.block.meta.Series)
	}
	identity, err := w.block.identity()
	if err != nil {
		return err
	}
	if err := w.endGroup(); err != nil {
		return err
	}
	offset, err := w.writeOffsets()
	if err != nil {
		return err
	}
	footer := binary.LittleEndian.AppendUint32([]byte(rollupMagic), sharingRollups)
	footer = binary.LittleEndian.AppendUint64(footer, offset)
	footer = binary.LittleEndian.AppendUint32(footer, uint32(w.series))
	footer = binary.LittleEndian.AppendUint32(footer, uint32(grid))
	footer = binary.LittleEndian.AppendUint64(footer, identity)
	_, err = w.w.Write(binary.LittleEndian.AppendUint32(footer, crc32.Checksum(footer, castagnoli)))
	return err
}

// writeOffsets writes the offset pages, and returns the offset of the first.
func (w *RollupWriter) writeOffsets() (offset uint64, _ error) {
	var section []byte
	sizes := varint.Reader{B: w.sizes}
	perPage := int(rangesPerPage(sharingRollups))
	for first := 0; first < w.ranges; first += perPage {
		w.buf = binary.LittleEndian.AppendUint64(w.buf[:0], offset)
		for range min(perPage, w.ranges-first) {
			offset += sizes.Uvarint()
			w.buf = binary.LittleEndian.AppendUint64(w.buf, offset)
		}
		section = appendSection(section[:0], w.buf, nil)
		if _, err := w.w.Write(section); err != nil {
			return 0, err
		}
	}
	return offset, nil
}
