// Package index evaluates label matchers against an inverted index.
//
// [Select], [LabelNames] and [LabelValues] work on any [Source] of postings, which are sorted lists
// of series IDs. The head and each block provide their own, so a matcher
// has the same meaning wherever a series is stored.
//
// # Matcher semantics
//
// As in Prometheus, a missing label is treated as a label with an empty value. For example, {a=""},
// {a!="x"} and {a=~"x|"} all select series that have no label a.
//
// # Memory and concurrency
//
// The caller owns the slices that Select, LabelNames and LabelValues return. They never modify the
// slices of a Source whose postings are not compressed, or those of a [MatchCache].
//
// The postings of the head are compressed (see shard/internal/postings). Select intersects them without
// decoding more than it needs.
//
// The package performs no I/O and starts no goroutines.
//
// This package is not meant for embedders.
package index
