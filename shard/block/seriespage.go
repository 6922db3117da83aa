package block

import (
	"fmt"
	"math"
	"math/bits"
	"slices"
	"sync"
	"unsafe"
	"weak"

	"github.com/strandline-db/strandline/shard/chunk"
	"github.com/strandline-db/strandline/wal/varint"
)

// seriesPage is a page of series, with prefix-compressed keys. It is immutable, unless a transient scan owns it.
type seriesPage struct {
	first               uint32 // ordinal
	lists               []byte // the number and the chunk list of each series, as stored
	series              []pageEntry
	suffixes            []byte
	absent              keySet // see withKeys
	keyBytes            int    // of all keys without compression
	*handle[seriesPage]        // for Reader.recentSeries
	// expanded has all keys without compression for as long as queries use them, so that they share one copy.
	expanded struct {
		sync.Mutex
		start weak.Pointer[byte]
	}
}

func newSeriesPage() *seriesPage {
	p := &seriesPage{}
	p.handle = newHandle(p)
	return p
}

// size returns the memory of the page in bytes.
func (p *seriesPage) size() int {
	return int(unsafe.Sizeof(*p)) + cap(p.suffixes) + cap(p.lists) + len(p.series)*int(unsafe.Sizeof(pageEntry{}))
}

// keySet has one bit per series of a page.
type keySet uint64

func keyOf(ord uint32) keySet { return 1 << (ord % seriesPerPage) }

// withKeys returns a copy of a complete page that has only some of its keys.
func (p *seriesPage) withKeys(keys keySet) *seriesPage {
	out := newSeriesPage()
	out.first = p.first
	out.lists = p.lists
	out.series = slices.Clone(p.series)
	out.absent = ^keys
	var key, previous, suffixes []byte
	var last uint8
	for i := range out.series {
		if keys&keyOf(uint32(i)) == 0 {
			out.placeKey(&out.series[i], 0, 0, 0, 0)
			continue
		}
		e := &p.series[i]
		key = slices.Grow(key[:0], e.keyLen())[:e.keyLen()]
		p.copyKey(key, e)
		shared := 0
		for shared < min(len(key), len(previous)) && key[shared] == previous[shared] {
			shared++
		}
		out.placeKey(&out.series[i], last, shared, len(suffixes), len(key))
		suffixes = append(suffixes, key[shared:]...)
		key, previous = previous, key
		last = uint8(i)
	}
	out.suffixes = slices.Clone(suffixes)
	return out
}

// placeKey records where the next key of the page is. It shares a prefix with the key of the entry previous, and the
// rest starts at an offset in suffixes.
func (p *seriesPage) placeKey(e *pageEntry, previous uint8, shared, offset, length int) {
	e.shared = uint32(shared)
	e.suffix = uint32(offset)
	e.key = uint32(p.keyBytes)
	p.keyBytes += length
	e.keyEnd = uint32(p.keyBytes)
	e.parent = previous
	for shared > 0 && p.series[e.parent].shared >= e.shared {
		e.parent = p.series[e.parent].parent
	}
}

// pageEntry has all that a selection needs to know about a series.
type pageEntry struct {
	hash         uint64
	minT, maxT   int64
	key, keyEnd  uint32 // offsets in seriesPage.expanded
	shared       uint32 // length of the prefix that the key shares with the previous one
	suffix, list uint32 // offsets in seriesPage.suffixes and lists
	parent       uint8  // the last earlier entry with a shorter prefix, whose suffix has the end of this prefix
	gapBits      uint8  // bit length of the longest time between chunks, or more
	downsampled  bool
	exemplars    bool
}

func (e *pageEntry) keyLen() int { return int(e.keyEnd - e.key) }

// copyKey fills dst, which has the length of the key of e, from back to front.
func (p *seriesPage) copyKey(dst []byte, e *pageEntry) {
	for len(dst) > 0 {
		copy(dst[e.shared:], p.suffixes[e.suffix:])
		dst = dst[:e.shared]
		e = &p.series[e.parent]
	}
}

