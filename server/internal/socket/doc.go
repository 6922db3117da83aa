// Package socket inspects the operating system's state of a connection, below TLS and other wrappers.
// It never consumes data or blocks. All functions are safe for concurrent use.
//
// This package is not meant for embedders.
package socket
