package block

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"golang.org/x/sync/semaphore"

	"github.com/strandline-db/strandline/shard/internal/rangecache"
	"github.com/strandline-db/strandline/shard/internal/storage"
	"github.com/strandline-db/strandline/shard/model"
	"github.com/strandline-db/strandline/shard/objstore"
	"github.com/strandline-db/strandline/wal/vfs"
)

const (
	// maxRequests and maxRequestBytes limit the requests of all queries: up to 32 are in flight, or 16
	// of the maximum size.
	maxRequests     = 32
	maxRequestBytes = 8 << 20
	// defaultMemoryBytes allows that many requests, and half as much for the cache.
	defaultMemoryBytes = maxRequests * maxRequestBytes / 2 * 3 / 2

	// progressBytes must arrive within each timeout.
	progressBytes = 256 << 10
	// transferStall is how long a background transfer can receive nothing. It leaves time for the store's
	// own retries, and only guards against a store that has no timeout.
	transferStall = 15 * time.Minute
)

// BucketOptions configure a Bucket.
type BucketOptions struct {
	Store objstore.Store
	// CacheDir is a directory of FS in which up to CacheBytes of downloaded data are kept. It is created
	// when it is needed. If it is empty or CacheBytes is 0, data is cached only in memory.
	FS         vfs.FS
	CacheDir   string
	CacheBytes int64
	// MemoryBytes limits the buffers. Two thirds are for the requests in flight. The rest holds downloaded
	// data if there is no disk cache, or if its disk is full. Default: 192 MiB.
	MemoryBytes int64
	// Reserve is the number of bytes that the cache leaves free on its disk.
	Reserve int64
	// Timeout is the time after which a query's request without progress fails. Default: 10s.
	Timeout time.Duration
	Logger  *slog.Logger
}

// Bucket reads the chunk pages of tiered blocks from an object store. All blocks of a node share one, so
// that they share its cache and its limit on requests. It is safe for concurrent use.
type Bucket struct {
	store    objstore.Store
	timeout  time.Duration
	cache    *rangecache.Cache
	inFlight *semaphore.Weighted
	capacity int64 // of inFlight

	downloaded, hits, misses, failures atomic.Int64

	mu struct {
		sync.Mutex
		fetches map[pageKey]*fetch // that will add the page to the cache
	}
}

type pageKey struct {
	object uint64
	page   int
}

// NewBucket returns a Bucket. It makes no request.
func NewBucket(o BucketOptions) *Bucket {
	third := cmp.Or(o.MemoryBytes, defaultMemoryBytes) / 3
	b := &Bucket{store: o.Store, timeout: cmp.Or(o.Timeout, 10*time.Second), inFlight: semaphore.NewWeighted(2 * third), capacity: 2 * third}
	b.cache = rangecache.Open(rangecache.Options{FS: o.FS, Dir: o.CacheDir, DiskBytes: o.CacheBytes, MemoryBytes: third,
		Reserve: o.Reserve, Logger: cmp.Or(o.Logger, slog.New(slog.DiscardHandler))})
	b.mu.fetches = map[pageKey]*fetch{}
	return b
}

// Store returns the object store, or nil for a nil Bucket.
func (b *Bucket) Store() objstore.Store {
	if b == nil {
		return nil
	}
	return b.store
}

// Close waits for background work. It does nothing on a nil Bucket, like ShrinkCache and Stats.
func (b *Bucket) Close() {
	if b != nil {
		b.cache.Close()
	}
}

// ShrinkCache removes cached data until BucketOptions.Reserve is free, or the cache is empty.
func (b *Bucket) ShrinkCache() {
	if b != nil {
		b.cache.Shrink()
	}
}

// BucketStats describe the reads of a Bucket.
type BucketStats struct {
	CacheDiskBytes, CacheMemoryBytes int64
	// CacheHits counts reads of a chunk page from the cache, and CacheMisses those that waited for a request.
	CacheHits, CacheMisses int64
	CacheErrors            int64 // failed disk operations and corrupt files
	Failures               int64 // reads of a chunk page that failed with model.ErrObjectStore
}

// Stats returns the current statistics.
func (b *Bucket) Stats() BucketStats {
	if b == nil {
		return BucketStats{}
	}
	c := b.cache.Stats()
	return BucketStats{CacheDiskBytes: c.DiskBytes, CacheMemoryBytes: c.MemoryBytes, CacheErrors: c.Errors,
		CacheHits: b.hits.Load(), CacheMisses: b.misses.Load(), Failures: b.failures.Load()}
}

