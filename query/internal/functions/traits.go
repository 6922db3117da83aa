package functions

import (
	"github.com/prometheus/prometheus/promql/parser"

	"github.com/strandline-db/strandline/shard/model"
)

// Trait is a property of a function, or a set of properties.
type Trait uint32

// Facts about a function. Omitting one that applies causes wrong results or missing warnings.
const (
	// KeepsName is for a range function whose results have the metric name of their input.
	KeepsName Trait = 1 << iota
	// ReturnsHistograms is for a function that can return the native histograms of its input, or their sums or differences.
	ReturnsHistograms
	// Relabels is for a function that sets the label in its second argument.
	Relabels
	// Absent is for a function that returns a series if its input is empty, with labels from the matchers of its selector.
	Absent
	// ReadsBuckets is for a function that combines the series of a classic histogram.
	ReadsBuckets
	// SelectsSeries is for a function that reads series which no selector in the query selects.
	SelectsSeries
	// Sorts is for a function that only sorts its input, and warns in a range query.
	Sorts
	// QueryRange is for a function whose value depends on the start, end or step of the query.
	QueryRange
	// Counter is for a function that depends on every counter reset in its window, and so on start timestamps.
	Counter
	// Deltas is for a Counter function that recognizes samples with delta temporality.
	Deltas
	// ChecksCounter is for a function that reports metric names without a counter's suffix, and overlapping start timestamps.
	ChecksCounter
	// Increments is for a range function that reads what each sample adds to its counter, instead of the samples. It depends on
	// the sample before its window. See package increments.
	Increments
	// PrometheusOnly is for a function that needs more than the timestamps and values of samples. It always falls back.
	PrometheusOnly
	// SortsWindow is for a function that sorts the values of each window, which counts toward the limit on subqueries.
	SortsWindow

	// Facts about downsampled data, which determine the estimates that a function reads and its warnings.

	// Sums is for a function that adds the values of its window.
	Sums
	// Differences is for a function that subtracts samples from each other.
	Differences
	// FitsLine is for a function that fits a line to its window, which is never exact.
	FitsLine
	// IndividualSamples is for a function that depends on the distribution of the values in its window.
	IndividualSamples

	// Optimizations that are valid for a function. Omitting one is safe.

	// PreservesMean is for a function that is linear in its float values, or independent of them. It needs no warning about
	// downsampled data.
	PreservesMean
	// PerSeries is for a function that computes each result from one series and keeps its labels, except for the metric name.
	// It is pushed down. Nodes of the previous release use their own table to find joins, and otherwise decline the fragment.
	// Without it, access control assumes that the function combines series, and hides the teams' SLO results from its operand.
	PerSeries
	// Elementwise is for a PerSeries function that computes each float from the float at the same step, and ignores native
	// histograms. A join can skip the series of its input.
	Elementwise
	// KeepsOrder is for a function of an instant vector that returns series in the order of its input, so that an aggregation
	// over it can be cached. All range functions and Elementwise ones do, and need not set it.
	KeepsOrder
	// OneSeries is for a function that returns a vector of at most one series.
	OneSeries
	// IgnoresValues is for a range function whose kernel uses only timestamps, so that it also applies to native histograms.
	IgnoresValues
)

// Function describes a PromQL function.
type Function struct {
	Traits Trait
	// Need is what a range function requires of the samples in a window. If it is set, the storage can use rollups and the
	// statistics of chunks. 0: all samples.
	Need model.Need
}

// Of returns the description of a function. It is the zero value if there is no such function.
func Of(name string) Function { return table[name] }

// Has reports whether the function has at least one of the traits.
func (f Function) Has(traits Trait) bool { return f.Traits&traits != 0 }

// Is reports whether a node is a call of a function that has at least one of the traits.
func Is(node parser.Node, traits Trait) bool {
	call, ok := node.(*parser.Call)
	return ok && Of(call.Func.Name).Has(traits)
}