// expandedKeys returns all keys without compression. Unless create is set, it returns nil if they are not in memory.
func (p *seriesPage) expandedKeys(create bool) []byte {
	p.expanded.Lock()
	defer p.expanded.Unlock()
	if start := p.expanded.start.Value(); start != nil {
		return unsafe.Slice(start, p.keyBytes)
	}
	if !create || p.keyBytes == 0 {
		return nil
	}
	keys := make([]byte, p.keyBytes)
	for i := range p.series {
		e := &p.series[i]
		p.copyKey(keys[e.key:e.keyEnd], e)
	}
	p.expanded.start = weak.Make(&keys[0])
	return keys
}

func (p *seriesPage) has(ord uint32) bool { return ord-p.first < uint32(len(p.series)) }

// list returns the bytes that start with the list of series ord.
func (p *seriesPage) list(ord uint32) []byte { return p.lists[p.series[ord-p.first].list:] }

// decodeList returns the number of a series, and appends its chunks to metas.
func decodeList(list []byte, metas []ChunkMeta, stats bool) (no uint64, _ []ChunkMeta, ok bool) {
	c := cursor{varint.Reader{B: list}}
	no = c.Uvarint()
	metas = c.chunks(metas, stats)
	return no, metas, !c.Bad
}

// seriesPage returns the page of series ord, through the shared cache if keep is set. The page can lack keys, unless
// fresh reports that it was read from the file.
func (r *Reader) seriesPage(ord uint32, keep bool) (page *seriesPage, fresh bool, err error) {
	if page = r.recentSeries.get(ord / seriesPerPage); page != nil && page.has(ord) {
		return page, false, nil
	}
	n, err := r.pageOf(ord)
	if err != nil {
		return nil, false, err
	}
	var cache *Cache
	if keep {
		cache = r.cache
	}
	page, err = load(r.f.ctx, cache, r.partKey(seriesPagePart, n), func() (*seriesPage, int, error) {
		fresh = true
		return r.readSeriesPage(n, newSeriesPage())
	})
	if err == nil {
		r.recentSeries.put(uint32(n), page.handle)
	}
	return page, fresh, err
}

// peekSeriesPage returns page n from the cache, where it may lack keys. Otherwise it decodes the page into scratch, and
// does not cache it.
func (r *Reader) peekSeriesPage(n int, scratch *seriesPage) (*seriesPage, error) {
	if page, cached := r.cache.peek(r.partKey(seriesPagePart, n)).(*seriesPage); cached {
		return page, nil
	}
	page, _, err := r.readSeriesPage(n, scratch)
	return page, err
}

// replaceSeriesPage caches another version of a page.
func (r *Reader) replaceSeriesPage(p *seriesPage) {
	n := p.first / seriesPerPage
	key := r.partKey(seriesPagePart, int(n))
	r.cache.removeKey(key)
	r.cache.put(newEntry(indexClassOf(r.f.ctx), key, p, p.size()))
	r.recentSeries.put(n, p.handle)
}

// pageOf returns the number of the page that has series ord.
func (r *Reader) pageOf(ord uint32) (int, error) {
	if err := r.Load(); err != nil {
		return 0, err
	}
	if int64(ord) >= int64(r.meta.Series) {
		return 0, fmt.Errorf("%s: series %d does not exist", r.path, ord)
	}
	return int(ord / seriesPerPage), nil
}

// readSeriesPage decodes page n into p, and returns p and its size in bytes.
func (r *Reader) readSeriesPage(n int, p *seriesPage) (*seriesPage, int, error) {
	s, err := r.segmentOf(seriesTablePart, n)
	if err != nil {
		return nil, 0, err
	}
	b, buf, err := r.readPooled(s.at(n))
	if err != nil {
		return nil, 0, err
	}
	defer r.cache.recycle(buf)
	if !p.decode(b, min(seriesPerPage, r.meta.Series-n*seriesPerPage)) {
		return nil, 0, r.corrupt(s.at(n).off, errFormat)
	}
	p.first = uint32(n * seriesPerPage)
	return p, p.size(), nil
}

