// Package xorchunk encodes floats as XOR chunks, for streamed remote read. The output equals that of Prometheus' package
// chunkenc byte for byte, and the documentation of its TSDB describes the format. That package appends
// a sample at a time, in bits and bytes. This one encodes whole columns, a 64-bit word at a time.
//
// It keeps no state, and is safe for concurrent use.
package xorchunk
