package block

import (
	"math"
	"math/bits"
	"slices"
	"unsafe"

	"github.com/strandline-db/strandline/shard/internal/prefetch"
	"github.com/strandline-db/strandline/shard/model"
)

// HashKey returns a hash of a series key that is valid only in this process.
func HashKey(key []byte) uint64 { return model.Fingerprint(key) }

// Scan finds series by ordinal, most efficiently in ascending order. It is not safe for concurrent use.
type Scan struct {
	// The current series. Key must not be modified and stays valid. Chunks is valid until the next Seek.
	Key         []byte
	Hash        uint64 // HashKey(Key)
	List        ChunkList
	Downsampled bool        // it has a chunk of that kind
	No          uint64      // its number in the shard; set by Seek and DecodeChunks
	Chunks      []ChunkMeta // without statistics; set by Seek and DecodeChunks

	r        *Reader
	keep     bool // pages go into the cache
	page     *seriesPage
	own      *seriesPage // if set, every page is decoded into it
	keys     []byte      // the buffer to which expanded keys are appended
	borrowed []byte      // see BorrowKey

	fresh     bool   // this scan has read page from the file, and may trim it
	requested keySet // the keys of page that scans have requested

	keptPage        *seriesPage // of the last call of KeepKey
	shared          []byte      // its expanded keys; nil if KeepKey copies them
	kept, keptPages int         // bytes that KeepKey has returned, and bytes of all keys in their pages
}

// maxKeyBuffer limits the memory that one key can retain, unless the key is longer.
const maxKeyBuffer = 16 << 10

// ChunkList identifies the list of a series' chunks.
type ChunkList struct {
	// page, if set, saves a lookup in the cache. It does not keep the page in memory once the cache has evicted it.
	page   *handle[seriesPage]
	ord    uint32
	offset uint32 // in seriesPage.lists; valid if page is set
}

// Prefetch starts loading the list into the CPU cache, if its page is in memory.
func (l ChunkList) Prefetch() {
	const usualBytes = 64
	if l.page == nil {
		return
	}
	if page := l.page.strong.Load(); page != nil {
		prefetch.Head(page.lists[l.offset:], usualBytes)
	}
}

// ListOf returns the ChunkList of series ord.
func ListOf(ord uint32) ChunkList { return ChunkList{ord: ord} }

// CountPages returns the number of series pages that contain the given ordinals, which must be sorted.
func CountPages(ords []uint32) (pages int) {
	for i, ord := range ords {
		if i == 0 || ord/seriesPerPage != ords[i-1]/seriesPerPage {
			pages++
		}
	}
	return pages
}

// Scan begins a scan that passes the series once, and so leaves nothing in the cache.
func (r *Reader) Scan() *Scan { return &Scan{r: r} }

// CachedScan begins a scan of series that will be looked at again.
func (r *Reader) CachedScan() *Scan { return &Scan{r: r, keep: true} }

// TransientScan begins a scan that reuses its memory for all pages. Key is valid only until the next Seek or Locate,
// and KeepKey must not be called.
func (r *Reader) TransientScan() *Scan { return &Scan{r: r, own: &seriesPage{}} }

// Seek moves to series ord.
func (s *Scan) Seek(ord uint32) error {
	if err := s.Locate(ord); err != nil {
		return err
	}
	if n := ord / seriesPerPage; s.own == nil && s.r.recentSeries.slot(n) < 0 {
		s.r.recentSeries.put(n, s.page.handle) // Other scans have displaced the page, which Reader.Chunks will need.
	}
	s.DecodeChunks()
	return nil
}

// DecodeChunks sets No and Chunks after Locate or Peek.
func (s *Scan) DecodeChunks() {
	no, chunks, _ := decodeList(s.page.list(s.List.ord), s.Chunks[:0], false) // seriesPage.decode has checked the list
	s.No = no
	s.Chunks = chunks
}

// Locate is Seek without No and Chunks.
func (s *Scan) Locate(ord uint32) error {
	if err := s.Peek(ord); err != nil {
		return err
	}
	s.requested = math.MaxUint64 // The caller probably needs the other keys too.
	if err := s.LoadKey(); err != nil {
		return err
	}
	s.expandKey()
	return nil
}

// LoadKey must be called between Peek and BorrowKey or KeepKey. It reads the page again if the cache lacks the key.
func (s *Scan) LoadKey() error {
	s.requested |= keyOf(s.List.ord)
	if s.page.absent&keyOf(s.List.ord) == 0 {
		return nil
	}
	page, _, err := s.r.readSeriesPage(int(s.List.ord/seriesPerPage), newSeriesPage())
	if err != nil {
		return err
	}
	s.requested |= ^s.page.absent
	s.page = page
	// A job that passes all series must not replace the pages of queries.
	s.fresh = s.keep && indexClassOf(s.r.f.ctx) == indexClass
	if s.fresh {
		s.r.replaceSeriesPage(page)
	} else {
		page.release(nil)
	}
	return nil
}

