package shard

import (
	"sync/atomic"

	"github.com/strandline-db/strandline/shard/chunk"
	"github.com/strandline-db/strandline/shard/model/budget"
)

const (
	// A shard has one large reader for each bytesPerLargeReader that a read can still use, within these bounds.
	minLargeReaders, maxLargeReaders = 2, 16
	bytesPerLargeReader              = 512 << 20
	// smallReaderSamples is the capacity of the buffers that a small reader retains.
	smallReaderSamples = 2 * chunk.MaxSamples
)

// readerPool reuses the buffers of reads, for which no budget is charged. A large reader keeps the buffers of long series,
// so the number of those depends on the memory, and not on the number of workers. It is safe for concurrent use.
type readerPool struct {
	large [maxLargeReaders]largeReader
	small budget.Pool[seriesReader]
}

// largeReader is the permission to use one large reader.
type largeReader struct {
	isBusy atomic.Bool
	idle   budget.Pool[seriesReader] // has at most one
}

// get returns a reader for a worker, which may be nil, of a read.
func (p *readerPool) get(read *budget.Read, worker *budget.Worker) *seriesReader {
	count := int(min(max(read.Remaining()/bytesPerLargeReader, minLargeReaders), maxLargeReaders))
	for i := range count {
		// A worker that gets the same reader each time finds its buffers in the CPU cache.
		large := &p.large[(worker.Index()+i)%count]
		if !large.isBusy.Load() && large.isBusy.CompareAndSwap(false, true) {
			return pooledReader(&large.idle, large)
		}
	}
	return pooledReader(&p.small, nil)
}

func pooledReader(pool *budget.Pool[seriesReader], large *largeReader) *seriesReader {
	if r := pool.Get(); r != nil {
		return r
	}
	return &seriesReader{large: large, estimates: true}
}

// put ends the use of a reader.
func (p *readerPool) put(r *seriesReader) {
	if large := r.large; large != nil {
		large.idle.Put(r)
		large.isBusy.Store(false)
		return
	}

	if cap(r.m.cols.T)+cap(r.m.spare.T)+cap(r.m.hist) > smallReaderSamples {
		r.m = merger{}
	}
	p.small.Put(r)
}
