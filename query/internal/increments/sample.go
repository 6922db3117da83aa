package increments

import (
	"iter"
	"math"

	"github.com/prometheus/prometheus/model/histogram"
	"github.com/prometheus/prometheus/model/value"

	"github.com/strandline-db/strandline/query/internal/deltas"
	"github.com/strandline-db/strandline/shard/model"
	"github.com/strandline-db/strandline/shard/model/temporality"
)

// All times are in milliseconds.
const (
	minute = 60 * 1000
	hour   = 60 * minute
	day    = 24 * hour

	// maxGap covers a weekly job. It is limited because each new series causes a search of that length.
	maxGap = 8 * day
	// maxStartAge is how long a counter may have run before its first sample, if that is to count. Minutes would be too
	// short, because most OpenTelemetry SDKs give a series that appears late the start of the process.
	maxStartAge = day
	// maxClockSkew is how far a start may be after its sample. The target's clock sets the one, and the scraper's the other.
	maxClockSkew = 5 * minute
)

// Reach returns how long before a sample its predecessor can be, for windows of a width. Both are in milliseconds. It is at
// least the width, because rollups do not show the gaps within a window.
func Reach(width int64) int64 { return max(maxGap, width) }

// sample is a float or a native histogram. Its zero value stands for a missing sample.
type sample struct {
	exists bool
	t      int64
	stored int64 // the start timestamp with its temporality
	value  float64
	h      *histogram.FloatHistogram // replaces value
}

func (s *sample) start() int64 { return temporality.Start(s.stored) }

func (s *sample) isDelta() bool { return temporality.IsDelta(s.stored) }

// startsRecently reports whether the whole value of a first sample can be attributed to its time. A start that equals
// the time of the sample is how OpenTelemetry declares an unknown one.
func (s *sample) startsRecently() bool {
	start := s.start()
	return start != 0 && start != s.t && s.t-start <= maxStartAge && start-s.t <= maxClockSkew
}

// restartsAfter reports whether the start timestamp marks a counter reset.
func (s *sample) restartsAfter(previous *sample) bool {
	if s.stored == previous.stored {
		return false
	}
	if s.start() > s.t { // If the previous start was also ahead, the sender may move it with every sample.
		return s.startsRecently() && previous.start() <= previous.t
	}
	return deltas.IsReset(previous.start(), previous.t, s.start(), s.t)
}

// contribution is the part of a sample's value that is new.
type contribution uint8

const (
	unknown contribution = iota
	wholeValue
	difference // from the previous sample
)

// contributionAfter classifies a sample. previous may be missing.
func (s *sample) contributionAfter(previous *sample, reach int64) contribution {
	if s.isDelta() {
		return wholeValue
	}

	if !previous.exists || s.t-previous.t > reach {
		if s.startsRecently() {
			return wholeValue
		}
		return unknown
	}

	if previous.isDelta() || (previous.h == nil) != (s.h == nil) {
		// The values cannot be compared, and one that starts earlier includes events that have been counted.
		if s.startsRecently() && s.start() >= previous.t {
			return wholeValue
		}
		return unknown
	}

	if s.value < previous.value || s.restartsAfter(previous) || s.h != nil && s.h.DetectReset(previous.h) {
		return wholeValue
	}
	return difference
}

// floatAt returns a float of c. It is missing if its value is a staleness marker or another NaN.
func floatAt(c *model.Columns, i int) sample {
	s := sample{exists: !math.IsNaN(c.V[i]), t: c.T[i], value: c.V[i]}
	if len(c.ST) > 0 {
		s.stored = c.ST[i]
	}
	return s
}

// histogramAt is floatAt for a native histogram.
func histogramAt(c *model.Columns, i int) sample {
	h := c.Hist[i].Float()
	if h.CounterResetHint == histogram.NotCounterReset { // The sender's previous sample may not have been stored.
		h.CounterResetHint = histogram.UnknownCounterReset
	}
	return sample{exists: !value.IsStaleNaN(h.Sum), t: c.Hist[i].T, stored: c.Hist[i].ST, h: h}
}

// samplesOf returns the floats and histograms that have a value, in time order. The caller may overwrite the entries that it
// has received.
func samplesOf(c *model.Columns) iter.Seq[sample] {
	return func(yield func(sample) bool) {
		for f, h := 0, 0; f < len(c.T) || h < len(c.Hist); {
			var next sample
			if h == len(c.Hist) || f < len(c.T) && c.T[f] < c.Hist[h].T {
				next = floatAt(c, f)
				f++
			} else {
				next = histogramAt(c, h)
				h++
			}

			if next.exists && !yield(next) {
				return
			}
		}
	}
}
