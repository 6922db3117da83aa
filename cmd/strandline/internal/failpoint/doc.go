// Package failpoint lets tests crash the binary at a given step. In builds with the invariants tag,
// STRANDLINE_FAILPOINT=name:n kills the process when it reaches that failpoint for the nth time.
// The value short-intervals:1 kills nothing, and makes periodic jobs run within seconds.
//
// On linux/amd64, these builds can also run with a wrong wall clock. STRANDLINE_CLOCK_OFFSET_FILE names a file
// that contains the offset in seconds as a little-endian int64. Overwriting it in place steps the clock of the
// running process. A second int64, which is optional, is the offset of the monotonic clock. Lowering both while the
// process is stopped imitates a suspended machine.
package failpoint
