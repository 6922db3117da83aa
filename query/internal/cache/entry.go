package cache

import (
	"cmp"
	"slices"
	"unsafe"

	"github.com/prometheus/prometheus/model/labels"
	"github.com/prometheus/prometheus/promql"

	"github.com/strandline-db/strandline/query/internal/downsampled"
	"github.com/strandline-db/strandline/query/internal/footprint"
	"github.com/strandline-db/strandline/query/internal/nativehist"
	"github.com/strandline-db/strandline/query/internal/partial"
	"github.com/strandline-db/strandline/shard/model"
)

// entry is the result of an expression at consecutive steps. It is immutable once it is in the cache.
type entry struct {
	steps
	revision model.Revision  // from before the evaluation
	newest   steps           // those that were evaluated last
	torn     bool            // some of the others may have changed before that
	series   []promql.Series // sorted by labels; all floats are in one array
	notes    []partial.Note
	order    stepOrder
	load     load
	span     int64 // the length of the time range that is likely to be requested, in milliseconds
	bytes    int64 // see setBytes

	downsampled *downsampled.Summary // not in notes, because it applies only to the older steps
}

// setBytes computes the memory that the entry refers to.
func (e *entry) setBytes() {
	size, _ := footprint.Value(promql.Matrix(e.series))
	e.bytes = int64(size) + int64(cap(e.revision))*8
	for _, n := range e.notes {
		e.bytes += int64(unsafe.Sizeof(n)) + int64(len(n.Raw)+len(n.Full))
	}
}

// copyBytes returns the memory of a copy of the series.
func (e *entry) copyBytes() int64 {
	size, unused := footprint.Value(promql.Matrix(e.series))
	return int64(size - unused)
}

// isSnapshotOf reports whether an entry, which may be nil, has some steps as they were at one point in time since a revision.
func (e *entry) isSnapshotOf(s steps, since model.Revision) bool {
	return e != nil && !e.torn && e.notesApplyTo(s) && e.first <= s.first && e.last >= s.last && e.revision.Since(since)
}

// notesApplyTo reports whether the annotations and the order of the groups are also those of a range of steps. That is certain if
// the range includes the steps that were evaluated last.
func (e *entry) notesApplyTo(s steps) bool {
	return len(e.notes) == 0 && !e.order.matters || e.newest.first >= s.first && e.newest.last <= s.last
}

// canMerge reports whether the steps and annotations of two entries together equal one evaluation of all those steps.
func (e *entry) canMerge(other *entry) bool {
	sameNotes := slices.EqualFunc(e.notes, other.notes, func(a, b partial.Note) bool { return a.Raw == b.Raw })
	return sameNotes && e.order.with(other.order).valid()
}

// addSummaries merges everything of another entry into e, except for its steps, series and annotations.
func (e *entry) addSummaries(other *entry) {
	e.load = e.load.with(other.load)
	e.downsampled = e.downsampled.Merge(other.downsampled)
	e.order = e.order.with(other.order)
}

// extend adds the adjoining valid steps of the previous entry, as far as they are likely to be requested again. That distance
// shrinks gradually if the requests become shorter.
func (e *entry) extend(g grid, previous *entry, valid []steps) {
	if previous.span > e.span {
		e.span = previous.span - (previous.span-e.span)/64
	}
	requested := e.steps
	for _, s := range valid {
		if s.first < requested.first && s.last >= requested.first-g.step {
			e.first = s.first
		}
		if s.last > requested.last && s.first <= requested.last+g.step {
			e.last = s.last
		}
	}
	e.first = min(requested.first, max(e.first, g.ceil(e.last-e.span)))
}

// matrix returns the series with their values at some steps.
func (e *entry) matrix(at steps) promql.Matrix {
	out := make(promql.Matrix, 0, len(e.series))
	for i := range e.series {
		if s := seriesWithin(&e.series[i], at); len(s.Floats)+len(s.Histograms) > 0 {
			out = append(out, s)
		}
	}
	return out
}

// seriesWithin returns the points of a series at some steps. Appending to them does not affect s.
func seriesWithin(s *promql.Series, at steps) promql.Series {
	return promql.Series{Metric: s.Metric,
		Floats:     pointsWithin(s.Floats, at, func(p promql.FPoint, t int64) int { return cmp.Compare(p.T, t) }),
		Histograms: pointsWithin(s.Histograms, at, func(p promql.HPoint, t int64) int { return cmp.Compare(p.T, t) })}
}

func pointsWithin[P any](points []P, at steps, compare func(P, int64) int) []P {
	from, _ := slices.BinarySearchFunc(points, at.first, compare)
	to, _ := slices.BinarySearchFunc(points, at.last+1, compare)
	if from == to {
		return nil
	}
	return points[from:to:to]
}

// segment is some of the steps of an entry.
type segment struct {
	steps
	series []promql.Series
}

// mergeSegments returns a copy of the points of disjoint segments, as one list of series.
func mergeSegments(segments []segment) []promql.Series {
	slices.SortFunc(segments, func(a, b segment) int { return cmp.Compare(a.first, b.first) })
	total := 0
	for _, s := range segments {
		for i := range s.series {
			total += len(seriesWithin(&s.series[i], s.steps).Floats)
		}
	}
	points := make([]promql.FPoint, 0, total)
	var out []promql.Series
	for {
		var next *labels.Labels
		for _, s := range segments {
			if len(s.series) > 0 && (next == nil || labels.Compare(s.series[0].Metric, *next) < 0) {
				next = &s.series[0].Metric
			}
		}
		if next == nil {
			return append(make([]promql.Series, 0, len(out)), out...)
		}
		from := len(points)
		var histograms []promql.HPoint
		for i, s := range segments {
			if len(s.series) > 0 && labels.Equal(s.series[0].Metric, *next) {
				part := seriesWithin(&s.series[0], s.steps)
				points = append(points, part.Floats...)
				histograms = append(histograms, part.Histograms...)
				segments[i].series = s.series[1:]
			}
		}
		if len(points) > from || len(histograms) > 0 {
			out = append(out, promql.Series{Metric: next.Copy(), Floats: slices.Clip(points[from:]), Histograms: nativehist.ClonePoints(histograms)})
		}
	}
}

// stepOrder describes how the results at some steps depend on the order in which groups were aggregated again.
// That order is determined by the whole range of an evaluation; see exec.Result.
type stepOrder struct {
	hash    uint64
	matters bool // another order could change the result at one of the steps
	mixed   bool // the steps were evaluated with different orders
}

// with returns the order of the steps of o and x together.
func (o stepOrder) with(x stepOrder) stepOrder {
	return stepOrder{hash: o.hash, matters: o.matters || x.matters, mixed: o.mixed || x.mixed || o.hash != x.hash}
}

// valid reports whether one evaluation of all steps would return the same results.
func (o stepOrder) valid() bool { return !o.matters || !o.mixed }

// load is the peak number of samples and the number of series that an evaluation of some steps has used.
type load struct{ steps, peak, series int64 }

// with returns the load of the evaluation with more steps, and the higher number of series.
func (l load) with(x load) load {
	if x.steps > l.steps {
		l, x = x, l
	}
	l.series = max(l.series, x.series)
	return l
}

// farFromLimits reports whether an evaluation of a number of steps would use at most half of each limit. Other queries are not
// cached, so that they fail exactly as they would without a cache.
func (l load) farFromLimits(o *Options, steps int64) bool {
	factor := 2 * max(1, (steps+l.steps-1)/l.steps)
	return l.peak*factor <= int64(o.MaxSamples) && (o.MaxSeries == 0 || 2*l.series <= int64(o.MaxSeries))
}
