// Package textfile reads text files that may be compressed with gzip or zstd, start with a byte-order
// mark, or be encoded as UTF-16, as PowerShell and Notepad write them. It also escapes CSV cells for
// spreadsheets, and parses their numbers. Its functions are safe for concurrent use, but a Buffers is not.
//
// This package is not meant for embedders.
package textfile
