// Package output writes the results of a rule, and the stale markers for the series that have ended.
//
// A [Set] has the series that one rule wrote last. [Set.Match] finds them for the samples of an evaluation, and [StoreAll]
// writes those of several rules in one batch. Live evaluation, backfills and repairs use the same code.
//
// No type is safe for concurrent use. A Set keeps copies of the labels, and an Appender must not retain a batch.
package output
