package importplan

import (
	"slices"
	"time"
)

// maxInterval is the longest scrape interval for which an overlap is detected, in milliseconds.
const maxInterval = int64(10 * time.Minute / time.Millisecond)

// coverage describes the periods in which the destination has its own samples of one series.
//
// A sample is the destination's own if the source has none with its timestamp. Samples that arrived through remote
// write or an earlier import have the timestamps of the source, so sending them again stores nothing twice.
type coverage struct {
	stored []int64 // sorted timestamps in the destination
	own    []bool  // for each of stored
	first  int64   // oldest timestamp of the source
}

// newCoverage compares the sorted timestamps of a series in the source, of which there must be at least one, with those
// in the destination. imported reports whether a timestamp is in a period that this import has already filled.
func newCoverage(source, stored []int64, imported func(int64) bool) *coverage {
	c := &coverage{stored: stored, own: make([]bool, len(stored)), first: source[0]}
	for i, t := range stored {
		_, inSource := slices.BinarySearch(source, t)
		c.own[i] = !inSource && !imported(t)
	}
	return c
}

// interval returns the time between stored[i-1] and stored[i] if both are own samples at a plausible distance, or else 0.
func (c *coverage) interval(i int) int64 {
	if i < 1 || i >= len(c.stored) || !c.own[i-1] || !c.own[i] || c.stored[i]-c.stored[i-1] > maxInterval {
		return 0
	}
	return c.stored[i] - c.stored[i-1]
}

// covers reports whether a sample at t would be stored in addition to the destination's own samples.
// It is false in a gap of at least one missed scrape, so that the import fills the gap.
func (c *coverage) covers(t int64) bool {
	next, exists := slices.BinarySearch(c.stored, t)
	if exists || next == 0 {
		return false
	}
	if next < len(c.stored) {
		return isRegular(c.interval(next), max(c.interval(next-1), c.interval(next+1)))
	}
	// The destination's next scrape is still to come. A sample that is older than all samples of the source is no
	// evidence for that, because it can be the end of an earlier import.
	newest := c.stored[next-1]
	return newest > c.first && isRegular(t-newest, c.interval(next-1))
}

// isRegular reports whether a distance is at most 50% longer than the usual one. 0 means unknown for both.
func isRegular(distance, usual int64) bool { return distance > 0 && distance <= usual+usual/2 }
