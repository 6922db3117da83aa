// Package model defines the types that the storage, cluster, query and server packages share:
//
//   - the binary key that encodes the labels of a series ([AppendKey])
//   - samples to be written ([Batch]) and samples that were read ([Columns], [HistogramColumns])
//   - the interfaces for reading ([Reader]) and for subscribing to new samples ([Feeder])
//   - the errors that callers can match with errors.Is and errors.As
//   - the request ID in a context ([RequestOf])
//
// # Readers
//
// Every [Reader] has all methods, so a client needs no type assertions and no fallbacks. A Reader that cannot support the
// query cache or push-down returns nil from Changes and the zero value from Placement. [SelectAll], [Select] and
// [SelectStored] are functions on top of Reader.SelectStreams.
//
// To add behaviour to a Reader, use [Wrap]. Do not embed a Reader, or a type that implements it, in order to override
// some of its methods: the promoted methods would return the series that the others hide. A Reader that Wrap cannot
// express holds its source in a named field, so that it stops compiling when the interface gains a method.
// TestNoTypeEmbedsReader enforces this in the whole module.
//
// # Series
//
// Every [Series] also has all methods. [NewSeries] derives them from labels and a function that reads the samples. The rule
// against embedding applies here too.
//
// Only [Prefetcher] and [MergeableSeries] require a type assertion. They operate on several series of local shards at a
// time, which a wrapper cannot forward, and they change only the speed of a query.
//
// # Dependencies and concurrency
//
// The package imports no other package of the project, performs no I/O and starts no goroutines. A
// Batch, Columns or Stream must be used by one goroutine at a time. Other values are immutable after
// construction unless their documentation specifies otherwise.
package model
