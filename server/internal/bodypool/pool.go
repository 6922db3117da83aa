package bodypool

import (
	"math/bits"

	"github.com/strandline-db/strandline/shard/model/budget"
)

// Buffers of at most MinSize bytes are not pooled. Idle buffers of more than MaxSize bytes are reused only until the
// next garbage collection.
const (
	minPooledShift = 14
	maxPooledShift = 22
	MinSize        = 1 << minPooledShift
	MaxSize        = 1 << maxPooledShift
)

// Buffer is memory from a Pool.
type Buffer struct {
	// Bytes has length 0, and its memory may contain data of an earlier request. The caller must not assign to it.
	Bytes []byte

	transient bool
}

// Pool reuses the buffers of request bodies, which would be most of a server's garbage. It has four size classes
// per power of two, so a buffer is at most a quarter larger than the memory that is charged for it.
type Pool struct {
	classes   [4 * (maxPooledShift - minPooledShift)]budget.Pool[Buffer]
	transient weakPool
}

// sizeClass returns the smallest class whose buffers have at least size bytes, and their capacity.
func sizeClass(size int) (class, capacity int) {
	shift := bits.Len(uint(size-1)) - 3
	quarters := (size - 1) >> shift // from 4 to 7
	return 4*(shift+2-minPooledShift) + quarters - 4, (quarters + 1) << shift
}

// Get returns a buffer with a capacity of at least size, or nil if size is at most MinSize.
func (p *Pool) Get(size int) *Buffer {
	if size <= MinSize {
		return nil
	}
	if size > MaxSize {
		return p.GetTransient(size)
	}
	class, capacity := sizeClass(size)
	if buffer := p.classes[class].Get(); buffer != nil {
		return buffer
	}
	return &Buffer{Bytes: make([]byte, 0, capacity)}
}

// GetTransient returns a buffer with a capacity of at least size, which must exceed MinSize. After Put, the next
// garbage collection frees the buffer unless it has been reused.
func (p *Pool) GetTransient(size int) *Buffer {
	class, capacity := sizeClass(size)
	if buffer := p.transient.take(class); buffer != nil {
		return buffer
	}
	return &Buffer{Bytes: make([]byte, 0, capacity), transient: true}
}

// Put returns a buffer to the pool.
func (p *Pool) Put(buffer *Buffer) {
	class, _ := sizeClass(cap(buffer.Bytes))
	if buffer.transient {
		p.transient.put(class, buffer)
		return
	}
	p.classes[class].Put(buffer)
}
