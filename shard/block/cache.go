package block

import (
	"context"
	"math/bits"
	"runtime"
	"sync"
	"sync/atomic"

	"github.com/klauspost/compress/zstd"

	"github.com/strandline-db/strandline/shard/internal/storage"
	"github.com/strandline-db/strandline/wal/vfs"
)

// Cache holds the recently used parts of any number of blocks in bounded memory. It is safe for concurrent use.
// A block that is opened with a nil Cache gets a private one of size 0.
type Cache struct {
	files   *storage.Pool // nil: every reader keeps its file open
	readers atomic.Uint64
	// sharedDecoder serves all readers, because a decoder retains its buffers and its last input.
	sharedDecoder func() (*zstd.Decoder, error)
	buffers       sync.Pool // of *[]byte, for pages
	reserve       int64     // bytes; see class
	mu            struct {
		sync.Mutex
		entries map[uint64]map[int64]*cacheEntry // by the fields of cacheKey
		queues  [classes]queue
		clock   uint64 // counts the entries that have joined a queue
		limit   int64  // bytes
		CacheStats
	}
}

// CacheStats are the size of a Cache, and the results of its lookups of index pages and rollups.
type CacheStats struct{ Bytes, Hits, Misses int64 }

type cacheKey struct {
	owner uint64 // usually the ID of a file
	off   int64
}

// hash mixes the fields of a key.
func (k cacheKey) hash() uint64 {
	hi, lo := bits.Mul64(k.owner<<32^uint64(k.off), 0x9e3779b97f4a7c15) // 2^64 divided by the golden ratio
	return hi ^ lo
}

const (
	// derivedOwner and filterOwner own the entries that belong to no file.
	derivedOwner = 1 << 63
	filterOwner  = derivedOwner + 1
)

// part is a kind of cache entry that is identified by a number instead of a file offset.
type part int64

const (
	labelTablePart     part = iota
	chunkTablePart          // by segment
	seriesTablePart         // by segment
	timestampTablePart      // by segment
	chunkPagePart
	seriesPagePart
	timestampPagePart
	spansPart     // by series page
	matchesPart   // by a hash of the matcher
	namesPart     // by a hash of the matchers
	selectionPart // by a hash of the matchers
	exemplarsPart
	parts
)

// partKey returns the cache key of a part of the block. It is negative, unlike an offset.
func (r *Reader) partKey(kind part, n int) cacheKey {
	return cacheKey{r.id, ^(int64(n)*int64(parts) + int64(kind))}
}

// NewCache returns a cache with a maximum size in bytes; see Resize.
func NewCache(bytes int64) *Cache {
	c := &Cache{sharedDecoder: sync.OnceValues(newDecoder), reserve: max(bytes/reserveShare, minReserve)}
	c.mu.limit = bytes
	c.mu.entries = map[uint64]map[int64]*cacheEntry{}
	return c
}

// LimitOpenFiles limits the file descriptors that the cache's readers hold together. It must be
// called before Open.
func (c *Cache) LimitOpenFiles(n int) { c.files = storage.NewPool(n) }

// Local returns the storage for the files of a file system, within the cache's limit on open files.
func (c *Cache) Local(fsys vfs.FS) storage.Storage {
	if c == nil {
		return storage.Local{FS: fsys}
	}
	return storage.Local{FS: fsys, Pool: c.files}
}

// Open is OpenIn for a file system.
func (c *Cache) Open(fsys vfs.FS, path string) (*Reader, error) {
	return c.OpenIn(context.Background(), c.Local(fsys), path)
}

// maxDecoders limits the concurrent calls of DecodeAll, each of which permanently retains its buffers and its last input.
const maxDecoders = 16

// newDecoder returns a decoder for DecodeAll. It starts no goroutines, so it need not be closed.
func newDecoder() (*zstd.Decoder, error) {
	concurrency := min(runtime.GOMAXPROCS(0), maxDecoders)
	return zstd.NewReader(nil, zstd.WithDecoderConcurrency(concurrency), zstd.WithDecoderMaxMemory(maxInflated), zstd.WithDecoderLowmem(true))
}

// newID returns the number under which the contents of one file are cached.
func (c *Cache) newID() uint64 { return c.readers.Add(1) }

// Stats returns the cache's figures.
func (c *Cache) Stats() CacheStats {
	if c == nil {
		return CacheStats{}
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.mu.CacheStats
}

func (c *Cache) get(key cacheKey) any {
	if c == nil {
		return nil
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	at := c.findLocked(key)
	if at == nil {
		c.mu.Misses++
		return nil
	}
	c.mu.Hits++
	at.touch()
	return at.value
}

// peek is like get, but counts neither a hit nor a miss.
func (c *Cache) peek(key cacheKey) any {
	if c == nil {
		return nil
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	at := c.findLocked(key)
	if at == nil {
		return nil
	}
	at.touch()
	return at.value
}

// Resize changes the maximum size of the cache in bytes, and evicts the entries that exceed it. Page tables and chunk
// pages are essential for reads, so together they can always use a quarter of the initial size, and at least 1 MiB.
func (c *Cache) Resize(bytes int64) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.mu.limit = max(0, bytes)
	c.evictLocked()
}

// load returns a cached value. Otherwise it calls read, which returns the value and its size in bytes.
func load[T any](ctx context.Context, c *Cache, key cacheKey, read func() (T, int, error)) (T, error) {
	if v, ok := c.get(key).(T); ok {
		return v, nil
	}
	v, size, err := read()
	if err == nil {
		c.put(newEntry(indexClassOf(ctx), key, v, size))
	}
	return v, err
}

// cached is load for the data at an offset of a block.
func cached[T any](r *Reader, off int64, read func() (T, int, error)) (T, error) {
	return load(r.f.ctx, r.cache, cacheKey{r.id, off}, read)
}

// pageBufferSize is enough for nearly all pages.
const pageBufferSize = chunkPageSize + 16<<10

// buffer returns a buffer for a page, which the caller may pass to recycle.
func (c *Cache) buffer() *[]byte {
	if b, ok := c.buffers.Get().(*[]byte); ok {
		return b
	}
	return new(make([]byte, pageBufferSize))
}

// recycle accepts a buffer that is no longer in use, or nil.
func (c *Cache) recycle(b *[]byte) {
	if b != nil {
		c.buffers.Put(b)
	}
}

// readPooled is readSection into a buffer of the cache, if the section fits.
func (r *Reader) readPooled(p place) (_ []byte, buf *[]byte, _ error) {
	packed := r.cache.buffer()
	body, err := readPacked(r.f, r.path, p, *packed)
	if err != nil {
		return nil, nil, err
	}
	if body[0] == sectionRaw {
		return body[1:], packed, nil
	}
	defer r.cache.recycle(packed)
	buf = r.cache.buffer()
	b, err := inflate(*buf, body, r.dec)
	if err != nil {
		return nil, nil, r.corrupt(p.off, err)
	}
	return b, buf, nil
}
