package overlap

import (
	"cmp"
	"slices"
	"time"
)

// maxInterval is the longest scrape interval for which an overlap is detected, in milliseconds.
const maxInterval = int64(10 * time.Minute / time.Millisecond)

// Margin is the distance from the source's samples, in milliseconds, within which stored samples affect a Coverage.
const Margin = 2 * maxInterval

// Coverage describes the periods in which the destination has its own samples of one series.
//
// A sample is the destination's own if the source has none with its timestamp. Samples that arrived through remote
// write or an earlier import have the timestamps of the source, so sending them again stores nothing twice.
type Coverage struct {
	source      []int64 // sorted timestamps in the source
	stored      []int64 // sorted timestamps in the destination
	own         []bool  // for each of stored
	first, last int64   // oldest and newest timestamp of the source
}

// NewCoverage compares the sorted timestamps of a series in the source, of which there must be at least one, with those
// in the destination. imported reports whether a timestamp is in a period that this import has already filled, and may be nil.
func NewCoverage(source, stored []int64, imported func(int64) bool) *Coverage {
	c := &Coverage{source: source, stored: stored, own: make([]bool, len(stored)), first: source[0], last: source[len(source)-1]}
	for i, t := range stored {
		_, inSource := slices.BinarySearch(source, t)
		c.own[i] = !inSource && (imported == nil || !imported(t))
	}
	return c
}

// distance returns the time between stored[i-1] and stored[i] if it is a plausible scrape interval, or else 0.
func (c *Coverage) distance(i int) int64 {
	if i < 1 || i >= len(c.stored) || c.stored[i]-c.stored[i-1] > maxInterval {
		return 0
	}
	return c.stored[i] - c.stored[i-1]
}

// Covers reports whether a sample at t would be stored in addition to the destination's own samples.
// It is false in a gap of at least one missed scrape, so that the import fills the gap.
func (c *Coverage) Covers(t int64) bool {
	next, exists := slices.BinarySearch(c.stored, t)
	if exists || next == 0 {
		return false
	}
	if next < len(c.stored) {
		return c.areConsecutiveScrapes(next)
	}
	newest := c.stored[next-1]
	if c.last-newest > maxInterval { // The destination has stopped scraping.
		return false
	}
	// The destination's next scrape is still to come. A sample that is older than all samples of the source is no
	// evidence for that, because it can be the end of an earlier import.
	return newest > c.first && isRegular(t-newest, c.distance(next-1)) && c.own[next-1] && c.own[next-2]
}

// Interleaved returns the timestamps of the source that are new and not covered, although the destination has its own
// sample in the preceding scrape interval. Such samples are too few or too far apart to prove an overlap.
func (c *Coverage) Interleaved() (times []int64) {
	for k, own := range c.stored {
		if !c.own[k] || own < c.first || own > c.last {
			continue
		}
		i, _ := slices.BinarySearch(c.source, own)
		_, exists := slices.BinarySearch(c.stored, c.source[i])
		if !exists && !c.Covers(c.source[i-1]) && !c.Covers(c.source[i]) && !c.followsGap(i) {
			times = append(times, c.source[i])
		}
	}
	return slices.Compact(times)
}

// followsGap reports whether the source has missed a scrape before source[i], which must not be its first sample.
func (c *Coverage) followsGap(i int) bool {
	for _, k := range []int{i - 1, i + 1} {
		if 0 < k && k < len(c.source) && !isRegular(c.source[i]-c.source[i-1], c.source[k]-c.source[k-1]) {
			return true
		}
	}
	return false
}

// areConsecutiveScrapes reports whether the destination has scraped stored[i-1] and stored[i], and missed nothing between them.
func (c *Coverage) areConsecutiveScrapes(i int) bool {
	before := c.distance(i - 1)
	after := c.distance(i + 1)
	switch {
	case c.own[i-1] && c.own[i]:
		return isRegular(c.distance(i), max(before, after))
	case c.own[i-1] && c.stored[i-1] > c.first, c.own[i] && c.stored[i] < c.last:
		// The source may have imported the other scrape. That is weaker evidence, so both neighbors must support it.
		return isRegular(c.distance(i), min(cmp.Or(before, after), cmp.Or(after, before)))
	}
	return false
}

// isRegular reports whether a distance is at most 50% longer than the usual one. 0 means unknown for both.
func isRegular(distance, usual int64) bool { return distance > 0 && distance <= usual+usual/2 }
