package otlp

import (
	"runtime"
	"slices"
	"unsafe"
)

// reserveStep is the minimum size of a reservation, in bytes.
const reserveStep = 32 << 10

// meter reserves the memory of a request in steps, and holds the first error that fails the whole request.
// Loops over the input stop once that error is set, so single allocations need no check.
type meter struct {
	reserve  func(int64) error
	reserved int64
	unused   int64 // part of reserved
	err      error
}

func (m *meter) fail(err error) {
	if m.err == nil {
		m.err = err
	}
}

// spend accounts for n bytes that are used until the request ends.
func (m *meter) spend(n int) {
	m.unused -= int64(n)
	if m.unused < 0 {
		m.reserveMore()
	}
}

func (m *meter) reserveMore() {
	step := max(-m.unused, reserveStep)
	m.unused += step
	m.reserved += step
	if m.err == nil {
		m.err = m.reserve(step)
	}
}

// push appends v to s. It charges for the spare capacity too, whether or not an earlier request has
// allocated it, so that a retry has the same result.
func push[T any](m *meter, s []T, v T) []T {
	m.spend(2 * int(unsafe.Sizeof(v)))
	if len(s) == cap(s) && m.err == nil { // append grows large slices by a quarter, which makes far more garbage.
		s = append(make([]T, 0, 2*len(s)), s...)
	}
	return append(s, v)
}

// extend appends a zero element to a slice, and returns it. Setting its fields is faster than appending a struct that was
// just built, because the CPU cannot copy that until all earlier stores have reached the cache.
func extend[T any](s *[]T) *T {
	var zero T
	*s = append(*s, zero)
	return &(*s)[len(*s)-1]
}

// prefetch loads the start of a message into the CPU cache, so that the cache misses overlap. They cannot while the
// message is scanned, because the position of each field depends on the previous one.
func prefetch(b []byte) {
	const line, maxBytes = 64, 128 << 10
	var sum byte
	for i := 0; i < min(len(b), maxBytes); i += line {
		sum += b[i]
	}
	runtime.KeepAlive(sum) // otherwise the compiler removes the loads
}

// emptied returns s with a length of 0, and without references to a request's body.
func emptied[T any](s []T) []T {
	clear(s)
	return s[:0]
}

// span is a half-open range of indexes.
type span struct{ from, to int }

func within[T any](all []T, s span) []T { return slices.Clip(all[s.from:s.to]) }

// view returns b as a string without copying it. The string is valid until b changes.
func view(b []byte) string { return unsafe.String(unsafe.SliceData(b), len(b)) }

// arena holds short byte strings that must not move.
type arena struct{ block []byte }

// maxArenaBlock is the size in bytes at which the blocks of an arena stop growing.
const maxArenaBlock = 2 * batchBytes

// allocate returns an empty slice with a capacity of n bytes.
func (a *arena) allocate(n int) []byte {
	if cap(a.block)-len(a.block) < n {
		a.block = make([]byte, 0, max(n, min(2*cap(a.block), maxArenaBlock)))
	}
	start := len(a.block)
	a.block = a.block[:start+n]
	return a.block[start : start : start+n]
}

// reset invalidates all strings.
func (a *arena) reset() { a.block = a.block[:0] }
