package shard

import (
	"sync"

	"github.com/strandline-db/strandline/shard/internal/prefetch"
)

// pooledBatch is the number of series in one allocation that can be recycled.
const pooledBatch = 64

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

func (p *batchPool[T]) putAll(batches []*[pooledBatch]T) {
	for _, batch := range batches {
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
	if sel.requests != nil {
		return
	}

	sel.q.batches.head.putAll(sel.batches.head)
	sel.q.batches.blocks.putAll(sel.batches.blocks)
	sel.batches = seriesBatches{}
}
