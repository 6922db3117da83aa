// Package manualindex groups the pages of the manual by task, for the command line and the web UI.
// It has no state, and the caller owns each result.
package manualindex
