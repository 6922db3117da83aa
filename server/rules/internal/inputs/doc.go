// Package inputs determines which series a rule reads, by analyzing its expression.
//
// [Parse] returns the selectors of an expression. The [Binding] of a selector has the labels that a result shares with the
// series from which it is computed, so it identifies the series on which one alert depends. [Resolve] also follows the
// recording rules whose results an expression selects.
//
// The package performs no I/O. Its values are immutable, and safe for concurrent use.
package inputs
