package block

import (
	"slices"
	"sync"
	"sync/atomic"
)

// chunkPage is a decompressed chunk page in the cache. Chunks are copied out while it is locked, so that its
// buffer can be reused after it is evicted.
type chunkPage struct {
	entry  cacheEntry
	number uint32
	mu     struct {
		sync.Mutex
		data []byte  // nil after release
		buf  *[]byte // from Cache.buffer; may be nil
	}
}

// appendChunk appends a chunk to dst. It returns nil if the page is evicted or too short.
func (p *chunkPage) appendChunk(dst []byte, m *ChunkMeta) []byte {
	p.mu.Lock()
	defer p.mu.Unlock()
	end := uint64(m.off) + uint64(m.len)
	if end > uint64(len(p.mu.data)) {
		return nil
	}
	return append(slices.Grow(dst, int(m.len)+1), p.mu.data[m.off:end]...)
}

// release implements releaser.
func (p *chunkPage) release(c *Cache) {
	p.mu.Lock()
	defer p.mu.Unlock()
	c.recycle(p.mu.buf)
	p.mu.buf = nil
	p.mu.data = nil
}

// chunkSlots refer to the chunk pages of a block that are being read, which are found without a lock. A page that loses its
// slot stays in the cache only if it is read repeatedly, and only while nothing else needs the memory. Reading a whole block
// therefore does not flush the cache.
type chunkSlots struct {
	pages   [4]atomic.Pointer[chunkPage]
	numbers [4]atomic.Uint32 // of the pages; a hint that saves CPU cache misses
	next    atomic.Uint32
}

// Chunk returns the bytes of a chunk. For a tiered block, it can make a small request; see Sequential
// and WithPlan for reading many chunks.
func (r *Reader) Chunk(m *ChunkMeta) ([]byte, error) { return r.AppendChunk(nil, m) }

// AppendChunk is like Chunk, but appends the bytes to dst.
func (r *Reader) AppendChunk(dst []byte, m *ChunkMeta) ([]byte, error) {
	b, err := r.appendStoredChunk(dst, m)
	if err != nil || !r.isShared(m, b[len(dst):]) {
		return b, err
	}
	return r.resolveTimestamps(b, len(dst), m)
}

// appendStoredChunk appends a chunk as it is in its page, where it can have a reference instead of its timestamps.
func (r *Reader) appendStoredChunk(dst []byte, m *ChunkMeta) ([]byte, error) {
	for i := range r.chunks.pages {
		if r.chunks.numbers[i].Load() != m.page {
			continue
		}
		if p := r.chunks.pages[i].Load(); p != nil && p.number == m.page {
			if b := p.appendChunk(dst, m); b != nil {
				p.entry.touch()
				return b, nil
			}
		}
	}

	if p, ok := r.cache.peek(r.partKey(chunkPagePart, int(m.page))).(*chunkPage); ok {
		if b := p.appendChunk(dst, m); b != nil {
			r.assignSlot(p)
			return b, nil
		}
	}

	p, err := r.readChunkPage(int(m.page))
	if err != nil {
		return nil, err
	}
	dst = p.appendChunk(dst, m)
	if dst == nil {
		return nil, r.corruptPage(chunkTablePart, int(m.page), errFormat)
	}
	if r.cache.put(&p.entry) {
		r.assignSlot(p)
	}
	return dst, nil
}

// assignSlot gives a cached page the oldest slot.
func (r *Reader) assignSlot(p *chunkPage) {
	slot := r.chunks.next.Add(1) % uint32(len(r.chunks.pages))
	displaced := r.chunks.pages[slot].Swap(p)
	r.chunks.numbers[slot].Store(p.number)

	switch {
	case displaced == nil || displaced == p:
	case r.isReread(displaced):
		r.cache.demote(&displaced.entry)
	default:
		r.cache.remove(&displaced.entry)
	}
}

// isReread records that a page was read, and reports whether a query has read it before. The pages of a tiered block have
// their own cache.
func (r *Reader) isReread(p *chunkPage) bool {
	return !r.Tiered() && indexClassOf(r.f.ctx) != sequentialClass && r.cache.Repeated(p.entry.key.hash())
}

func (r *Reader) readChunkPage(n int) (*chunkPage, error) {
	if n >= r.chunkPageCount {
		return nil, r.corrupt(0, errFormat)
	}
	s, err := r.segmentOf(chunkTablePart, n)
	if err != nil {
		return nil, err
	}
	at := s.at(n)
	p := &chunkPage{number: uint32(n)}
	switch {
	case r.Tiered():
		p.mu.data, err = r.tieredPage(s, n)
	case n == r.chunkPageCount-1: // The last page can be much smaller than a buffer.
		p.mu.data, err = readSection(r.f, r.path, at, r.dec)
	default:
		p.mu.data, p.mu.buf, err = r.readPooled(at)
	}
	p.entry = cacheEntry{class: chunkClass, key: r.partKey(chunkPagePart, n), value: p, bytes: int64(cap(p.mu.data)) + entryBytes}
	return p, err
}

// ReleasePages frees the cached pages of a series that has been read, unless its chunks are smaller
// than a page. In that case, the next series is likely to need the same page.
func (r *Reader) ReleasePages(chunks []ChunkMeta) {
	size := 0
	for i := 0; i < len(chunks) && size < chunkPageSize; i++ {
		size += chunks[i].Size()
	}
	if size < chunkPageSize {
		return
	}
	for i := range r.chunks.pages {
		slot := &r.chunks.pages[i]
		p := slot.Load()
		if p != nil && chunks[0].page <= p.number && p.number <= chunks[len(chunks)-1].page {
			slot.CompareAndSwap(p, nil)
			r.cache.remove(&p.entry)
		}
	}
}
