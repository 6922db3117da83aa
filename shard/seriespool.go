package shard

import "sync"

// pooledBatch is the number of series that a selection copies at a time if it recycles their memory.
const pooledBatch = 64

type headBatch [pooledBatch]headSeries

// headBatches is a pool of zeroed batches.
type headBatches struct{ pool sync.Pool }

// recycles reports whether the memory of the series is reused after Close. A divided selection must not retain its series
// until then.
func (sel *Selection) recycles() bool { return sel.repeated && sel.pieces == nil }

// newHeadSeries returns zeroed memory for n series.
func (sel *Selection) newHeadSeries(n int) []headSeries {
	if !sel.recycles() || n != pooledBatch {
		return make([]headSeries, n)
	}

	batch, ok := sel.q.batches.pool.Get().(*headBatch)
	if !ok {
		batch = new(headBatch)
	}
	sel.batches = append(sel.batches, batch)
	return batch[:]
}

// recycle returns the memory of the series to the pool. Reads from the object store can outlive the selection, and
// may still use them.
func (sel *Selection) recycle() {
	if sel.requests != nil {
		return
	}

	for _, batch := range sel.batches {
		clear(batch[:])
		sel.q.batches.pool.Put(batch)
	}
	sel.batches = nil
}
