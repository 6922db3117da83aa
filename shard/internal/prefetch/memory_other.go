//go:build !(amd64 || arm64) || purego

package prefetch

import "unsafe"

// Memory does nothing on this platform.
func Memory(unsafe.Pointer, uintptr) {}
