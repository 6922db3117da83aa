// Package overlap decides which transferred samples fall in a period in which the destination has its own samples of
// the series. The commands import and copy use it, and so does the server for an import whose credentials cannot read.
//
// The package performs no I/O. Nothing in it is safe for concurrent use.
package overlap
