// Package chunk compresses the samples of one series.
//
// An [Encoder] turns columns of timestamps, values (or opaque blobs) and optional start timestamps
// into a self-contained byte string. A [Decoder] decodes it into flat slices, many values at a time.
// The compression is lossless: every float64 keeps its exact bits. FORMAT.md describes the format.
//
// # Encodings
//
// Each column stores the ID of its encoding, so encodings can be added while old chunks remain
// readable. Timestamps, start timestamps, lengths and most values are stored as integer columns:
// a transform reduces them to small residuals (transform.go), which are then bit-packed (layers.go).
// Nearly all metric values are exact or approximate decimals with a common exponent, and are scaled
// to integers. Other values are encoded by their bit patterns. Each value encoding has its own
// enc_*.go file, and FORMAT.md explains how to add one.
//
// The encoder analyzes a column once, computes the exact size of each promising encoding, and writes
// only the smallest. On recorded exporter data in chunks of 240 samples, it uses 0.18 bytes per
// value, compared with 0.57 for Gorilla-style XOR encoding.
//
// The loops that unpack, add up and scale integers are in internal/simd, which uses AVX2 if the CPU has it.
//
// Native histograms are blobs, which [Encoder.Histograms] stores with a column per bucket (hist*.go).
// [Decoder.Blobs] restores the blobs, and [Decoder.OpenHistograms] gives access to the columns.
//
// # Ownership and concurrency
//
// Encoders and Decoders hold reusable buffers and are not safe for concurrent use. Their zero values
// are ready to use. Both append to the caller's slices, keep no reference to them, and do not
// allocate in steady state. Blobs that a Decoder returns alias the chunk's bytes, or share one
// allocation if the chunk is columnar.
//
// The package performs no I/O, and leaves checksums to package block. Given corrupt input, a decoder
// returns an error or incorrect values, but never panics, reads past the end of the chunk, or returns
// more than [MaxSamples] samples.
//
// This package is not meant for embedders.
package chunk