// objectError matches model.ErrObjectStore. It matches only objstore's errors of its cause, because
// others, such as EIO or fs.ErrNotExist, would be taken for the corruption of a local file.
type objectError struct {
	key string
	err error
}

func (e *objectError) Error() string {
	hint := ""
	switch {
	case errors.Is(e.err, objstore.ErrNotFound):
		hint = "; a lifecycle rule of the bucket has probably deleted the object, or object-store.url has changed"
	case errors.Is(e.err, objstore.ErrArchived):
		hint = "; a lifecycle rule of the bucket has probably moved the object to an archive storage class, from which it must be restored"
	}
	cause := e.err.Error()
	if !strings.Contains(cause, e.key) {
		cause = e.key + ": " + cause
	}
	return fmt.Sprintf("%v: %s%s", model.ErrObjectStore, cause, hint)
}

func (e *objectError) Unwrap() error { return model.ErrObjectStore }

func (e *objectError) Is(target error) bool {
	return slices.Contains([]error{objstore.ErrNotFound, objstore.ErrArchived, objstore.ErrDenied}, target) && errors.Is(e.err, target)
}

// isOutage reports whether an error is likely to affect all objects.
func isOutage(err error) bool {
	e, ok := errors.AsType[*objectError](err)
	return ok && !errors.Is(e.err, objstore.ErrNotFound) && !errors.Is(e.err, objstore.ErrArchived) && !errors.Is(e.err, errWrongBytes)
}

var (
	errWrongBytes = errors.New("the store returned wrong bytes")
	errNoBucket   = errors.New("no object store is configured; set object-store.url")
)

func wrongBytes(key string, off int64, cause error) error {
	return &objectError{key, fmt.Errorf("%w at offset %d (%v); if this persists, the object is corrupt", errWrongBytes, off, cause)}
}

func (b *Bucket) timeoutError() error {
	return fmt.Errorf("timed out after %s without progress", b.timeout)
}

// get fills buf from an offset of an object. The store retries requests, but cannot retry a response
// that ends early, so get does that once.
func (b *Bucket) get(ctx context.Context, key string, buf []byte, off int64) error {
	if b == nil {
		return &objectError{key, errNoBucket}
	}
	interrupted, err := b.request(ctx, key, buf, off)
	if interrupted {
		_, err = b.request(ctx, key, buf, off)
	}
	switch {
	case err == nil:
		return nil
	case ctx.Err() != nil:
		return storage.Cause(ctx)
	}
	return &objectError{key, err}
}

func (b *Bucket) request(ctx context.Context, key string, buf []byte, off int64) (interrupted bool, err error) {
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	timer := time.AfterFunc(b.timeout, func() { cancel(b.timeoutError()) })
	defer func() {
		if timer.Stop(); err != nil && ctx.Err() != nil {
			// The store's error can include the failure that it was retrying.
			if interrupted = false; !errors.Is(err, context.Cause(ctx)) {
				err = b.timeoutError()
			}
		}
	}()
	reads := model.ObjectReadsOf(ctx)
	reads.Add(model.ObjectCounts{Requests: 1})
	body, err := b.store.Get(ctx, key, off, int64(len(buf)))
	if err != nil {
		return false, err
	}
	defer body.Close()
	for part := range slices.Chunk(buf, progressBytes) {
		n, err := io.ReadFull(body, part)
		if reads.Add(model.ObjectCounts{Bytes: int64(n)}); err != nil {
			return true, fmt.Errorf("incomplete response: %w", err)
		}
		b.downloaded.Add(int64(n))
		timer.Reset(b.timeout)
	}
	return false, nil
}

// acquire waits for capacity to request size bytes. It fails if no request makes progress meanwhile, so
// that queued requests do not time out one after another during an outage.
func (b *Bucket) acquire(ctx context.Context, key string, size int64) (release func(), _ error) {
	weight := min(max(size, b.capacity/maxRequests), b.capacity)
	for {
		before := b.downloaded.Load()
		wait, cancel := context.WithTimeout(ctx, b.timeout)
		err := b.inFlight.Acquire(wait, weight)
		switch cancel(); {
		case err == nil:
			return func() { b.inFlight.Release(weight) }, nil
		case ctx.Err() != nil:
			return nil, storage.Cause(ctx)
		case b.downloaded.Load() == before:
			return nil, &objectError{key, b.timeoutError()}
		}
	}
}

