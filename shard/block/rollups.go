package block

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"hash/crc32"
	"io"

	"github.com/strandline-db/strandline/shard/internal/storage"
	"github.com/strandline-db/strandline/shard/model"
	"github.com/strandline-db/strandline/wal/varint"
)

// A rollup file has one record per series of a block. See FORMAT.md.
const (
	rollupMagic      = "SLRU"
	rollupVersion    = 1
	rollupFooterSize = 36
	offsetsPerPage   = 512
	// Records up to this size are cached, because reading them costs more than decoding them.
	cachedRecord = 4 << 10
	// Consecutive records are read and cached in groups of groupRecords, unless they exceed groupBytes.
	groupRecords = 32
	groupBytes   = 24 << 10
)

var errOtherBlock = errors.New("the rollups belong to a different block")

// RollupWriter writes the rollup file of a block.
type RollupWriter struct {
	w      io.Writer
	block  *Reader
	series int
	sizes  []byte // one uvarint per record
	buf    []byte
}

// NewRollupWriter starts the rollup file of a loaded block.
func NewRollupWriter(w io.Writer, block *Reader) *RollupWriter {
	return &RollupWriter{w: w, block: block}
}

// Add writes the record of the next series. Every series must have one, which may be empty.
func (w *RollupWriter) Add(record []byte) error {
	w.buf = appendSection(w.buf[:0], append(binary.AppendUvarint(nil, uint64(w.series)), record...), nil)
	w.sizes = binary.AppendUvarint(w.sizes, uint64(len(w.buf)))
	w.series++
	_, err := w.w.Write(w.buf)
	return err
}

// Finish writes the offsets and the footer. grid is the grid of the rollups, in milliseconds.
func (w *RollupWriter) Finish(grid int64) error {
	series := w.series
	if series != w.block.meta.Series {
		return fmt.Errorf("%s: got rollups for %d of %d series", w.block.path, series, w.block.meta.Series)
	}
	identity, err := w.block.identity()
	if err != nil {
		return err
	}
	var out []byte
	var offset uint64
	sizes := varint.Reader{B: w.sizes}
	for first := 0; first < series; first += offsetsPerPage {
		w.buf = binary.LittleEndian.AppendUint64(w.buf[:0], offset)
		for range min(offsetsPerPage, series-first) {
			offset += sizes.Uvarint()
			w.buf = binary.LittleEndian.AppendUint64(w.buf, offset)
		}
		out = appendSection(out[:0], w.buf, nil)
		if _, err := w.w.Write(out); err != nil {
			return err
		}
	}
	out = binary.LittleEndian.AppendUint32(append(out[:0], rollupMagic...), rollupVersion)
	out = binary.LittleEndian.AppendUint64(out, offset)
	out = binary.LittleEndian.AppendUint32(out, uint32(series))
	out = binary.LittleEndian.AppendUint32(out, uint32(grid))
	out = binary.LittleEndian.AppendUint64(out, identity)
	_, err = w.w.Write(binary.LittleEndian.AppendUint32(out, crc32.Checksum(out, castagnoli)))
	return err
}

// identity returns the low 32 bits of the TOC's offset, and the TOC's checksum.
func (r *Reader) identity() (uint64, error) {
	var crc [crc32.Size]byte
	_, err := r.f.ReadAt(crc[:], r.toc.off+int64(r.toc.len)-crc32.Size)
	return uint64(uint32(r.blockTOCOffset())) | uint64(binary.LittleEndian.Uint32(crc[:]))<<32, err
}

// Rollups reads the rollup file of a block. It is safe for concurrent use.
type Rollups struct {
	Grid  int64 // milliseconds
	Bytes int64 // size of the file

	f       storage.Readable
	path    string
	cache   *Cache
	id      uint64 // in the cache
	offsets int64  // position of the first page of offsets
	series  uint32
	groups  recent[recordGroup]
}

// recordGroup locates consecutive records. It is immutable.
type recordGroup struct {
	*handle[recordGroup]        // for Rollups.groups
	first                uint32 // ordinal
	data                 []byte // the records as stored; nil if they are read individually
	offsets              [groupRecords + 1]uint64
}

// OpenRollups opens the block's rollup file, which shares the block's cache. A file that was written
// for a different block is reported as corrupt.
func (r *Reader) OpenRollups(s storage.Storage, path string) (*Rollups, error) {
	f, err := s.Open(r.f.ctx, path)
	if err != nil {
		return nil, err
	}
	x := &Rollups{Bytes: f.Size(), f: f, path: path, cache: r.cache, id: r.cache.newID()}
	if err := x.readFooter(r); err != nil {
		return nil, errors.Join(err, x.Close())
	}
	return x, nil
}

func (x *Rollups) corrupt(off int64, err error) error {
	return &model.CorruptionError{Path: x.path, Offset: off, Err: err}
}

