// Package model defines the types that the storage, cluster, query and server packages share:
//
//   - the binary key that encodes the labels of a series ([AppendKey])
//   - samples to be written ([Batch]) and samples that were read ([Columns], [HistogramColumns])
//   - the interfaces for reading ([Reader]) and for subscribing to new samples ([Feeder])
//   - the errors that callers can match with errors.Is and errors.As
//   - the request ID in a context ([RequestOf])
//
// # Optional interfaces
//
// A Reader may implement optional interfaces. Queries return correct results without them, but need
// more time or memory. Access them with these functions instead of type assertions:
//
//	Interface       Enables                               Function
//	StreamReader    large selections in bounded memory    SelectStreams
//	ShardedReader   selections without a global sort      SelectSharded
//	ChangesReader   the query cache                       ChangesOf
//	Scatterer       aggregation push-down                 As
//	Placed          push-down for HA pairs                As
//
// To add behaviour to a Reader, use [Wrap], which handles all five. A struct that embeds the Reader
// interface is also correct, but hides all five. Do not embed a concrete reader type: the promoted
// methods would bypass the methods that you override.
//
// # Dependencies and concurrency
//
// The package imports no other package of the project, performs no I/O and starts no goroutines. A
// Batch, Columns or Stream must be used by one goroutine at a time. Other values are immutable after
// construction unless their documentation specifies otherwise.
package model
