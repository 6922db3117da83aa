package query

import "github.com/strandline-db/strandline/query/internal/functions"

// Function describes how the results of a PromQL function depend on series, for code that analyzes expressions.
type Function struct {
	// PerSeries is set if each result is computed from one series, and has its labels, except for the metric name.
	PerSeries bool
	// Relabels is set if the function only changes a label of each series.
	Relabels bool
	// Sorts is set if the function only sorts its input.
	Sorts bool
	// Absent is set if the function returns a series for an empty input, with labels from the matchers of its selector.
	Absent bool
	// SelectsSeries is set if the function reads series that no selector in the query selects.
	SelectsSeries bool
}

// DescribeFunction returns the description of a PromQL function, or the zero value if there is no such function.
func DescribeFunction(name string) Function {
	f := functions.Of(name)
	return Function{
		PerSeries:     f.Has(functions.PerSeries),
		Relabels:      f.Has(functions.Relabels),
		Sorts:         f.Has(functions.Sorts),
		Absent:        f.Has(functions.Absent),
		SelectsSeries: f.Has(functions.SelectsSeries),
	}
}
