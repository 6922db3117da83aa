package shard

import (
	"sync"
	"unsafe"

	"github.com/strandline-db/strandline/shard/internal/prefetch"
)

// pooledBatch is the number of series in one allocation that can be recycled.
const pooledBatch = 64

// recycledShare is the inverse of the share of a read's memory that a selection may leave in a pool. Nothing is charged for
// that memory, and it takes two garbage collections to free it. Each shard has its own pools.
const recycledShare = 256

// batchPool is a pool of zeroed batches of series.
type batchPool[T any] struct{ pool sync.Pool }

// seriesPools has the batches that the selections of a shard have recycled.
type seriesPools struct {
	head   batchPool[headSeries]
	blocks batchPool[blockSeries]
}

// seriesBatches has the batches that a selection has taken from the pools.
type seriesBatches struct {
	head   []*[pooledBatch]headSeries
	blocks []*[pooledBatch]blockSeries
}

// get returns a batch, and appends it to taken.
func (p *batchPool[T]) get(taken *[]*[pooledBatch]T) []T {
	batch, ok := p.pool.Get().(*[pooledBatch]T)
	if !ok {
		batch = new([pooledBatch]T)
	}
	prefetch.Value(batch)
	*taken = append(*taken, batch)
	return batch[:]
}

// putAll recycles batches up to a size in bytes, and leaves the others to the garbage collector.
func (p *batchPool[T]) putAll(batches []*[pooledBatch]T, maxBytes int64) {
	const seriesBytes = max(headSeriesBytes, int(unsafe.Sizeof(blockSeries{})))
	fitting := min(int64(len(batches)), max(0, maxBytes)/int64(pooledBatch*seriesBytes))
	for _, batch := range batches[:fitting] {
		clear(batch[:])
		p.pool.Put(batch)
	}
}

// recycles reports whether the memory of the series is reused after Close. A divided selection must not retain its series
// until then.
func (sel *Selection) recycles() bool { return sel.repeated && sel.pieces == nil }

// newHeadSeries returns zeroed memory for n series.
func (sel *Selection) newHeadSeries(n int) []headSeries {
	if !sel.recycles() || n != pooledBatch {
		return make([]headSeries, n)
	}
	return sel.q.batches.head.get(&sel.batches.head)
}

// newBlockSeries returns zeroed memory for n series.
func (sel *Selection) newBlockSeries(n int) []blockSeries {
	if !sel.recycles() || n != pooledBatch {
		return make([]blockSeries, n)
	}
	return sel.q.batches.blocks.get(&sel.batches.blocks)
}

// recycle returns the memory of the series to the pools. Reads from the object store can outlive the selection, and
// may still use them.
func (sel *Selection) recycle() {
	if sel.requests != nil || len(sel.batches.head)+len(sel.batches.blocks) == 0 {
		return
	}

	maxBytes := sel.memory.Read.Remaining() / recycledShare
	sel.q.batches.head.putAll(sel.batches.head, maxBytes)
	sel.q.batches.blocks.putAll(sel.batches.blocks, maxBytes)
	sel.batches = seriesBatches{}
}
