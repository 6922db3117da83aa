// Package delegated encodes a whole query that one node sends to another, and its result. FORMAT.md describes the messages.
//
// Decoded values own their memory. All types are plain data.
package delegated
