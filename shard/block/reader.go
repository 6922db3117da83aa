package block

import (
	"context"
	"encoding/binary"
	"encoding/json"
	"errors"
	"hash/crc32"
	"io"
	"slices"
	"sync"
	"sync/atomic"

	"github.com/klauspost/compress/zstd"

	"github.com/strandline-db/strandline/shard/internal/storage"
	"github.com/strandline-db/strandline/shard/model"
	"github.com/strandline-db/strandline/wal/varint"
	"github.com/strandline-db/strandline/wal/vfs"
)

// Reader reads one block. It keeps the table of contents in memory once that is loaded, as well as the
// most recently read pages. It is safe for concurrent use.
type Reader struct {
	f boundFile
	*state
	plan *Plan // see WithPlan
}

// boundFile is a file and the context of its reads.
type boundFile struct {
	storage.Readable
	ctx context.Context
}

// ReadAt implements io.ReaderAt.
func (f boundFile) ReadAt(b []byte, off int64) (int, error) { return f.Readable.ReadAt(f.ctx, b, off) }

// WithContext returns a Reader of the same open block whose reads use ctx. Only r must be closed.
func (r *Reader) WithContext(ctx context.Context) *Reader { return r.WithPlan(ctx, nil) }

// state is shared by all Readers of an open block.
type state struct {
	path string
	dec  *zstd.Decoder
	toc  place
	// tiered is nil for a local block. Otherwise path and toc are those of the index file.
	tiered *tiered

	contents // set once, before loaded
	setting  sync.Once
	loaded   atomic.Bool

	chunkCache  pageCache
	seriesCache recent[seriesPage]
	cache       *Cache // nil: none
	id          uint64 // there
}

// contents is a table of contents, which grows with the block.
type contents struct {
	meta        Meta
	chunkPages  []place
	seriesPages []place
	names       []string // sorted
	postings    []place
	checksums   []byte // of the chunk pages of a tiered block, 4 bytes each
	descriptor  []byte // see WriteIndex
}

// pageCache holds a few decompressed chunk pages. Chunks are copied out while it is locked, so that
// the buffer of an evicted page can be reused.
type pageCache struct {
	mu    sync.Mutex
	pages [4]cachedPage
	next  int
}

type cachedPage struct {
	n   int // page number + 1
	b   []byte
	buf *[]byte // from Cache.buffer; may be nil
}

// appendChunk appends a chunk to dst, and returns nil if it is not in the page.
func (p *cachedPage) appendChunk(dst []byte, m *ChunkMeta) []byte {
	if end := uint64(m.off) + uint64(m.len); p.n == int(m.page)+1 && end <= uint64(len(p.b)) {
		return append(slices.Grow(dst, int(m.len)+1), p.b[m.off:end]...)
	}
	return nil
}

// appendChunk appends a chunk to dst, and returns nil if its page is not cached.
func (c *pageCache) appendChunk(dst []byte, m *ChunkMeta) []byte {
	c.mu.Lock()
	defer c.mu.Unlock()
	for i := range c.pages {
		if b := c.pages[i].appendChunk(dst, m); b != nil {
			return b
		}
	}
	return nil
}

// put adds a page in place of the oldest.
func (c *pageCache) put(p cachedPage, pool *Cache) {
	c.mu.Lock()
	defer c.mu.Unlock()
	pool.recycle(c.pages[c.next].buf)
	c.pages[c.next], c.next = p, (c.next+1)%len(c.pages)
}

// drop removes the pages from first to last.
func (c *pageCache) drop(first, last int, pool *Cache) {
	c.mu.Lock()
	defer c.mu.Unlock()
	for i, p := range c.pages {
		if first < p.n && p.n <= last+1 {
			pool.recycle(p.buf)
			c.pages[i] = cachedPage{}
		}
	}
}

// Open opens a block and reads its table of contents.
func Open(fsys vfs.FS, path string) (*Reader, error) {
	r, err := (*Cache)(nil).Open(fsys, path)
	if err != nil {
		return nil, err
	}
	if err := r.Load(); err != nil {
		return nil, errors.Join(err, r.Close())
	}
	return r, nil
}

// OpenIn opens a block whose index is read through the cache. It reads only the header and the footer;
// see Reader.Load. The file must not be renamed or removed before the reader is closed.
func (c *Cache) OpenIn(ctx context.Context, s storage.Storage, path string) (_ *Reader, err error) {
	f, err := s.Open(ctx, path)
	if err != nil {
		return nil, err
	}
	r := &Reader{f: boundFile{f, context.Background()}, state: &state{path: path, cache: c, id: c.newID()}}
	defer func() {
		if err != nil {
			err = errors.Join(err, r.Close())
		}
	}()
	if r.dec, err = c.decoder(); err != nil {
		return nil, err
	}
	if r.toc, err = r.WithContext(ctx).findTOC(f.Size()); err != nil {
		return nil, err
	}
	return r, nil
}

// Load reads the table of contents, unless that is done. Methods that can fail see to it themselves.
func (r *Reader) Load() error {
	if r.loaded.Load() {
		return nil
	}
	c, err := r.readContents()
	if err == nil {
		r.setting.Do(func() { r.contents = *c; r.loaded.Store(true) })
	}
	return err
}

func (r *Reader) readContents() (*contents, error) {
	b, err := readSection(r.f, r.path, r.toc, r.dec)
	if err != nil {
		return nil, err
	}
	c := &contents{}
	if err := c.parse(b); err != nil {
		return nil, r.corrupt(r.toc.off, err)
	}
	if c.meta.Bytes = r.blockTOCOffset() + int64(r.toc.len) + footerSize; r.Tiered() {
		return c, r.relocate(c)
	}
	return c, nil
}