func (x *Rollups) readFooter(block *Reader) error {
	at := x.Bytes - rollupFooterSize
	if at < 0 {
		return x.corrupt(0, io.ErrUnexpectedEOF)
	}
	var foot [rollupFooterSize]byte
	if _, err := x.f.ReadAt(block.f.ctx, foot[:], at); err != nil && !errors.Is(err, io.EOF) {
		return err
	}
	identity, err := block.identity()
	if err != nil {
		return err
	}
	le := binary.LittleEndian
	x.offsets, x.series, x.Grid = int64(le.Uint64(foot[8:])), le.Uint32(foot[16:]), int64(le.Uint32(foot[20:]))
	switch {
	case string(foot[:4]) != rollupMagic:
		return x.corrupt(at, errMagic)
	case crc32.Checksum(foot[:32], castagnoli) != le.Uint32(foot[32:]):
		return x.corrupt(at, errChecksum)
	case le.Uint32(foot[4:]) != rollupVersion:
		return x.corrupt(at, errVersion)
	case le.Uint64(foot[24:]) != identity:
		return x.corrupt(at, errOtherBlock)
	case x.offsets < 0 || x.offsets > at || x.Grid == 0:
		return x.corrupt(at, errFormat)
	}
	return nil
}

// Record returns the record of a series, which must not be modified. It may read into *buf, which it
// replaces if it is too small.
func (x *Rollups) Record(ctx context.Context, ord uint32, buf *[]byte) (_ []byte, err error) {
	if ord >= x.series {
		return nil, x.corrupt(x.offsets, errFormat)
	}
	first := ord / groupRecords * groupRecords
	g := x.groups.get(first)
	if g == nil || g.first != first {
		if g, err = load(ctx, x.cache, cacheKey{x.id, ^int64(first)}, func() (*recordGroup, int, error) { // negative, unlike offsets
			return x.readGroup(ctx, first, x.cache)
		}); err != nil {
			return nil, err
		}
		x.groups.put(first, g.handle)
	}
	return x.record(ctx, g, ord, buf, x.cache)
}

// readGroup returns the group that starts at an ordinal, and its size. cache is used for the offsets.
func (x *Rollups) readGroup(ctx context.Context, first uint32, cache *Cache) (*recordGroup, int, error) {
	pageFirst := first / offsetsPerPage * offsetsPerPage
	f, page := boundFile{x.f, ctx}, place{
		off: x.offsets + int64(first/offsetsPerPage)*(8*(offsetsPerPage+1)+sectionFixed),
		len: 8*(min(x.series-pageFirst, offsetsPerPage)+1) + sectionFixed,
	}
	offsets, err := load(ctx, cache, cacheKey{x.id, page.off}, func() ([]byte, int, error) {
		b, err := readPacked(f, x.path, page, nil)
		return b, cap(b), err
	})
	if err != nil {
		return nil, 0, err
	}
	g := &recordGroup{first: first}
	g.handle = newHandle(g)
	for i := range g.offsets {
		off := binary.LittleEndian.Uint64(offsets[1+8*(min(first+uint32(i), x.series)-pageFirst):])
		g.offsets[i] = off
		if off > uint64(x.offsets) || i > 0 && off-g.offsets[i-1] > maxSection {
			return nil, 0, x.corrupt(page.off, errFormat)
		}
	}
	if size := g.offsets[groupRecords] - g.offsets[0]; size <= groupBytes {
		g.data, err = readStored(f, x.path, place{int64(g.offsets[0]), uint32(size)}, nil)
	}
	return g, cap(g.data) + 8*len(g.offsets), err
}

// record verifies and returns a record of a group. cache, which may be nil, is used if the group has no data.
func (x *Rollups) record(ctx context.Context, g *recordGroup, ord uint32, buf *[]byte, cache *Cache) (b []byte, err error) {
	start, end := g.offsets[ord-g.first], g.offsets[ord-g.first+1]
	f, at := boundFile{x.f, ctx}, place{int64(start), uint32(end - start)}
	switch {
	case g.data != nil:
		b, err = checkSection(x.path, at.off, g.data[start-g.offsets[0]:][:at.len])
	case cache != nil && at.len >= sectionFixed && at.len <= cachedRecord:
		b, err = load(ctx, cache, cacheKey{x.id, at.off}, func() ([]byte, int, error) {
			b, err := readPacked(f, x.path, at, nil)
			return b, cap(b), err
		})
	default:
		b, err = readPacked(f, x.path, at, *buf)
		*buf = b
	}
	if err != nil {
		return nil, err
	}
	r := varint.Reader{B: b}
	if r.Byte() != sectionRaw || r.Uvarint() != uint64(ord) || r.Bad {
		return nil, x.corrupt(at.off, errFormat)
	}
	return r.B, nil
}

// Verify checks all checksums. It calls read with the size of each record, and stops if that fails.
func (x *Rollups) Verify(ctx context.Context, read func(bytes int) error) (err error) {
	var g *recordGroup
	var b, buf []byte
	offsets := NewCache(64 << 10) // empty, so that every page is read
	for ord := uint32(0); ord < x.series && err == nil; ord++ {
		if ord%groupRecords == 0 {
			if g, _, err = x.readGroup(ctx, ord, offsets); err != nil {
				return err
			}
		}
		if b, err = x.record(ctx, g, ord, &buf, nil); err == nil {
			err = read(len(b))
		}
	}
	return err
}

// Close closes the file. Concurrent and later reads fail.
func (x *Rollups) Close() error {
	x.cache.removeOwner(x.id)
	return x.f.Close()
}
