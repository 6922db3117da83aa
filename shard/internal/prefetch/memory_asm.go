//go:build (amd64 || arm64) && !purego

package prefetch

import "unsafe"

// Memory prefetches size bytes from start on. They need not belong to one allocation.
//
//go:noescape
func Memory(start unsafe.Pointer, size uintptr)
