package block

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/strandline-db/strandline/shard/internal/storage"
	"github.com/strandline-db/strandline/shard/model"
)

const (
	// maxGap is the number of unneeded bytes that are cheaper to download than another request.
	maxGap = 512 << 10
	// minRequestBytes is the lowest limit that a plan sets on the size of its requests.
	minRequestBytes = 256 << 10
	// maxReadAhead limits the bytes that a plan requests before they are needed. So does a fraction of the
	// cache, in which they wait with those of other shards and queries.
	maxReadAhead     = 64 << 20
	readAheadPerSize = 32
	// maxBadPages is the number of invalid pages after which a plan stops requesting an object.
	maxBadPages = 3
)

// Requests owns the requests of any number of plans, which continue in the background after the read that
// started them. The zero value is ready to use. It is safe for concurrent use.
type Requests struct {
	running sync.WaitGroup
	mu      struct {
		sync.Mutex
		cancel map[*fetch]context.CancelFunc
		closed bool
	}
}

// start runs a fetch in the background, and then calls done.
func (g *Requests) start(ctx context.Context, f *fetch, done func()) {
	g.mu.Lock()
	defer g.mu.Unlock()
	if g.mu.cancel == nil {
		g.mu.cancel = map[*fetch]context.CancelFunc{}
	}
	ctx, cancel := context.WithCancel(ctx)
	if g.mu.cancel[f] = cancel; g.mu.closed {
		cancel()
	}
	g.running.Go(func() {
		defer cancel()
		f.r.tiered.bucket.run(ctx, f)
		done()
		g.mu.Lock()
		defer g.mu.Unlock()
		delete(g.mu.cancel, f)
	})
}

func (g *Requests) closed() bool {
	g.mu.Lock()
	defer g.mu.Unlock()
	return g.mu.closed
}

// Close cancels the requests and waits for them. Reads that need further requests fail.
func (g *Requests) Close() {
	g.mu.Lock()
	g.mu.closed = true
	for _, cancel := range g.mu.cancel {
		cancel()
	}
	g.mu.Unlock()
	g.running.Wait()
}

// Plan reads the chunks of tiered blocks with few requests. When a chunk is not cached, the plan lists
// all chunks that will be needed, merges their pages into ranges, and requests those ahead of the
// reader. A chunk that was not listed is still read correctly. A Plan is safe for concurrent use.
type Plan struct {
	list     ListFunc
	listing  sync.Once
	requests *Requests

	mu struct {
		sync.Mutex
		requests            []*plannedRequest // in the order in which they are first needed
		blocks              map[*state]*plannedBlock
		readAhead, maxBytes int64
	}
}

// ListFunc calls add for the chunks of tiered blocks that will be read, in approximately that order.
type ListFunc func(ctx context.Context, add func(*Reader, *ChunkMeta))

type plannedBlock struct {
	requests []*plannedRequest // by page
	badPages int
	err      error // of all further requests
}

type plannedRequest struct {
	r       extent
	pages   []int // sorted
	rank    int   // index in Plan.mu.requests
	started bool
	reached bool // the reader has needed one of the pages
}

// NewPlan returns a plan, which calls list at most once. list may be nil.
func (g *Requests) NewPlan(list ListFunc) *Plan {
	p := &Plan{list: list, requests: g}
	p.mu.blocks, p.mu.maxBytes = map[*state]*plannedBlock{}, minRequestBytes
	return p
}

// WithPlan is WithContext for a Reader whose chunks are read with a plan, which may be nil.
func (r *Reader) WithPlan(ctx context.Context, p *Plan) *Reader {
	return &Reader{boundFile{r.f.Readable, ctx}, r.state, p}
}

// tieredPage returns chunk page n of a tiered block, decompressed.
func (r *Reader) tieredPage(table *segment, n int) (stored []byte, err error) {
	ctx, b := r.f.ctx, r.tiered.bucket
	if b == nil {
		return nil, &objectError{cmp.Or(r.tiered.Key, r.path), errNoBucket}
	}
	kept := extent{r.WithContext(ctx), table} // by requests; a copy, so that the readers of local blocks need not be on the heap
	if s, ok := ctx.Value(sequentialKey{}).(*sequential); ok {
		stored, err = s.page(ctx, kept, n)
	} else {
		p := r.plan
		if p == nil {
			p = new(Requests).NewPlan(nil)
			defer p.requests.Close()
		}
		stored, err = p.page(ctx, kept, n)
	}
	if err != nil {
		if errors.Is(err, model.ErrObjectStore) {
			b.failures.Add(1)
		}
		return nil, err
	}
	page, err := inflate(nil, stored[:len(stored)-4], r.dec)
	if err != nil {
		return nil, wrongBytes(r.tiered.Key, table.at(n).off, err)
	}
	return page, nil
}

