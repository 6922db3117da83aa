package bodypool

import (
	"math/bits"
	"sync"
)

// Bodies of more than MinSize and at most MaxSize bytes use pooled buffers.
const (
	minPooledShift = 14
	maxPooledShift = 22
	MinSize        = 1 << minPooledShift
	MaxSize        = 1 << maxPooledShift
)

// Pool reuses the buffers of request bodies, which would be most of a server's garbage. It has four size classes
// per power of two, so a buffer is at most a quarter larger than the memory that is charged for it.
type Pool struct {
	classes [4 * (maxPooledShift - minPooledShift)]sync.Pool // of *[]byte
}

// sizeClass returns the smallest class whose buffers have at least size bytes, and their capacity.
func sizeClass(size int) (class, capacity int) {
	shift := bits.Len(uint(size-1)) - 3
	quarters := (size - 1) >> shift // from 4 to 7
	return 4*(shift+2-minPooledShift) + quarters - 4, (quarters + 1) << shift
}

// Get returns an empty buffer with a capacity of at least size, or nil if that size is not pooled.
func (p *Pool) Get(size int) *[]byte {
	if size <= MinSize || size > MaxSize {
		return nil
	}
	class, capacity := sizeClass(size)
	if buffer, ok := p.classes[class].Get().(*[]byte); ok {
		return buffer
	}
	return new(make([]byte, 0, capacity))
}

// Put returns a result of Get to the pool.
func (p *Pool) Put(buffer *[]byte) {
	class, _ := sizeClass(cap(*buffer))
	p.classes[class].Put(buffer)
}
