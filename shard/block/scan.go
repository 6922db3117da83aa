package block

import (
	"fmt"
	"math"

	"github.com/strandline-db/strandline/shard/chunk"
	"github.com/strandline-db/strandline/wal/varint"
)

// Scan finds series by ordinal. Those that are asked for in ascending order cost one pass over
// each page, since a key is stored as what differs from the one before. It is for one goroutine.
type Scan struct {
	// Of the series that Seek found, valid until the next Seek:
	Key    []byte
	No     uint64      // its number in the shard
	Chunks []ChunkMeta // without statistics
	List   ChunkList   // where the block lists them

	r     *Reader
	keep  bool // pages go into the cache
	page  int  // number + 1 of the page that is read
	bytes int  // its length
	rest  cursor
	next  uint32        // the ordinal at which rest begins
	lists []listSummary // of the page's series; nil if they must be decoded to skip them
}

// ChunkList is the place of the list of a series' chunks.
type ChunkList struct{ page, off uint32 }

// Scan begins a scan that passes the series once, and so leaves nothing in the cache.
func (r *Reader) Scan() *Scan { return &Scan{r: r} }

// CachedScan begins a scan of series that will be looked at again.
func (r *Reader) CachedScan() *Scan { return &Scan{r: r, keep: true} }

// listSummary lets a scan skip the chunk list of a series without decoding it.
type listSummary struct {
	minT, maxT int64
	end        uint32 // offset in the page
}

// longPage is the size in bytes from which the summaries of a series page are worth caching.
const longPage = 100 * seriesPerPage

// Seek finds series ord.
func (s *Scan) Seek(ord uint32) error {
	_, err := s.SeekWithin(ord, 0, -1)
	return err
}

// SeekWithin is Seek, but may report that all chunks of the series are within [minT, maxT] instead of
// filling in Chunks. That is much faster for series with many chunks. It always fills in Chunks for
// a series with downsampled data.
func (s *Scan) SeekWithin(ord uint32, minT, maxT int64) (within bool, _ error) {
	if err := s.openPage(ord); err != nil {
		return false, err
	}
	c, n := &s.rest, ord/seriesPerPage
	for ; s.next < ord && !c.Bad; s.next++ {
		s.Key, _ = c.key(s.Key, 0)
		s.skipList()
	}
	s.Key, s.No = c.key(s.Key, 0)
	s.List, s.Chunks = ChunkList{n, uint32(s.bytes - len(c.B))}, s.Chunks[:0]
	if i := int(ord % seriesPerPage); i < len(s.lists) && s.lists[i].minT >= minT && s.lists[i].maxT <= maxT && s.lists[i].minT <= s.lists[i].maxT {
		within = true
		s.skipList()
	} else {
		s.Chunks = c.chunks(s.Chunks, false)
	}
	if s.next++; c.Bad {
		s.page = 0
		return false, s.r.corrupt(s.r.seriesPages[n].off, errFormat)
	}
	return within, nil
}

func (s *Scan) skipList() {
	if i := int(s.next % seriesPerPage); i < len(s.lists) {
		s.rest.Take(uint64(int(s.lists[i].end) - (s.bytes - len(s.rest.B))))
	} else {
		s.rest.skipChunks()
	}
}

// summarize returns the summaries of a page's series, up to the first that is malformed.
func summarize(page []byte) (lists []listSummary) {
	var key []byte
	var metas []ChunkMeta
	for c := (cursor{varint.Reader{B: page}}); len(c.B) > 0 && len(lists) < seriesPerPage; {
		key, _ = c.key(key, 0)
		if metas = c.chunks(metas[:0], false); c.Bad {
			break
		}
		l := listSummary{math.MaxInt64, math.MinInt64, uint32(len(page) - len(c.B))}
		for i := range metas {
			l.minT, l.maxT = min(l.minT, metas[i].MinT), max(l.maxT, metas[i].MaxT)
		}
		if n := len(metas); n > 0 && metas[n-1].Kind == chunk.Downsampled {
			l.minT, l.maxT = 0, -1
		}
		lists = append(lists, l)
	}
	return lists
}

// openPage positions the scan at or before series ord in its page.
func (s *Scan) openPage(ord uint32) error {
	if err := s.r.Load(); err != nil {
		return err
	}
	n := int(ord) / seriesPerPage
	if n >= len(s.r.seriesPages) || int(ord) >= s.r.meta.Series {
		return fmt.Errorf("%s: series %d does not exist", s.r.path, ord)
	}
	if s.page == n+1 && s.next <= ord {
		return nil
	}
	page, err := s.r.seriesPage(n, s.keep)
	if err != nil {
		return err
	}
	s.page, s.bytes, s.rest = n+1, len(page), cursor{varint.Reader{B: page}}
	s.next, s.Key, s.lists = uint32(n*seriesPerPage), s.Key[:0], nil
	if s.keep && s.r.cache != nil && len(page) >= longPage {
		s.lists, err = cached(s.r, s.r.seriesPages[n].off+1, func() ([]listSummary, int, error) { // no section starts there
			return summarize(page), 24 * seriesPerPage, nil
		})
	}
	return err
}

// Chunks appends the chunks of a list that a Scan found to metas; stats: with their statistics.
func (r *Reader) Chunks(l ChunkList, metas []ChunkMeta, stats bool) ([]ChunkMeta, error) {
	page, err := r.seriesPage(int(l.page), true)
	if err != nil {
		return metas, err
	}
	c := cursor{varint.Reader{B: page[min(int(l.off), len(page)):]}}
	if metas = c.chunks(metas, stats); c.Bad {
		return metas, r.corrupt(r.seriesPages[l.page].off, errFormat)
	}
	return metas, nil
}

func (r *Reader) seriesPage(n int, keep bool) ([]byte, error) {
	return r.seriesCache.get(n, func() ([]byte, error) {
		if keep {
			return r.cachedSection(r.seriesPages[n])
		}
		return readSection(r.f, r.path, r.seriesPages[n], r.dec)
	})
}

// key decodes the key and the number of a series. key[start:] is the key of the one before.
func (c *cursor) key(key []byte, start int) ([]byte, uint64) {
	shared, own := c.Uvarint(), c.Uvarint()
	if shared > uint64(len(key)-start) {
		c.Bad = true
		return key, 0
	}
	key = append(key[:start+int(shared)], c.Take(own)...)
	return key, c.Uvarint()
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
		prevT, prevPage = maxT, prevPage+u[3]
		if at > len(b) || maxT < minT || count == 0 || count > math.MaxInt32 || prevPage > math.MaxUint32 || off > maxSection || size > maxSection {
			c.Fail()
			break
		}
		metas = append(metas, ChunkMeta{})
		m := &metas[len(metas)-1]
		m.Kind, m.MinT, m.MaxT, m.Count, m.page, m.off, m.len = chunk.Kind(b[0]), minT, maxT, int(count), uint32(prevPage), uint32(off), uint32(size)
		if c.B = b[at:]; m.Kind == chunk.Floats {
			c.stats(m, stats)
		}
	}
	return metas
}

// skipChunks passes over the list of a series' chunks.
func (c *cursor) skipChunks() {
	for n := c.Count(); n > 0 && !c.Bad; n-- {
		k := c.Take(1)
		for range 6 {
			c.skipUvarint()
		}
		if len(k) == 1 && chunk.Kind(k[0]) == chunk.Floats {
			c.stats(nil, false)
		}
	}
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
