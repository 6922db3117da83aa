package block

import (
	"sync/atomic"
	"weak"
)

// recent finds the values that a file has used last, so that reading a series takes no lock. Its pointers are
// weak: a value stays in memory only while the cache or a Scan holds it.
type recent[T any] struct {
	keys   [8]atomic.Uint32
	values [8]atomic.Pointer[weak.Pointer[T]]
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
		return r.values[i].Load().Value()
	}
	return nil
}

func (r *recent[T]) put(key uint32, v *weak.Pointer[T]) {
	i := r.slot(key)
	if i < 0 {
		i = int(r.next.Add(1) % uint32(len(r.keys)))
	}
	r.values[i].Store(v)
	r.keys[i].Store(key + 1)
}