// decode replaces p with a page of n series, and reports whether that is well-formed. p does not alias b.
func (p *seriesPage) decode(b []byte, n int) bool {
	if uint64(len(b)) > math.MaxUint32 {
		return false
	}
	var suffixes, lists [seriesPerPage][]byte
	var suffixBytes, listBytes int
	p.keyBytes = 0
	metas := make([]ChunkMeta, 0, 16)
	key := make([]byte, 0, 1024)
	c := cursor{varint.Reader{B: b}}
	p.series = slices.Grow(p.series[:0], n)[:n]
	for i := range n {
		shared := c.Uvarint()
		suffixes[i] = c.Bytes()
		rest := c.B
		c.Uvarint() // the series number
		metas = c.chunks(metas[:0], false)
		if c.Bad || shared > uint64(len(key)) {
			return false
		}
		key = append(key[:shared], suffixes[i]...)
		lists[i] = rest[:len(rest)-len(c.B)]
		e := summarize(metas)
		e.hash = HashKey(key)
		p.placeKey(&e, uint8(max(i-1, 0)), int(shared), suffixBytes, len(key))
		suffixBytes += len(suffixes[i])
		e.list = uint32(listBytes)
		listBytes += len(lists[i])
		p.series[i] = e
	}
	p.suffixes = slices.Grow(p.suffixes[:0], suffixBytes)
	p.lists = slices.Grow(p.lists[:0], listBytes)
	for i := range n {
		p.suffixes = append(p.suffixes, suffixes[i]...)
		p.lists = append(p.lists, lists[i]...)
	}
	return uint64(p.keyBytes) <= math.MaxUint32
}

// summarize returns the fields of an entry that describe its chunks.
func summarize(metas []ChunkMeta) pageEntry {
	e := pageEntry{minT: math.MaxInt64, maxT: math.MinInt64}
	for i := range metas {
		m := &metas[i]
		if gap := max(m.MinT, e.minT) - min(m.MaxT, e.maxT); i > 0 && (m.MinT > e.maxT || m.MaxT < e.minT) {
			e.gapBits = max(e.gapBits, uint8(bits.Len64(uint64(gap))))
		}
		e.minT = min(e.minT, m.MinT)
		e.maxT = max(e.maxT, m.MaxT)
		e.downsampled = e.downsampled || m.Kind == chunk.Downsampled
		e.exemplars = e.exemplars || m.Kind == chunk.Exemplars
	}
	return e
}

// chunks decodes the list of a series' chunks.
func (c *cursor) chunks(metas []ChunkMeta, stats bool) []ChunkMeta {
	var prevT int64
	var prevPage uint64
	for n := c.Count(); n > 0 && !c.Bad; n-- {
		var u [6]uint64
		b, at := c.B, 1 // after the kind
		for i := range u {
			u[i], at = varint.UvarintAt(b, at)
		}
		minT := prevT + (int64(u[0]>>1) ^ -int64(u[0]&1))
		maxT, count, off, size := minT+int64(u[1]), u[2], u[4], u[5]
		prevT = maxT
		prevPage = prevPage + u[3]
		if at > len(b) || maxT < minT || count == 0 || count > math.MaxInt32 || prevPage > math.MaxUint32 || off > maxSection || size > maxSection {
			c.Fail()
			break
		}
		metas = append(metas, ChunkMeta{})
		m := &metas[len(metas)-1]
		m.Kind = chunk.Kind(b[0])
		m.MinT = minT
		m.MaxT = maxT
		m.Count = int(count)
		m.page = uint32(prevPage)
		m.off = uint32(off)
		m.len = uint32(size)
		c.B = b[at:]
		if m.Kind == chunk.Floats {
			c.stats(m, stats)
		}
	}
	return metas
}

// stats decodes the statistics of a chunk, or passes over them.
func (c *cursor) stats(m *ChunkMeta, wanted bool) {
	var err error
	if wanted {
		m.Stats, c.B, err = chunk.ReadStats(c.B)
	} else {
		c.B, err = chunk.SkipStats(c.B)
	}
	if err != nil {
		c.Bad = true
	}
}
