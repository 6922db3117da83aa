package cluster

import (
	"github.com/strandline-db/strandline/shard"
	"github.com/strandline-db/strandline/shard/model/budget"
)

// maxReusedBuffer is the capacity in bytes above which an opBuffer is not reused.
const maxReusedBuffer = 2 * maxBatchBytes

// opBuffer stores consecutive operations that are needed only until they have been sent.
type opBuffer struct {
	bytes []byte
}

// merge stores an operation with the series of all writes, which can be in the same buffer, and returns it.
func (b *opBuffer) merge(writes []*shard.ScannedWrite) []byte {
	start := len(b.bytes)
	b.bytes = shard.MergeWrites(b.bytes, writes)
	return b.bytes[start:]
}

// reset invalidates the operations.
func (b *opBuffer) reset() { b.bytes = b.bytes[:0] }

// opBuffers is a pool of buffers. The zero value is ready, and safe for concurrent use.
type opBuffers struct {
	pool budget.Pool[opBuffer]
}

// get returns an empty buffer.
func (p *opBuffers) get() *opBuffer {
	if b := p.pool.Get(); b != nil {
		return b
	}
	return &opBuffer{}
}

// put returns a buffer whose operations are no longer read.
func (p *opBuffers) put(b *opBuffer) {
	if cap(b.bytes) <= maxReusedBuffer {
		b.reset()
		p.pool.Put(b)
	}
}
