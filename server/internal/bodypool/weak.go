package bodypool

import (
	"sync"
	"weak"
)

// weakPool holds idle buffers without keeping them alive. The next request can reuse a buffer until the garbage
// collector frees it, so consecutive large requests do not allocate faster than the collector runs.
type weakPool struct {
	mu   sync.Mutex
	idle map[int][]weak.Pointer[Buffer] // by size class
}

// take removes and returns an idle buffer with a capacity of at least size, or returns nil. It discards the smaller
// buffers that it finds, so a class never has more entries than the peak number of its buffers in use.
func (p *weakPool) take(size int) *Buffer {
	class, _ := sizeClass(size)
	p.mu.Lock()
	defer p.mu.Unlock()
	for len(p.idle[class]) > 0 {
		last := len(p.idle[class]) - 1
		buffer := p.idle[class][last].Value()
		p.idle[class] = p.idle[class][:last]
		if buffer != nil && cap(buffer.Bytes) >= size {
			return buffer
		}
	}
	return nil
}

// put adds an idle buffer.
func (p *weakPool) put(buffer *Buffer) {
	class, _ := sizeClass(cap(buffer.Bytes))
	pointer := weak.Make(buffer)
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.idle == nil {
		p.idle = map[int][]weak.Pointer[Buffer]{}
	}
	p.idle[class] = append(p.idle[class], pointer)
}
