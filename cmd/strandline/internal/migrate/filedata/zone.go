package filedata

import (
	"errors"
	"fmt"
	"math"
	"slices"
	"time"

	"github.com/strandline-db/strandline/shard/model"
)

// maxHeldBytes limits the memory for the samples of a repeated hour. It holds about a million floats.
const maxHeldBytes = 48 << 20

// zone converts wall clock times to instants. time.Date is not enough, because it silently picks an
// instant for times that are repeated or do not exist.
type zone struct {
	loc *time.Location
	// The wall clock times in [from, to) all have the same offset.
	from, to, offset int64
}

func (z *zone) offsetAt(t int64) int64 {
	_, seconds := time.UnixMilli(t).In(z.loc).Zone()
	return 1000 * int64(seconds)
}

// instant returns false if the wall clock never showed the time.
func (z *zone) instant(wall int64) (instant, bool) {
	if wall >= z.from && wall < z.to {
		return instant{wall - z.offset, wall - z.offset}, true
	}
	before, after := z.offsetAt(wall-day), z.offsetAt(wall+day)
	if before == after { // No offset exceeds 16 hours, so the result is valid 8 hours in both directions.
		z.from, z.to, z.offset = wall-8*hour, wall+8*hour, before
	}
	t := instant{wall - before, wall - after}
	earlierExists, laterExists := z.offsetAt(t.earlier) == before, z.offsetAt(t.later) == after
	if !earlierExists {
		t.earlier = t.later
	} else if !laterExists {
		t.later = t.earlier
	}
	return t, earlierExists || laterExists
}

// repeatedHour holds consecutive rows whose local times occur twice, until the order of the rows shows
// which of them belong to each occurrence.
type repeatedHour struct {
	samples []heldSample
	series  map[string]int // position in keys
	keys    []string
	size    int

	firstLine int
	firstCell string
	// previous is the time of the last row that was not ambiguous, if hasPrevious is set.
	previous    int64
	hasPrevious bool
}

type heldSample struct {
	series int
	t      instant
	sample
}

func (r *repeatedHour) hold(line int, cell string, key []byte, t instant, x sample) error {
	if len(r.samples) == 0 {
		r.firstLine, r.firstCell, r.series = line, cell, map[string]int{}
	}
	id, ok := r.series[string(key)]
	if !ok {
		id, r.keys = len(r.keys), append(r.keys, string(key))
		r.series[r.keys[id]] = id
		r.size += seriesBytes + len(key)
	}
	r.samples = append(r.samples, heldSample{id, t, x})
	if r.size += 16 + x.size(); r.size > maxHeldBytes {
		return fmt.Errorf("line %d: %w", r.firstLine, r.ambiguous("there are too many rows in that hour to infer it from their order"))
	}
	return nil
}

func (r *repeatedHour) ambiguous(why string) error {
	return needsFlag(choice{"repeated-hour", "earlier"}, "time %q occurred twice because clocks were set back, and %s: "+
		"specify --repeated-hour earlier or later if the file has only one of the two hours, or add UTC offsets to the times", r.firstCell, why)
}

// release passes the held samples to out. next is the time of the following row, or nil at the end of the file.
func (r *repeatedHour) release(out *output, next *int64) error {
	samples, keys := r.samples, r.keys
	defer func() { r.samples, r.keys, r.series, r.size = nil, nil, nil, 0 }()
	ascending, err := r.direction(next)
	split := 0
	if err == nil {
		split, err = findSplit(samples, ascending)
	}
	if err != nil {
		out.invalid += len(samples) - 1
		return out.reject(r.firstLine, r.ambiguous(err.Error()))
	}
	for i, s := range samples {
		t := s.t.later
		if (i < split) == ascending {
			t = s.t.earlier
		}
		if err := out.add(model.KeyBytes(keys[s.series]), t, s.sample); err != nil {
			return err
		}
	}
	return nil
}

var errUnordered = errors.New("the order of the rows does not show which is meant")

// direction reports whether the rows around the held ones are in ascending order.
func (r *repeatedHour) direction(next *int64) (ascending bool, err error) {
	t := r.samples[0].t.earlier
	switch {
	case next == nil && r.hasPrevious:
		return r.previous < t, nil
	case next != nil && (!r.hasPrevious || (r.previous < t) == (*next > t)):
		return *next > t, nil
	}
	return false, errUnordered
}

// findSplit returns the position at which the second pass through the hour starts. That is the only
// place where the time jumps against the direction or, if all times are equal, where a series is
// first repeated.
func findSplit(samples []heldSample, ascending bool) (int, error) {
	split, repeat := 0, 0
	seen := map[int]bool{}
	for i, s := range samples {
		if repeat == 0 && seen[s.series] {
			repeat = i
		} else if repeat == 0 {
			seen[s.series] = true
		}
		if i == 0 || s.t == samples[i-1].t || (s.t.earlier > samples[i-1].t.earlier) == ascending {
			continue
		}
		if split != 0 {
			return 0, errUnordered
		}
		split = i
	}
	if split == 0 && samples[0].t == samples[len(samples)-1].t {
		split = repeat
	}
	if split == 0 || !sharesSeries(samples[:split], samples[split:]) {
		return 0, errUnordered
	}
	return split, nil
}

// sharesSeries distinguishes two passes through the hour from a file that is sorted by series.
func sharesSeries(first, second []heldSample) bool {
	highest := 0 // Series are numbered in order of appearance.
	for _, s := range first {
		highest = max(highest, s.series)
	}
	for _, s := range second {
		if s.series <= highest {
			return true
		}
	}
	return false
}

// findRepeatedHour returns the first row that repeats the series and local time of another, if all such rows are
// in one hour in which clocks are commonly set back, and the file extends beyond it.
func (t *table) findRepeatedHour(rows []timedRow) (first timedRow, ok bool) {
	type slot struct {
		series int
		t      int64
	}
	seen := map[slot]bool{}
	from, to := int64(math.MaxInt64), int64(math.MinInt64)
	for _, r := range rows {
		if seen[slot{r.series, r.t}] {
			if from > to {
				first = r
			}
			from, to = min(from, r.t), max(to, r.t)
		}
		seen[slot{r.series, r.t}] = true
	}
	if !t.times.sawLocal || t.times.zone == nil || from > to || to-from >= hour {
		return first, false
	}
	wall := time.UnixMilli(from).In(t.times.zone.loc)
	inSeason := slices.Contains([]time.Month{time.March, time.April, time.September, time.October, time.November}, wall.Month())
	atNight := wall.Hour() == 23 || wall.Hour() <= 3
	hasClock := t.time.hasClock || t.clock != nil || t.times.unit != 0
	return first, inSeason && atNight && hasClock && slices.ContainsFunc(rows, func(r timedRow) bool { return r.t < from || r.t > to })
}
