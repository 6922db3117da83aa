package block

import (
	"context"
	"encoding/binary"
	"unsafe"

	"github.com/strandline-db/strandline/wal/varint"
)

// maxPlainGroup is the size in bytes up to which the records of a group are read together in version 1.
const maxPlainGroup = 24 << 10

// recordGroup has the small ones of some consecutive rollup records, and locates the others. It is immutable.
type recordGroup struct {
	*handle[recordGroup]        // for Rollups.groups
	first                uint32 // ordinal
	// offsets delimit the section of each record in the file. If that range is empty, bounds delimit the record in data.
	offsets [groupRecords + 1]uint64
	bounds  [groupRecords + 1]uint32
	data    []byte
}

// groupCount returns the number of groups that have some records.
func groupCount(records uint32) uint32 { return (records + groupRecords - 1) / groupRecords }

// readGroup returns the group that starts at an ordinal, and its size in bytes. cache is used for the offset pages.
func (x *Rollups) readGroup(ctx context.Context, first uint32, cache *Cache) (*recordGroup, int, error) {
	g := &recordGroup{first: first}
	g.handle = newHandle(g)
	read := x.readCompressedGroup
	if x.version == plainRollups {
		read = x.readPlainGroup
	}
	if err := read(ctx, g, cache); err != nil {
		return nil, 0, err
	}
	return g, int(unsafe.Sizeof(*g)) + cap(g.data), nil
}

// readOffsets fills dst with the offsets that delimit consecutive ranges of the file, of which there are total. They must be
// in one offset page. The ranges after the last are empty.
func (x *Rollups) readOffsets(ctx context.Context, dst []uint64, first, total uint32, cache *Cache) error {
	perPage := rangesPerPage(x.version)
	pageFirst := first / perPage * perPage
	page := place{
		off: x.offsets + int64(first/perPage)*int64(8*(perPage+1)+sectionFixed),
		len: 8*(min(total-pageFirst, perPage)+1) + sectionFixed,
	}
	offsets, err := load(ctx, cache, cacheKey{x.id, page.off}, func() ([]byte, int, error) {
		b, err := readPacked(boundFile{x.f, ctx}, x.path, page, nil)
		return b, cap(b), err
	})
	if err != nil {
		return err
	}
	for i := range dst {
		dst[i] = binary.LittleEndian.Uint64(offsets[1+8*(min(first+uint32(i), total)-pageFirst):])
		if dst[i] > uint64(x.offsets) || i > 0 && dst[i]-dst[i-1] > maxSection {
			return x.corrupt(page.off, errFormat)
		}
	}
	return nil
}

// readPlainGroup reads a group of version 1.
func (x *Rollups) readPlainGroup(ctx context.Context, g *recordGroup, cache *Cache) error {
	if err := x.readOffsets(ctx, g.offsets[:], g.first, x.series, cache); err != nil {
		return err
	}
	records := min(groupRecords, x.series-g.first)
	for i := range records {
		if g.offsets[i] == g.offsets[i+1] {
			return x.corrupt(int64(g.offsets[i]), errFormat)
		}
	}
	start := g.offsets[0]
	size := g.offsets[groupRecords] - start
	if size > maxPlainGroup {
		return nil
	}
	stored, err := readStored(boundFile{x.f, ctx}, x.path, place{int64(start), uint32(size)}, nil)
	if err != nil {
		return err
	}
	g.data = stored[:0] // Each record is shorter than its section.
	for i := range records {
		off := int64(g.offsets[i])
		section, err := checkSection(x.path, off, stored[g.offsets[i]-start:g.offsets[i+1]-start])
		if err != nil {
			return err
		}
		if section[0] != sectionRaw {
			return x.corrupt(off, errFormat)
		}
		record, err := x.recordIn(section[1:], g.first+i, off)
		if err != nil {
			return err
		}
		g.data = append(g.data, record...)
		g.bounds[i+1] = uint32(len(g.data))
	}
	clear(g.offsets[:])
	return nil
}

// readGroupOffsets fills dst with the offsets of a group in version 2 or 3: those of its large records, of the section with
// the others, of its shared section, and of its end. dst may omit the later ones.
func (x *Rollups) readGroupOffsets(ctx context.Context, dst []uint64, group uint32, cache *Cache) error {
	ranges := rangesPerGroup(x.version)
	return x.readOffsets(ctx, dst, group*ranges, groupCount(x.series)*ranges, cache)
}

// readCompressedGroup reads a group of version 2 or 3.
func (x *Rollups) readCompressedGroup(ctx context.Context, g *recordGroup, cache *Cache) error {
	var offsets [3]uint64
	if err := x.readGroupOffsets(ctx, offsets[:], g.first/groupRecords, cache); err != nil {
		return err
	}
	at := place{int64(offsets[1]), uint32(offsets[2] - offsets[1])}
	b, err := readSection(boundFile{x.f, ctx}, x.path, at, x.dec)
	if err != nil {
		return err
	}
	records := min(groupRecords, x.series-g.first)
	g.offsets[0] = offsets[0]
	if !g.decode(b, records) || g.offsets[records] != offsets[1] {
		return x.corrupt(at.off, errFormat)
	}
	return nil
}

// decode sets the fields after first and offsets[0] from the section of a group, and reports whether that is well-formed.
func (g *recordGroup) decode(b []byte, records uint32) bool {
	r := varint.Reader{B: b}
	if r.Uvarint() != uint64(g.first) {
		return false
	}
	for i := range records {
		entry := r.Uvarint()
		size := entry >> 1
		g.offsets[i+1] = g.offsets[i]
		g.bounds[i+1] = g.bounds[i]
		switch {
		case entry&1 == 0 && size <= maxSmallRecord:
			g.bounds[i+1] += uint32(size)
		case entry&1 == 1 && size >= sectionFixed && size <= maxSection:
			g.offsets[i+1] += size
		default:
			return false
		}
	}
	g.data = r.B
	return !r.Bad && len(g.data) == int(g.bounds[records])
}

// recordIn returns the record in the contents of a section, which is stored at off and must be that of a series.
func (x *Rollups) recordIn(section []byte, ord uint32, off int64) ([]byte, error) {
	r := varint.Reader{B: section}
	if r.Uvarint() != uint64(ord) || r.Bad {
		return nil, x.corrupt(off, errFormat)
	}
	return r.B, nil
}
