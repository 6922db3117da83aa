package prefetch

import "unsafe"

// Value prefetches the value that p points to.
func Value[T any](p *T) { Memory(unsafe.Pointer(p), unsafe.Sizeof(*p)) }

// String prefetches the bytes of s.
func String(s string) { Memory(unsafe.Pointer(unsafe.StringData(s)), uintptr(len(s))) }

// Head prefetches up to size bytes at the start of b.
func Head(b []byte, size int) {
	Memory(unsafe.Pointer(unsafe.SliceData(b)), uintptr(min(size, len(b))))
}

// Tail prefetches up to size bytes at the end of b.
func Tail(b []byte, size int) { Head(b[max(0, len(b)-size):], size) }
