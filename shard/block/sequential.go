package block

import (
	"context"
	"slices"
	"sync"
)

const (
	// sequentialBytes is the size of the requests that read a whole object.
	sequentialBytes = 4 << 20
	// sequentialRanges is the number of ranges that are kept per block. Deduplication reads the series of
	// several senders, and therefore at several positions.
	sequentialRanges = 4
)

// Sequential returns a context for reading most of a block once and in order, as a rewrite does. It includes OnePass.
// From tiered blocks, such reads request large ranges one at a time, bypass the cache of the bucket,
// ignore plans, and fail only if they make no progress.
func Sequential(ctx context.Context) context.Context {
	return context.WithValue(OnePass(ctx), sequentialKey{}, &sequential{ranges: map[*state][]*pageRange{}})
}

// OnePass returns a context for reads that visit each index page about once. They use only a small part of the index cache.
func OnePass(ctx context.Context) context.Context { return context.WithValue(ctx, onePassKey{}, true) }

type (
	sequentialKey struct{}
	onePassKey    struct{}
)

// indexClassOf returns the class of the index pages that are read with a context.
func indexClassOf(ctx context.Context) class {
	if ctx.Value(onePassKey{}) != nil {
		return sequentialClass
	}
	return indexClass
}

type sequential struct {
	mu     sync.Mutex
	ranges map[*state][]*pageRange // most recently used first
}

// page returns the verified, stored bytes of page n.
func (s *sequential) page(ctx context.Context, r extent, n int) ([]byte, error) {
	p := s.find(r, n)
	if p == nil {
		p = &pageRange{r: r, first: n, last: r.lastWithin(n, sequentialBytes)}
		if err := p.download(ctx, r.tiered.bucket.transfer); err != nil {
			return nil, err
		}
	}
	s.use(p, n)
	return p.page(n)
}

func (s *sequential) find(r extent, n int) *pageRange {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, p := range s.ranges[r.state] {
		if p.first <= n && n <= p.last && p.valid[n-p.first] {
			return p
		}
	}
	return nil
}

// use makes p the most recently used range of its block, unless n is its last page.
func (s *sequential) use(p *pageRange, n int) {
	s.mu.Lock()
	defer s.mu.Unlock()
	ranges := slices.DeleteFunc(s.ranges[p.r.state], func(q *pageRange) bool { return q == p })
	if n < p.last {
		ranges = slices.Insert(ranges[:min(len(ranges), sequentialRanges-1)], 0, p)
	}
	s.ranges[p.r.state] = ranges
}
