// Package prefetch starts loading memory into the CPU cache without waiting for it, which Go cannot express.
//
// A prefetch never faults and has no effect other than on speed, so it needs no synchronization. On architectures other
// than amd64 and arm64, and with the purego build tag, the functions do nothing.
package prefetch
