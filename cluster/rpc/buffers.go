package rpc

import "sync"

const (
	LargeBuffer = 516 << 10 // for a piece of a block and what is around it
	largeFrame  = 64 << 10  // in bytes; from there on a frame of a bulk link is read into one of buffers
)

// Buffers lends large buffers, which would else be cleared and collected one after another
// while blocks are fetched. One that is not given back is the collector's.
type Buffers struct {
	// MaxQueued limits the bytes that wait for each connection that uses these buffers. Default: 64 MiB.
	MaxQueued int

	pool sync.Pool
}

// Get returns a buffer of n bytes with anything in it.
func (p *Buffers) Get(n int) []byte {
	if n > LargeBuffer {
		return make([]byte, n)
	}
	if b, ok := p.pool.Get().(*[LargeBuffer]byte); ok {
		return b[:n]
	}
	return make([]byte, n, LargeBuffer)
}

// Put takes a buffer back, from its first byte on; others it leaves.
func (p *Buffers) Put(b []byte) {
	if cap(b) == LargeBuffer {
		p.pool.Put((*[LargeBuffer]byte)(b[:LargeBuffer]))
	}
}
