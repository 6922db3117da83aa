package catalog

import (
	"cmp"
	"math"
	"slices"
	"sort"

	"github.com/strandline-db/strandline/engine/internal/bucket"
)

// timeline maps times to the objects of one sequence, although the clock may have jumped. See Times in
// ../bucket/FORMAT.md.
type timeline[T any] struct {
	periods []period[T] // sorted and disjoint
	unknown []Range     // times that cannot be restored, even if they are in a period
}

// period is the range of times between the previous object and the object of.
type period[T any] struct {
	Range
	of T
}

// reading is the time of one object of a sequence.
type reading[T any] struct {
	of      T
	time    int64 // where its period ends
	written int64 // the clock when it was written, which is not before time
	// unusable means that the times within its period are wrong.
	unusable bool
}

// behindRatio is how many times more readings must support the earlier clock for the later one to count as
// behind. The opposite mistake cannot omit a write, so it needs no such majority.
const behindRatio = 4

func newTimeline[T any](readings []reading[T]) (tl timeline[T]) {
	for i, r := range readings {
		if i > 0 && r.written < readings[i-1].time-bucket.ClockTolerance && r.time < tl.end() {
			tl.setBack(readings[i:])
		}
		if r.time <= tl.end() {
			continue
		}
		p := period[T]{Range{From: tl.end() + 1, To: r.time}, r.of}
		if tl.periods = append(tl.periods, p); r.unusable {
			tl.unknown = append(tl.unknown, p.Range)
		}
	}
	return tl
}

// end returns the last time that has a period. Times are not negative.
func (tl *timeline[T]) end() int64 {
	if len(tl.periods) == 0 {
		return -1
	}
	return tl.periods[len(tl.periods)-1].To
}

// setBack handles a clock that was set back before the first of the remaining readings. Either the periods that
// follow that reading's time were recorded while the clock was ahead, or the readings that precede the end of the
// timeline are from a clock that is behind. Only times between the readings of the correct side remain usable.
func (tl *timeline[T]) setBack(remaining []reading[T]) {
	first := sort.Search(len(tl.periods), func(k int) bool { return tl.periods[k].To > remaining[0].time })
	ahead := Range{From: tl.periods[first].To, To: tl.end()}
	behind, readingsBehind := Range{From: remaining[0].time, To: remaining[0].time}, 1
	affected := Range{From: tl.periods[first].From, To: math.MaxInt64}
	for _, r := range remaining {
		if r.time > ahead.To {
			affected.To = min(affected.To, r.time)
		} else if r.time > behind.To {
			behind.To, readingsBehind = r.time, readingsBehind+1
		}
	}
	correct, wrong := ahead, behind
	if affected.To == math.MaxInt64 || len(tl.periods)-first <= behindRatio*readingsBehind {
		correct, wrong, tl.periods = behind, ahead, tl.periods[:first]
	}
	correct.From++ // The reading itself ends a period with a jump.
	tl.unknown = append(append(tl.unknown, wrong), Subtract([]Range{affected}, correct)...)
}

// at returns the period of a time.
func (tl *timeline[T]) at(t int64) (period[T], error) {
	i := sort.Search(len(tl.periods), func(k int) bool { return tl.periods[k].To >= t })
	switch {
	case i == len(tl.periods) || t < 0:
		return period[T]{}, ErrOutside
	case slices.ContainsFunc(tl.unknown, func(r Range) bool { return r.Contains(t) }):
		return period[T]{}, ErrUnknownTime
	}
	return tl.periods[i], nil
}

func (c *Catalog) addTimelines() {
	for shard := range c.Layout.Shards {
		var readings []reading[Section]
		var ambiguous []Range
		for _, s := range slices.SortedFunc(slices.Values(c.sectionsOf(shard)), compareEnds) {
			readings = append(readings, reading[Section]{s, s.Until, s.Segment.Time, s.ClockChanged})
			ambiguous = append(ambiguous, s.Ambiguous...)
		}
		tl := newTimeline(readings)
		tl.unknown = append(tl.unknown, ambiguous...)
		c.logs = append(c.logs, tl)
	}
	c.records = newTimeline(c.recordReadings())
}

// recordSource describes the records during a period.
type recordSource struct {
	meta     int   // the position of the last Meta before the period
	complete bool  // whether that Meta exists, and its base and that of the next one
	changing bool  // whether the period ends with the next Meta
	settled  int64 // a segment guarantees that no change in the next Meta precedes this time
}

// recordReadings returns a reading for each Meta and segment, in the order of their revisions. Each period ends
// before its object, so that the time of a Meta selects that Meta.
func (c *Catalog) recordReadings() (readings []reading[recordSource]) {
	headers := map[bucket.Key]*bucket.Segment{}
	for _, s := range c.Segments {
		headers[s.Key] = s.Header
	}
	metas := c.Listing.Of(bucket.KindMeta)
	bases := basePositions(metas)
	objects := slices.Concat(metas, c.Listing.Of(bucket.KindLog))
	slices.SortStableFunc(objects, func(a, b Object) int { return cmp.Compare(a.Seq, b.Seq) })
	source := recordSource{meta: -1}
	for i, o := range objects {
		source.changing = o.Kind == bucket.KindMeta
		source.settled = 0
		if h := headers[o.Key]; h != nil && h.Meta > 0 {
			source.complete = source.complete && h.Meta <= metas[source.meta].Seq
			for _, s := range h.Sections {
				source.settled = max(source.settled, s.Until)
			}
		}
		readings = append(readings, reading[recordSource]{of: source, time: o.Time - 1, written: o.Time})
		if source.changing {
			next := source.meta + 1
			source = recordSource{meta: next, complete: !slices.Contains(bases[next:min(next+2, len(bases))], noBase)}
		}
		if i == len(objects)-1 {
			readings = append(readings, reading[recordSource]{of: source, time: o.Time, written: o.Time})
		}
	}
	for i := len(readings) - 2; i >= 0; i-- {
		if r := &readings[i].of; !r.changing {
			r.settled = max(r.settled, readings[i+1].of.settled)
		}
	}
	return readings
}

// LateTimes returns the times that a cluster node of an earlier release has uploaded. Its entries have the time
// at which it applied them, so a plan for such a time can lack writes that the cluster had acknowledged.
// standalone is the node name of a standalone server.
func (c *Catalog) LateTimes(standalone string) (ranges []Range) {
	for _, log := range c.logs {
		for _, p := range log.periods {
			if h := p.of.Segment.Header; h.Meta == 0 && h.Node != standalone {
				ranges = append(ranges, p.Range)
			}
		}
	}
	return merge(ranges)
}
