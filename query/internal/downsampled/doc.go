// Package downsampled defines how PromQL functions read downsampled data, and creates the annotations
// that a result includes if they have.
//
// An evaluation puts a [Recorder] into its context. Both query engines report each series that they
// read to it. [Checks] finds the operations further out in the expression that estimates would bias.
// A Recorder is safe for concurrent use, and a [Summary] is immutable.
package downsampled