func (r *Reader) corrupt(off int64, err error) error {
	return &model.CorruptionError{Path: r.path, Offset: off, Err: err}
}

// findTOC checks the header and the footer, and recognizes an index file.
func (r *Reader) findTOC(size int64) (place, error) {
	if size < headerSize+footerSize {
		return place{}, r.corrupt(0, io.ErrUnexpectedEOF)
	}
	var head [headerSize]byte
	var foot [footerSize]byte
	if _, err := r.f.ReadAt(head[:], 0); err != nil {
		return place{}, err
	}
	if _, err := r.f.ReadAt(foot[:], size-footerSize); err != nil && !errors.Is(err, io.EOF) {
		return place{}, err
	}
	want := magic
	if string(head[:4]) == indexMagic {
		want, r.tiered = indexMagic, &tiered{Object: Object{Size: int64(binary.LittleEndian.Uint64(head[8:]))}}
	}
	sound := crc32.Checksum(foot[:20], castagnoli) == binary.LittleEndian.Uint32(foot[20:])
	switch {
	case string(head[:4]) != want:
		return place{}, r.corrupt(0, errMagic)
	case sound && binary.LittleEndian.Uint32(foot[16:]) != version:
		return place{}, r.corrupt(4, errVersion)
	case binary.LittleEndian.Uint32(head[4:]) != version: // by damage, then
		return place{}, r.corrupt(4, errFormat)
	case binary.LittleEndian.Uint64(head[8:]) != 0 && !r.Tiered():
		return place{}, r.corrupt(8, errFormat)
	case string(foot[24:]) != want:
		return place{}, r.corrupt(size-4, errMagic)
	case !sound:
		return place{}, r.corrupt(size-footerSize, errChecksum)
	}
	off, n := binary.LittleEndian.Uint64(foot[:]), binary.LittleEndian.Uint64(foot[8:])
	if off > uint64(size) || n > maxSection || off+n != uint64(size-footerSize) {
		return place{}, r.corrupt(size-footerSize, errFormat)
	}
	return place{off: int64(off), len: uint32(n)}, nil
}

func (r *contents) parse(b []byte) error {
	c := cursor{varint.Reader{B: b}}
	if err := json.Unmarshal(c.Take(c.Uvarint()), &r.meta); err != nil {
		return err
	}
	for _, pages := range []*[]place{&r.chunkPages, &r.seriesPages} {
		for n := c.Count(); n > 0 && !c.Bad; n-- {
			*pages = append(*pages, c.place())
		}
	}
	for n := c.Count(); n > 0 && !c.Bad; n-- {
		r.names = append(r.names, string(c.Take(c.Uvarint())))
		r.postings = append(r.postings, c.place())
	}
	if c.Bad || len(c.B) > 0 || r.meta.Series < 0 || r.meta.Series > len(r.seriesPages)*seriesPerPage {
		return errFormat
	}
	return nil
}

// Meta describes a block that is loaded.
func (r *Reader) Meta() Meta { return r.meta }

// IndexBytes returns how much of a block that is loaded is not chunks.
func (r *Reader) IndexBytes() int64 {
	n := r.meta.Bytes
	for _, p := range r.chunkPages {
		n -= int64(p.len)
	}
	return n
}

// Close closes the file. Idempotence is the caller's.
func (r *Reader) Close() error { return r.f.Close() }

// Series appends the key of series ord to key and its chunks, with statistics, to metas.
func (r *Reader) Series(ord uint32, key []byte, metas []ChunkMeta) (_ []byte, no uint64, _ []ChunkMeta, err error) {
	s := r.Scan()
	if err := s.Seek(ord); err != nil {
		return key, 0, metas, err
	}
	metas, err = r.Chunks(s.List, metas, true)
	return append(key, s.Key...), s.No, metas, err
}

// Chunk returns the bytes of a chunk. For a tiered block, it can make a small request; see Sequential
// and WithPlan for reading many chunks.
func (r *Reader) Chunk(m *ChunkMeta) ([]byte, error) { return r.AppendChunk(nil, m) }

// AppendChunk is like Chunk, but appends the bytes to dst.
func (r *Reader) AppendChunk(dst []byte, m *ChunkMeta) (_ []byte, err error) {
	if b := r.chunkCache.appendChunk(dst, m); b != nil {
		return b, nil
	}
	if int(m.page) >= len(r.chunkPages) {
		return nil, r.corrupt(0, errFormat)
	}
	p, page := r.chunkPages[m.page], cachedPage{n: int(m.page) + 1}
	switch { // without the lock, so two readers may load the same page
	case r.Tiered():
		page.b, err = r.tieredPage(int(m.page))
	case page.n == len(r.chunkPages): // the last page can be much smaller than a buffer
		page.b, err = readSection(r.f, r.path, p, r.dec)
	default:
		page.b, page.buf, err = r.readPooled(p)
	}
	if err != nil {
		return nil, err
	}
	if dst = page.appendChunk(dst, m); dst == nil {
		return nil, r.corrupt(p.off, errFormat)
	}
	r.chunkCache.put(page, r.cache)
	return dst, nil
}

// ReleasePages frees the cached pages of a series that has been read, unless its chunks are smaller
// than a page. In that case, the next series is likely to need the same page.
func (r *Reader) ReleasePages(chunks []ChunkMeta) {
	size := 0
	for i := range chunks {
		if size += int(chunks[i].len); size >= chunkPageSize {
			r.chunkCache.drop(int(chunks[0].page), int(chunks[len(chunks)-1].page), r.cache)
			return
		}
	}
}
