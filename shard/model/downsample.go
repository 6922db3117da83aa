package model

import "slices"

// DownsampleInterval is the resolution of downsampled data, in milliseconds.
const DownsampleInterval = 30 * 60 * 1000

// DownsampleStart returns the start of the downsampling interval that contains t.
func DownsampleStart(t int64) int64 {
	return t - (t%DownsampleInterval+DownsampleInterval)%DownsampleInterval
}

// Fill selects what a read returns in place of the samples that downsampling has dropped.
type Fill uint8

const (
	// FillNone returns only real samples.
	FillNone Fill = iota
	// FillSpread returns an estimate of each dropped sample. Estimates are evenly spaced, preserve the
	// sum of the dropped samples, and add no extremes and, for counters, no resets.
	FillSpread
	// FillHold is like FillSpread, but every estimate has the value of the last real sample. The result
	// is biased, because the real samples include the outliers.
	FillHold
	// FillLinear is like FillSpread, but the estimates of a counter are on straight lines between its real
	// samples. They lose the sum, but a counter that never grew faster than another still never does.
	FillLinear
	// FillPoint is FillLinear for the buckets and counts of classic histograms, and otherwise FillSpread.
	FillPoint
)

// Source returns the Fill to read with, so that ApplyFill can produce f later.
func (f Fill) Source() Fill {
	if f == FillNone || f == FillHold {
		return FillSpread
	}
	return f
}

// Estimate is a time range between two real samples in which downsampling has dropped samples.
type Estimate struct {
	MinT, MaxT int64   // milliseconds, inclusive
	Last       float64 // the value of the real sample before the range
	Gauge      bool    // decreases were dropped, so rates cannot be estimated
	Before     int64   // the series is downsampled up to this time
	// Irregular means that the dropped samples are known to have been unevenly spaced, so that averages over
	// time may be biased. A read from another node sets it for all ranges of a series if it applies to one.
	Irregular bool
}

// Replaced reports whether the range is empty, and marks a late sample at MinT that has replaced an
// estimate. If that sample was not a retry, the series is missing one.
func (e Estimate) Replaced() bool { return e.MaxT < e.MinT }

// AddEstimates appends ranges to c.Estimates and calls ApplyFill. An implementation of Series calls it
// after it has appended samples as for c.Fill.Source().
func (c *Columns) AddEstimates(from int, ranges []Estimate) {
	c.Estimates = append(c.Estimates, ranges...)
	c.ApplyFill(from, ranges)
}

// ApplyFill removes or changes estimates as c.Fill requires. They are the floats from index from on
// that are in one of the ranges, which must be in time order.
func (c *Columns) ApplyFill(from int, ranges []Estimate) {
	switch c.Fill {
	case FillNone:
		c.DropRanges(from, ranges)
	case FillHold:
		for _, e := range ranges {
			skip, _ := slices.BinarySearch(c.T[from:], e.MinT)
			for from += skip; from < len(c.T) && c.T[from] <= e.MaxT; from++ {
				c.V[from] = e.Last
			}
		}
	}
}

// DropRanges removes the floats from index from on that are in one of the ranges, which must be in
// time order.
func (c *Columns) DropRanges(from int, ranges []Estimate) {
	if len(ranges) == 0 {
		return
	}
	k := from
	for i := from; i < len(c.T); i++ {
		for len(ranges) > 0 && ranges[0].MaxT < c.T[i] {
			ranges = ranges[1:]
		}
		if len(ranges) > 0 && ranges[0].MinT <= c.T[i] {
			continue
		}
		if c.T[k], c.V[k] = c.T[i], c.V[i]; i < len(c.ST) {
			c.ST[k] = c.ST[i]
		}
		k++
	}
	c.T, c.V, c.ST = c.T[:k], c.V[:k], c.ST[:min(k, len(c.ST))]
}

// EstimatesWithin returns the ranges that overlap [minT, maxT]. They must be in time order.
func EstimatesWithin(ranges []Estimate, minT, maxT int64) []Estimate {
	for len(ranges) > 0 && ranges[0].MaxT < minT {
		ranges = ranges[1:]
	}
	for len(ranges) > 0 && ranges[len(ranges)-1].MinT > maxT {
		ranges = ranges[:len(ranges)-1]
	}
	return ranges
}
