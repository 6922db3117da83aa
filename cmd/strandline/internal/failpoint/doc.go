// Package failpoint lets tests crash the binary at a given step. In builds with the invariants tag,
// STRANDLINE_FAILPOINT=name:n kills the process when it reaches that failpoint for the nth time.
package failpoint
