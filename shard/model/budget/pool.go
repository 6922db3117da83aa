package budget

import (
	"sync"
	"weak"
)

// Pool is like sync.Pool, but for large buffers. A sync.Pool retains a value for each CPU core, even if only one is ever in
// use. A Pool returns the value that was put last, so it retains only as many as were recently used concurrently. The
// garbage collector frees the others after two cycles.
//
// The zero value is ready, and safe for concurrent use.
type Pool[T any] struct {
	// New, if set, creates a value when the pool is empty.
	New func() *T

	mu struct {
		sync.Mutex
		slots []*poolSlot[T]
		used  int // the slots that form the stack of idle values
	}
}

// poolSlot is one position in the stack. The garbage collector frees its box unless keepAlive has it.
type poolSlot[T any] struct {
	box       weak.Pointer[poolBox[T]]
	keepAlive sync.Pool
}

type poolBox[T any] struct{ value *T }

// Get removes a value from the pool. If there is none, it returns the result of New, or nil.
func (p *Pool[T]) Get() *T {
	value := p.pop()
	if value == nil && p.New != nil {
		return p.New()
	}
	return value
}

func (p *Pool[T]) pop() *T {
	p.mu.Lock()
	defer p.mu.Unlock()
	for p.mu.used > 0 {
		p.mu.used--
		slot := p.mu.slots[p.mu.used]
		if box := slot.box.Value(); box != nil {
			value := box.value
			box.value = nil
			return value
		}
	}
	return nil
}

// Put adds a value, which the caller must not use afterwards.
func (p *Pool[T]) Put(value *T) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.mu.used == len(p.mu.slots) {
		p.mu.slots = append(p.mu.slots, &poolSlot[T]{})
	}
	slot := p.mu.slots[p.mu.used]
	p.mu.used++

	box, _ := slot.keepAlive.Get().(*poolBox[T])
	if box == nil { // It may be in the part of keepAlive that belongs to another CPU core.
		box = slot.box.Value()
	}
	if box == nil {
		box = &poolBox[T]{}
		slot.box = weak.Make(box)
	}
	box.value = value
	slot.keepAlive.Put(box)
}