// TrimPage removes the keys that no scan has requested from the cached copy of the current page. They are most of its
// size, and a query needs a key only from the first of the head and the blocks that has the series. Moving to another
// page calls it automatically.
func (s *Scan) TrimPage() {
	if s.keep && s.fresh && bits.OnesCount64(uint64(s.requested)) <= len(s.page.series)/2 {
		s.r.replaceSeriesPage(s.page.withKeys(s.requested))
	}
	s.fresh = false
}

// Peek is Locate without Key. It decodes and copies nothing if the page is cached.
func (s *Scan) Peek(ord uint32) error {
	if s.page == nil || !s.page.has(ord) {
		if err := s.loadPage(ord); err != nil {
			return err
		}
	}
	if ord != s.List.ord {
		s.Key = nil
	}
	e := &s.page.series[ord%seriesPerPage]
	s.Hash = e.hash
	s.List = ChunkList{page: s.page.handle, ord: ord, offset: e.list}
	s.Downsampled = e.downsampled
	return nil
}

// expandKey sets Key, unless it is set.
func (s *Scan) expandKey() {
	if s.Key != nil {
		return
	}
	if s.own != nil {
		s.keys = s.keys[:0]
	}
	e := &s.page.series[s.List.ord%seriesPerPage]
	size := e.keyLen()
	if size > cap(s.keys)-len(s.keys) {
		s.keys = make([]byte, 0, max(size, min(2*cap(s.keys), maxKeyBuffer)))
	}
	start := len(s.keys)
	s.keys = s.keys[:start+size]
	s.Key = slices.Clip(s.keys[start:])
	s.page.copyKey(s.Key, e)
}

// loadPage moves to the page of series ord.
func (s *Scan) loadPage(ord uint32) (err error) {
	s.TrimPage()
	s.page = nil
	s.requested = 0
	if s.own == nil {
		page, fresh, err := s.r.seriesPage(ord, s.keep)
		if err != nil {
			return err
		}
		s.page = page
		s.fresh = fresh
		return nil
	}
	n, err := s.r.pageOf(ord)
	if err != nil {
		return err
	}
	s.page, _, err = s.r.readSeriesPage(n, s.own)
	return err
}

// Overlaps reports whether a chunk of the current series overlaps a time range. It may set Chunks.
func (s *Scan) Overlaps(minT, maxT int64) bool {
	if overlaps, certain := s.page.series[s.List.ord%seriesPerPage].span().overlaps(minT, maxT); certain {
		return overlaps
	}
	s.DecodeChunks()
	return slices.ContainsFunc(s.Chunks, func(m ChunkMeta) bool { return m.MaxT >= minT && m.MinT <= maxT })
}

// BorrowKey returns the key, which is valid until the next call. After Peek, LoadKey must be called first.
func (s *Scan) BorrowKey() []byte {
	e := &s.page.series[s.List.ord%seriesPerPage]
	s.borrowed = slices.Grow(s.borrowed[:0], e.keyLen())[:e.keyLen()]
	s.page.copyKey(s.borrowed, e)
	return s.borrowed
}

// KeepKey returns the key as a string. After Peek, LoadKey must be called first. If the scan keeps many keys, it shares
// them with other scans. They then retain up to about four times their size.
func (s *Scan) KeepKey() string {
	if s.keptPage != s.page {
		s.keptPage = s.page
		s.shared = nil
		if s.keptPages+s.page.keyBytes <= 4*s.kept {
			s.shared = s.page.expandedKeys(s.keptPages <= 2*s.kept)
		}
		s.keptPages += s.page.keyBytes
	}
	e := &s.page.series[s.List.ord%seriesPerPage]
	s.kept += e.keyLen()
	if s.shared != nil {
		s.Key = s.shared[e.key:e.keyEnd:e.keyEnd]
	} else {
		s.expandKey()
	}
	return unsafe.String(unsafe.SliceData(s.Key), len(s.Key))
}

// Chunks appends the chunks of a list that a Scan found to metas; stats: with their statistics.
func (r *Reader) Chunks(l ChunkList, metas []ChunkMeta, stats bool) ([]ChunkMeta, error) {
	list, err := r.encodedList(l)
	if err != nil {
		return metas, err
	}

	_, metas, ok := decodeList(list, metas, stats)
	if !ok {
		return metas, r.corruptPage(seriesTablePart, int(l.ord/seriesPerPage), errFormat)
	}
	return metas, nil
}

// encodedList returns the bytes that start with a list of chunks.
func (r *Reader) encodedList(l ChunkList) ([]byte, error) {
	if l.page != nil {
		if page := l.page.value(); page != nil {
			return page.lists[l.offset:], nil
		}
	}

	page, _, err := r.seriesPage(l.ord, true)
	if err != nil {
		return nil, err
	}
	return page.list(l.ord), nil
}
