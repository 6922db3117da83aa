package exec

import (
	"math/bits"

	"github.com/strandline-db/strandline/shard/model/budget"
)

// A pool keeps slices whose capacity is a power of two in this range. Smaller ones are cheap to allocate, and
// larger ones would retain too much memory.
const (
	minPooledBits = 6
	maxPooledBits = 15
)

// pool reuses slices across queries. It is safe for concurrent use. A nil pool allocates every slice.
type pool[T any] struct {
	bySize [maxPooledBits - minPooledBits + 1]budget.Pool[[]T] // zeroed
}

// class returns the pool for a capacity, or nil if there is none.
func (p *pool[T]) class(capacity int) *budget.Pool[[]T] {
	if p == nil || bits.OnesCount(uint(capacity)) != 1 {
		return nil
	}
	if n := bits.TrailingZeros(uint(capacity)); n >= minPooledBits && n <= maxPooledBits {
		return &p.bySize[n-minPooledBits]
	}
	return nil
}

// get returns an empty slice with the given capacity.
func (p *pool[T]) get(capacity int) []T {
	if class := p.class(capacity); class != nil {
		if s := class.Get(); s != nil {
			return *s
		}
	}
	return make([]T, 0, capacity)
}

// put takes ownership of a slice, up to its capacity.
func (p *pool[T]) put(s []T) {
	if class := p.class(cap(s)); class != nil {
		clear(s[:cap(s)])
		empty := s[:0]
		class.Put(&empty)
	}
}

// append is like the built-in function, but s must not be used afterwards.
func (p *pool[T]) append(s []T, x T) []T {
	if len(s) < cap(s) || cap(s) >= 1<<maxPooledBits {
		return append(s, x)
	}
	grown := append(p.get(1<<bits.Len(uint(cap(s)))), s...)
	p.put(s)
	return append(grown, x)
}

// pools has the slices whose length is proportional to the number of series.
type pools struct {
	series       pool[series]
	slots        pool[slot]
	accumulators pool[accumulator]
	matchGroups  pool[matchGroup]
	groupRanks   pool[groupRanks]
	stepSets     pool[stepSet]
	derivations  pool[derivation]
}

// newTable returns an empty table with pooled memory.
func (ev *evaluation) newTable() table { return table{pool: &ev.pools.slots} }

// releaseBuffers returns the memory that is used until the evaluation ends.
func (ev *evaluation) releaseBuffers() {
	for _, t := range ev.tables {
		t.release()
	}
	for _, chunk := range ev.derivations.chunks {
		ev.pools.derivations.put(chunk)
	}
}

// slab hands out small slices, and allocates memory for many of them at once.
type slab[T any] struct {
	free []T
	size int // of the latest allocation
}

// maxSlab is the number of elements up to which the allocations of a slab grow.
const maxSlab = 256

// make returns a zeroed slice of n elements.
func (s *slab[T]) make(n int) []T {
	if n > maxSlab/16 {
		return make([]T, n)
	}
	if len(s.free) < n {
		s.size = min(maxSlab, max(n, 4*s.size))
		s.free = make([]T, s.size)
	}
	out := s.free[:n:n]
	s.free = s.free[n:]
	return out
}
