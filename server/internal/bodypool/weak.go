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

// take removes and returns an idle buffer of a size class, or returns nil if there is none.
func (p *weakPool) take(class int) *Buffer {
	p.mu.Lock()
	defer p.mu.Unlock()
	for len(p.idle[class]) > 0 {
		last := len(p.idle[class]) - 1
		buffer := p.idle[class][last].Value()
		p.idle[class] = p.idle[class][:last]
		if buffer != nil {
			return buffer
		}
	}
	return nil
}

// put adds an idle buffer to its size class.
func (p *weakPool) put(class int, buffer *Buffer) {
	pointer := weak.Make(buffer)
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.idle == nil {
		p.idle = map[int][]weak.Pointer[Buffer]{}
	}
	p.idle[class] = append(p.idle[class], pointer)
}
