// Package samplediff compares the raw samples of two servers, and copies the samples that one of them lacks.
//
// Both operations divide each time range by series into parts that fit in a memory limit (walk.go). They read one part
// at a time into memory (window.go), and pair the samples of each series by their timestamps (match.go). Checksums would
// need less memory, but they cannot allow for a server that rounds values, and cannot identify the missing samples.
//
// Compare reports the differences. Copy sends the missing samples, except those that package overlap excludes (plan.go,
// send.go), and then compares these parts again. It keeps no state between runs.
//
// Each Source is read from one goroutine. The package keeps no reference to a batch that a Source emits.
package samplediff
