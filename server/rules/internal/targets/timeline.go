package targets

import (
	"slices"
	"time"

	"github.com/prometheus/prometheus/model/histogram"
	"github.com/prometheus/prometheus/model/value"
	"github.com/prometheus/prometheus/storage"
	"github.com/prometheus/prometheus/tsdb/chunkenc"

	"github.com/strandline-db/strandline/server/rules/internal/inputs"
)

const (
	// assumedInterval is the interval of a series with only one sample.
	assumedInterval = time.Minute
	// intervalSteps is the number of the latest steps between samples whose median is the interval.
	intervalSteps = 7
)

// Timeline summarizes the recent timestamps of a series. It is the only estimate of when a series lacks samples.
type Timeline struct {
	First    time.Time // zero if there are no samples
	Previous time.Time // of the sample before Last; zero if there is none, or one of them is a stale marker
	Last     time.Time // zero if there are no samples
	Interval time.Duration
	Ended    bool // the last sample is a stale marker, or there is none
	Gaps     []Gap

	samples   int
	measured  bool // Interval is not assumed
	absences  []absence
	finalGaps []Gap // those that end with a stale marker
}

// absence is the time from a stale marker to the next value.
type absence struct {
	marker  time.Time
	resumed time.Time // zero if the series has no later value
}

// Gap is a time between two samples that exceeds the interval. It can be shorter than two, as when an HA pair changes its replica.
type Gap struct {
	From, To time.Time
	Excess   time.Duration // over the interval
}

// maxStep returns the longest regular time between two samples. As in rate, it is 10% longer than the interval.
func (t *Timeline) maxStep() time.Duration { return t.Interval * 11 / 10 }

// Deadline returns the time after which the next sample is overdue.
func (t *Timeline) Deadline() time.Time { return t.Last.Add(t.maxStep()) }

// minCumulativeShare is the inverse of the part of a cumulative range that a gap must cover to affect it.
const minCumulativeShare = 10

// Affects returns since when a gap has changed the result of a range that ends at a time. A rate is too low, or missing, only
// while its range begins in the gap.
func (g Gap) Affects(at time.Time, r inputs.Range) (since time.Time, ok bool) {
	start := at.Add(-r.Length)
	length := g.To.Sub(g.From)
	switch {
	case !start.Before(g.To) || !at.After(g.From):
		return time.Time{}, false
	case r.Cumulative && g.Excess >= r.Length/minCumulativeShare:
		return g.From, true
	case start.Before(g.From):
		return time.Time{}, false
	case r.Length <= length:
		return g.From, true
	}
	return g.From.Add(r.Length), true
}

// TimelineReader reuses its memory for many series. The zero value is ready for use.
type TimelineReader struct {
	iterator  chunkenc.Iterator
	histogram *histogram.FloatHistogram

	// These describe the series that is being read.
	timeline   Timeline
	steps      []step // between two values
	finalSteps []step // from a value to a stale marker
}

// step has the timestamps of two consecutive samples.
type step struct{ from, to int64 }

func (s step) length() time.Duration { return time.Duration(s.to-s.from) * time.Millisecond }

// Read returns the timeline of a series.
func (r *TimelineReader) Read(s storage.Series) (Timeline, error) {
	r.reset()
	r.iterator = s.Iterator(r.iterator)
	for kind := r.iterator.Next(); kind != chunkenc.ValNone; kind = r.iterator.Next() {
		r.add(r.iterator.AtT(), r.isStaleMarker(kind))
	}
	return r.finish(), r.iterator.Err()
}

// TimelineOf returns the timeline of a series that has values at ascending times in milliseconds.
func TimelineOf(times []int64) Timeline {
	var r TimelineReader
	r.reset()
	for _, t := range times {
		r.add(t, false)
	}
	return r.finish()
}

func (r *TimelineReader) reset() {
	r.timeline = Timeline{Interval: assumedInterval, Ended: true}
	r.steps = r.steps[:0]
	r.finalSteps = r.finalSteps[:0]
}

// add adds the next sample.
func (r *TimelineReader) add(timestamp int64, isMarker bool) {
	t := &r.timeline
	at := time.UnixMilli(timestamp)
	if t.samples == 0 {
		t.First = at
	}

	t.Previous = time.Time{}
	switch {
	case !isMarker && !t.Ended:
		t.Previous = t.Last
		r.steps = append(r.steps, step{from: t.Last.UnixMilli(), to: timestamp})
	case !isMarker && t.samples > 0:
		t.absences[len(t.absences)-1].resumed = at
	case isMarker && !t.Ended:
		r.finalSteps = append(r.finalSteps, step{from: t.Last.UnixMilli(), to: timestamp})
		t.absences = append(t.absences, absence{marker: at})
	case isMarker && t.samples == 0:
		t.absences = append(t.absences, absence{marker: at})
	}

	t.Last = at
	t.Ended = isMarker
	t.samples++
}

// finish derives the interval and the gaps from the steps.
func (r *TimelineReader) finish() Timeline {
	t := r.timeline
	if len(r.steps) > 0 {
		t.Interval = medianLength(r.steps[max(0, len(r.steps)-intervalSteps):])
		t.measured = true
	}

	t.Gaps = t.gapsAmong(r.steps)
	t.finalGaps = t.gapsAmong(r.finalSteps)
	return t
}

func (t *Timeline) gapsAmong(steps []step) (gaps []Gap) {
	for _, s := range steps {
		if s.length() > t.maxStep() {
			gaps = append(gaps, Gap{From: time.UnixMilli(s.from), To: time.UnixMilli(s.to), Excess: s.length() - t.Interval})
		}
	}
	return gaps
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
