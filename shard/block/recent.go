package block

import (
	"sync/atomic"
	"weak"
)

// handle refers to a value without keeping it in memory once the cache has released it.
type handle[T any] struct {
	strong atomic.Pointer[T] // faster than weak; nil after release
	weak   weak.Pointer[T]
}

func newHandle[T any](v *T) *handle[T] {
	h := &handle[T]{weak: weak.Make(v)}
	h.strong.Store(v)
	return h
}

// value returns nil if the value has been freed.
func (h *handle[T]) value() *T {
	if v := h.strong.Load(); v != nil {
		return v
	}
	return h.weak.Value()
}

// release implements releaser for the value, which embeds its handle.
func (h *handle[T]) release(*Cache) { h.strong.Store(nil) }

// recent finds the values that a file has used last, so that reading a series takes no lock. A value stays in
// memory only while the cache or a Scan holds it.
type recent[T any] struct {
	keys   [8]atomic.Uint32
	values [8]atomic.Pointer[handle[T]]
	next   atomic.Uint32
}

// slot returns the position of a key, or -1.
func (r *recent[T]) slot(key uint32) int {
	for i := range r.keys {
		if r.keys[i].Load() == key+1 {
			return i
		}
	}
	return -1
}

// get returns the value of a key, or nil. The caller must check it: during a put, it can be that of another key.
func (r *recent[T]) get(key uint32) *T {
	if i := r.slot(key); i >= 0 {
		return r.values[i].Load().value()
	}
	return nil
}

func (r *recent[T]) put(key uint32, v *handle[T]) {
	i := r.slot(key)
	if i < 0 {
		i = int(r.next.Add(1) % uint32(len(r.keys)))
	}
	r.values[i].Store(v)
	r.keys[i].Store(key + 1)
}