// page returns the verified, stored bytes of page n.
func (p *Plan) page(ctx context.Context, r extent, n int) ([]byte, error) {
	b, at := r.tiered.bucket, r.at(n)
	for missed := false; ; missed = true {
		if ctx.Err() != nil {
			return nil, storage.Cause(ctx)
		}
		f := b.fetchOf(r, n) // first, because a fetch ends after it has filled the cache
		if page := b.cache.Get(r.tiered.id(), at.off, int64(at.len), func(page []byte) bool { return r.validPage(n, page) }); page != nil {
			if !missed {
				b.hits.Add(1)
			}
			p.readAhead(ctx, r, n)
			return page, nil
		}
		if !missed {
			b.misses.Add(1)
		}
		if err := p.prepare(ctx, r); err != nil {
			return nil, err
		}
		p.readAhead(ctx, r, n)
		if f = cmp.Or(f, b.fetchOf(r, n)); f == nil && missed {
			f = p.request(ctx, r, n)
		}
		if f == nil { // the planned request, or another query's, may already have cached the page
			continue
		}
		if page, err := p.await(ctx, r, f, n); page != nil || err != nil {
			return page, err
		}
	}
}

// prepare is called before a read waits for the store. It fails if the read must not wait.
func (p *Plan) prepare(ctx context.Context, r extent) error {
	if err := p.failure(ctx, r); err != nil {
		return err
	}
	if err := model.ObjectReadsOf(ctx).Wait(ctx); err != nil {
		return err
	}
	p.listing.Do(func() { p.build(ctx, r.tiered.bucket.cache.Capacity()) })
	return nil
}

// failure returns the error that makes further requests for a block pointless, if there is one.
func (p *Plan) failure(ctx context.Context, r extent) error {
	if p.requests.closed() {
		return model.ErrClosed
	}
	omissions := model.ObjectOmissionsOf(ctx)
	p.mu.Lock()
	defer p.mu.Unlock()
	return cmp.Or(p.blockLocked(r).err, omissions.Outage())
}

func (p *Plan) blockLocked(r extent) *plannedBlock {
	if p.mu.blocks[r.state] == nil {
		p.mu.blocks[r.state] = &plannedBlock{}
	}
	return p.mu.blocks[r.state]
}

// listedExtent has the pages of an extent that will be read.
type listedExtent struct {
	r     extent
	ranks map[int]int // by page: the order in which the pages are first needed
}

// listExtents returns the extents that will be read, sorted by their first page, and the number of their blocks.
func (p *Plan) listExtents(ctx context.Context) ([]listedExtent, int) {
	if p.list == nil {
		return nil, 0
	}
	type segmentKey struct {
		block   *state
		segment int
	}
	var extents []listedExtent
	ranks := map[segmentKey]map[int]int{}
	blocks := map[*state]bool{}
	next := 0
	p.list(ctx, func(r *Reader, m *ChunkMeta) {
		page := int(m.page)
		if page >= r.chunkPageCount {
			return
		}
		key := segmentKey{r.state, page / pagesPerSegment}
		if ranks[key] == nil {
			ranks[key] = map[int]int{}
			blocks[r.state] = true
			table, err := r.segmentOf(chunkTablePart, page)
			if err == nil { // Otherwise, the read of the chunk reports the error.
				extents = append(extents, listedExtent{extent{r, table}, ranks[key]})
			}
		}
		if _, listed := ranks[key][page]; !listed {
			ranks[key][page] = next
			next++
		}
	})
	slices.SortFunc(extents, func(a, b listedExtent) int { return a.r.first - b.r.first })
	return extents, len(blocks)
}

// build lists the chunks and merges their pages into requests.
func (p *Plan) build(ctx context.Context, capacity int64) {
	extents, blocks := p.listExtents(ctx)
	p.mu.Lock()
	defer p.mu.Unlock()
	// Series are read one after another, so one request of every block is in use at any time.
	p.mu.readAhead = min(capacity/readAheadPerSize, maxReadAhead)
	p.mu.maxBytes = min(max(p.mu.readAhead/int64(2*max(blocks, 1)), minRequestBytes), maxRequestBytes)
	for _, l := range extents {
		b := p.blockLocked(l.r)
		for _, pages := range l.r.group(slices.Sorted(maps.Keys(l.ranks)), p.mu.maxBytes) {
			first := slices.MinFunc(pages, func(a, b int) int { return l.ranks[a] - l.ranks[b] })
			q := &plannedRequest{r: l.r, pages: pages, rank: l.ranks[first]}
			b.requests = append(b.requests, q)
			p.mu.requests = append(p.mu.requests, q)
		}
	}
	slices.SortFunc(p.mu.requests, func(a, b *plannedRequest) int { return a.rank - b.rank })
	for i, q := range p.mu.requests {
		q.rank = i
	}
}