// extent is the part of a tiered block that one segment of its page table describes. A request stays within an
// extent, so that it needs no other segment.
type extent struct {
	*Reader
	*segment
}

// pageRange is consecutive chunk pages of a tiered block, with any series pages between them.
type pageRange struct {
	r           extent
	first, last int
	data        []byte
	valid       []bool // from first to last
}

func (p *pageRange) bytes(first, last int) []byte {
	return p.data[p.r.at(first).off-p.r.at(p.first).off:][:p.r.span(first, last)]
}

// download requests and verifies the pages. It requests invalid pages a second time.
func (p *pageRange) download(ctx context.Context, get func(ctx context.Context, key string, buf []byte, off int64) error) error {
	p.data, p.valid = make([]byte, p.r.span(p.first, p.last)), make([]bool, p.last-p.first+1)
	first, last := p.first, p.last
	for attempt := 0; attempt < 2 && first <= last; attempt++ {
		if err := get(ctx, p.r.tiered.Key, p.bytes(first, last), p.r.at(first).off); err != nil {
			return err
		}
		for n := first; n <= last; n++ {
			p.valid[n-p.first] = p.r.validPage(n, p.bytes(n, n))
		}
		for first <= last && p.valid[first-p.first] {
			first++
		}
		for first <= last && p.valid[last-p.first] {
			last--
		}
	}
	return nil
}

// page returns a copy of a downloaded page.
func (p *pageRange) page(n int) ([]byte, error) {
	if !p.valid[n-p.first] {
		return nil, wrongBytes(p.r.tiered.Key, p.r.at(n).off, errChecksum)
	}
	return slices.Clone(p.bytes(n, n)), nil
}

// fetch is a request in flight, for which any number of queries can wait.
type fetch struct {
	pageRange
	claimed []bool        // from first to last: no other fetch or cached range has the page
	done    chan struct{} // closed when the range or err is set
	err     error
}

// fetchOf returns the fetch in flight that contains a page, or nil.
func (b *Bucket) fetchOf(r extent, page int) *fetch {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.mu.fetches[pageKey{r.tiered.id(), page}]
}

// claim returns fetches for those of the sorted pages that are neither cached nor in flight. The caller
// must run them.
func (b *Bucket) claim(r extent, pages []int, maxBytes int64) (fetches []*fetch) {
	b.mu.Lock()
	defer b.mu.Unlock()
	id := r.tiered.id()
	present := func(n int) bool {
		return b.mu.fetches[pageKey{id, n}] != nil || b.cache.Has(id, r.at(n).off, int64(r.at(n).len))
	}
	for _, group := range r.group(slices.DeleteFunc(slices.Clone(pages), present), maxBytes) {
		f := &fetch{pageRange: pageRange{r: r, first: group[0], last: group[len(group)-1]}, done: make(chan struct{})}
		for n := f.first; n <= f.last; n++ {
			claimed := !present(n)
			if f.claimed = append(f.claimed, claimed); claimed {
				b.mu.fetches[pageKey{id, n}] = f
			}
		}
		fetches = append(fetches, f)
	}
	return fetches
}

// run performs a fetch and caches the valid pages that it has claimed.
func (b *Bucket) run(ctx context.Context, f *fetch) {
	defer close(f.done)
	defer b.unclaim(f)
	release, err := b.acquire(ctx, f.r.tiered.Key, f.r.span(f.first, f.last))
	if err == nil {
		defer release()
		err = f.download(ctx, b.get)
	}
	f.err = err
	if err != nil {
		if ctx.Err() != nil {
			f.err = context.Canceled // the cause concerns only the query that started the fetch
		}
		return
	}
	start := f.first
	for n := f.first; n <= f.last+1; n++ {
		if n <= f.last && f.claimed[n-f.first] && f.valid[n-f.first] {
			continue
		}
		if start < n {
			b.cache.Put(f.r.tiered.id(), f.r.at(start).off, f.bytes(start, n-1))
		}
		start = n + 1
	}
}

func (b *Bucket) unclaim(f *fetch) {
	b.mu.Lock()
	defer b.mu.Unlock()
	for i, claimed := range f.claimed {
		if claimed {
			delete(b.mu.fetches, pageKey{f.r.tiered.id(), f.first + i})
		}
	}
}
