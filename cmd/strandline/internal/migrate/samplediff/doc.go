// Package samplediff compares the raw samples of two servers, and copies the samples that one of them lacks.
//
// Both operations read one time window at a time into memory (window.go), and pair the samples of each series by
// their timestamps (match.go). The length of the windows adapts to a memory limit (walk.go). Checksums would need less
// memory, but they cannot allow for a server that rounds values, and cannot identify the missing samples.
//
// Compare reports the differences. Copy sends the missing samples (plan.go, send.go), and then reads both servers again
// to verify them. It needs no state to resume, and never sends a sample twice to a server that would store it twice.
// A journal (journal.go) lets a later run report the samples that the destination has altered.
//
// Each Source is read from one goroutine. The package keeps no reference to a batch that a Source emits.
package samplediff
