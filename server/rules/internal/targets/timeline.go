package targets

import (
	"slices"
	"time"

	"github.com/prometheus/prometheus/model/histogram"
	"github.com/prometheus/prometheus/model/value"
	"github.com/prometheus/prometheus/storage"
	"github.com/prometheus/prometheus/tsdb/chunkenc"
)

const (
	// assumedInterval is the interval of a series with only one sample.
	assumedInterval = time.Minute
	// intervalSteps is the number of the latest steps between samples whose median is the interval.
	intervalSteps = 7
)

// Timeline summarizes the recent timestamps of a series.
type Timeline struct {
	Last     time.Time // zero if there are no samples
	Interval time.Duration
	Ended    bool // the last sample is a stale marker, or there is none
	Gaps     []Gap

	measured bool // Interval is not assumed
}

// Gap is a time between two samples in which at least one sample is missing.
type Gap struct{ From, To time.Time }

// Due returns the time after which the next sample is overdue. As in rate, an interval can be 10% longer.
func (t *Timeline) Due() time.Time { return t.Last.Add(t.Interval * 11 / 10) }

// Truncation returns since when a gap has truncated a range that ends at a time, because the range begins in that gap.
// A rate is then too low, or missing. A gap in the middle of its range does not change it.
func (g Gap) Truncation(at time.Time, window time.Duration) (since time.Time, ok bool) {
	if start := at.Add(-window); start.Before(g.From) || !start.Before(g.To) {
		return time.Time{}, false
	}
	if window <= g.To.Sub(g.From) {
		return g.From, true
	}
	return g.From.Add(window), true
}

// TimelineReader reuses its memory for many series. The zero value is ready for use.
type TimelineReader struct {
	iterator  chunkenc.Iterator
	histogram *histogram.FloatHistogram
	steps     []step
}

// step has the timestamps of two consecutive samples, neither of which is a stale marker.
type step struct{ from, to int64 }

func (s step) length() time.Duration { return time.Duration(s.to-s.from) * time.Millisecond }

// Read returns the timeline of a series.
func (r *TimelineReader) Read(s storage.Series) (Timeline, error) {
	t := Timeline{Interval: assumedInterval, Ended: true}
	r.iterator = s.Iterator(r.iterator)
	r.steps = r.steps[:0]

	var last int64
	samples := 0
	for kind := r.iterator.Next(); kind != chunkenc.ValNone; kind = r.iterator.Next() {
		isMarker := r.isStaleMarker(kind)
		if !t.Ended && !isMarker {
			r.steps = append(r.steps, step{from: last, to: r.iterator.AtT()})
		}
		last = r.iterator.AtT()
		t.Ended = isMarker
		samples++
	}
	if samples > 0 {
		t.Last = time.UnixMilli(last)
	}

	if len(r.steps) > 0 {
		t.Interval = medianLength(r.steps[max(0, len(r.steps)-intervalSteps):])
		t.measured = true
	}
	for _, s := range r.steps {
		if s.length() > t.Interval*3/2 {
			t.Gaps = append(t.Gaps, Gap{From: time.UnixMilli(s.from), To: time.UnixMilli(s.to)})
		}
	}
	return t, r.iterator.Err()
}

func (r *TimelineReader) isStaleMarker(kind chunkenc.ValueType) bool {
	if kind == chunkenc.ValFloat {
		_, v := r.iterator.At()
		return value.IsStaleNaN(v)
	}
	_, r.histogram = r.iterator.AtFloatHistogram(r.histogram)
	return value.IsStaleNaN(r.histogram.Sum)
}

// medianLength returns the lower median, which neither a gap nor the extra scrape of a restarted sender changes.
func medianLength(steps []step) time.Duration {
	lengths := make([]time.Duration, 0, intervalSteps)
	for _, s := range steps {
		lengths = append(lengths, s.length())
	}
	slices.Sort(lengths)
	return lengths[(len(lengths)-1)/2]
}