// group divides sorted chunk pages into those of separate requests.
func (s *segment) group(pages []int, maxBytes int64) (groups [][]int) {
	start := 0
	for i := 1; i <= len(pages); i++ {
		if i < len(pages) && s.span(pages[start], pages[i]) <= maxBytes {
			if s.at(pages[i]).off-s.at(pages[i-1]).end() <= maxGap {
				continue
			}
		}
		groups, start = append(groups, pages[start:i]), i
	}
	return groups
}

// readAhead starts the planned request that contains a page, and those that follow it.
func (p *Plan) readAhead(ctx context.Context, r extent, page int) {
	p.mu.Lock()
	defer p.mu.Unlock()
	requests := p.blockLocked(r).requests
	i, _ := slices.BinarySearchFunc(requests, page, func(q *plannedRequest, page int) int { return q.pages[len(q.pages)-1] - page })
	if i == len(requests) || requests[i].pages[0] > page || requests[i].reached {
		return
	}
	requests[i].reached = true
	if omissions := model.ObjectOmissionsOf(ctx); omissions.Outage() != nil {
		return
	}
	var ahead int64
	for n, q := range p.mu.requests[requests[i].rank:] {
		if n == maxRequests || n > 0 && ahead >= p.mu.readAhead {
			return
		}
		ahead += q.r.span(q.pages[0], q.pages[len(q.pages)-1])
		if !q.started {
			q.started = true
			p.startLocked(ctx, q.r, q.pages)
		}
	}
}

// request starts to fetch a page that was not planned or has been evicted, with a few that follow it. It
// returns nil if it did not start a fetch of that page.
func (p *Plan) request(ctx context.Context, r extent, first int) *fetch {
	p.mu.Lock()
	defer p.mu.Unlock()
	var pages []int
	for n, end := first, r.lastWithin(first, minRequestBytes); n <= end; n++ {
		pages = append(pages, n)
	}
	if fetches := p.startLocked(ctx, r, pages); len(fetches) > 0 && fetches[0].first == first {
		return fetches[0]
	}
	return nil
}

// startLocked fetches those of the pages that are neither cached nor in flight.
func (p *Plan) startLocked(ctx context.Context, r extent, pages []int) []*fetch {
	if p.blockLocked(r).err != nil {
		return nil
	}
	fetches := r.tiered.bucket.claim(r, pages, p.mu.maxBytes)
	for _, f := range fetches {
		p.requests.start(ctx, f, func() {
			if errors.Is(f.err, model.ErrObjectStore) {
				p.fail(r, f.err)
			}
		})
	}
	return fetches
}

// fail records an error of a block, so that a partial read does not wait for it once per series.
func (p *Plan) fail(r extent, err error) {
	p.mu.Lock()
	defer p.mu.Unlock()
	b := p.blockLocked(r)
	if e, ok := errors.AsType[*objectError](err); ok && errors.Is(e.err, errWrongBytes) {
		b.badPages++
		if b.badPages < maxBadPages {
			return
		}
	}
	b.err = cmp.Or(b.err, err)
}

// await returns page n of a fetch, or nil and no error if the query that started the fetch canceled it.
func (p *Plan) await(ctx context.Context, r extent, f *fetch, n int) (page []byte, err error) {
	omissions := model.ObjectOmissionsOf(ctx)
	var late <-chan time.Time // leaves time to complete a partial result
	if deadline, ok := ctx.Deadline(); ok && omissions != nil {
		late = time.After(time.Until(deadline) * 3 / 4)
	}
	select {
	case <-ctx.Done():
		return nil, fmt.Errorf("waiting for the object store: %w", storage.Cause(ctx))
	case <-late:
		err = &objectError{r.tiered.Key, errors.New("no response within the timeout of the query")}
	case <-f.done:
		if err = f.err; errors.Is(err, context.Canceled) {
			return nil, nil
		} else if err == nil {
			page, err = f.page(n)
		}
	}
	if err != nil {
		if p.fail(r, err); isOutage(err) {
			omissions.SetOutage(err)
		}
	}
	return page, err
}
