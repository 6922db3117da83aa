// Package manualindex groups the pages of the manual by task and searches their text, for the command line and the web UI.
//
// An [Index] is immutable and safe for concurrent use. It keeps about 4 MB, regardless of what is searched. The caller
// owns each result.
package manualindex
