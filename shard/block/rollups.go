package block

import (
	"context"
	"encoding/binary"
	"errors"
	"hash/crc32"
	"io"

	"github.com/klauspost/compress/zstd"

	"github.com/strandline-db/strandline/shard/internal/storage"
	"github.com/strandline-db/strandline/shard/model"
)

// A rollup file has one record per series of a block. See FORMAT.md.
const (
	rollupMagic      = "SLRU"
	rollupFooterSize = 36
	// Consecutive records are read and cached in groups of this many, except for the large ones.
	groupRecords = 32
	// Large records up to this size are cached, because reading them costs more than decoding them.
	cachedRecord = 4 << 10
)

// The versions of the rollup file.
const (
	plainRollups      = 1 // every record is a section
	compressedRollups = 2 // the small records of a group are one compressed section
	sharingRollups    = 3 // records can refer to shared data, and large ones can be compressed
)

// rangesPerGroup returns the number of ranges of the file that a group of records has, in version 2 or 3.
func rangesPerGroup(version uint32) uint32 {
	if version == sharingRollups {
		return 3
	}
	return 2
}

// rangesPerPage returns the number of ranges that an offset page locates. No group spans two pages.
func rangesPerPage(version uint32) uint32 { return 512 - 512%rangesPerGroup(version) }

var errOtherBlock = errors.New("the rollups belong to a different block")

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
	dec     *zstd.Decoder
	cache   *Cache
	id      uint64 // in the cache
	offsets int64  // position of the first page of offsets
	series  uint32
	version uint32
	groups  recent[recordGroup]
	shared  recent[sharedSection]
}

// CanShare reports whether the file has version 3, in which records can refer to shared data.
func (x *Rollups) CanShare() bool { return x.version == sharingRollups }

// OpenRollups opens the block's rollup file, which shares the block's cache. A file that was written
// for a different block is reported as corrupt.
func (r *Reader) OpenRollups(s storage.Storage, path string) (*Rollups, error) {
	f, err := s.Open(r.f.ctx, path)
	if err != nil {
		return nil, err
	}
	x := &Rollups{Bytes: f.Size(), f: f, path: path, dec: r.dec, cache: r.cache, id: r.cache.newID()}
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
	x.version = le.Uint32(foot[4:])
	x.offsets = int64(le.Uint64(foot[8:]))
	x.series = le.Uint32(foot[16:])
	x.Grid = int64(le.Uint32(foot[20:]))
	switch {
	case string(foot[:4]) != rollupMagic:
		return x.corrupt(at, errMagic)
	case crc32.Checksum(foot[:32], castagnoli) != le.Uint32(foot[32:]):
		return x.corrupt(at, errChecksum)
	case x.version < plainRollups || x.version > sharingRollups:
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

// record returns a record of a group. cache, which may be nil, is used for a large one.
func (x *Rollups) record(ctx context.Context, g *recordGroup, ord uint32, buf *[]byte, cache *Cache) (b []byte, err error) {
	i := ord - g.first
	if g.offsets[i] == g.offsets[i+1] {
		return g.data[g.bounds[i]:g.bounds[i+1]], nil
	}
	f := boundFile{x.f, ctx}
	at := place{int64(g.offsets[i]), uint32(g.offsets[i+1] - g.offsets[i])}
	if cache != nil && at.len >= sectionFixed && at.len <= cachedRecord {
		b, err = load(ctx, cache, cacheKey{x.id, at.off}, func() ([]byte, int, error) {
			b, err := readSection(f, x.path, at, x.dec)
			return b, cap(b), err
		})
	} else {
		b, err = x.readLargeRecord(f, at, buf)
	}
	if err != nil {
		return nil, err
	}
	return x.recordIn(b, ord, at.off)
}

// readLargeRecord is readSection into *buf, which it replaces if it is too small.
func (x *Rollups) readLargeRecord(f boundFile, at place, buf *[]byte) ([]byte, error) {
	stored, err := readPacked(f, x.path, at, *buf)
	if err != nil {
		return nil, err
	}
	*buf = stored
	if stored[0] == sectionRaw {
		return stored[1:], nil
	}
	if stored[0] != sectionZstd {
		return nil, x.corrupt(at.off, errFormat)
	}

	// The contents follow the stored bytes, so that one buffer is enough.
	both, err := x.dec.DecodeAll(stored[1:], stored)
	if err != nil {
		return nil, x.corrupt(at.off, err)
	}
	*buf = both
	return both[len(stored):], nil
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
			if err := x.verifyShared(ctx, ord/groupRecords, offsets, read); err != nil {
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
