package backfill

import (
	"math"
	"slices"

	"github.com/prometheus/prometheus/model/value"
	"github.com/prometheus/prometheus/promql"
)

// interval is a range of milliseconds, both ends inclusive.
type interval struct{ from, to int64 }

// intervals is a set of times.
type intervals []interval

func (set *intervals) add(x interval) {
	if x.from > x.to {
		return
	}

	for i, known := range *set {
		if x.from-1 <= known.to && known.from-1 <= x.to {
			(*set)[i] = interval{from: min(known.from, x.from), to: max(known.to, x.to)}
			return
		}
	}
	*set = append(*set, x)
}

func (set *intervals) addAll(other intervals) {
	for _, x := range other {
		set.add(x)
	}
}

func (set intervals) intersection(other intervals) (common intervals) {
	for _, a := range set {
		for _, b := range other {
			common.add(interval{from: max(a.from, b.from), to: min(a.to, b.to)})
		}
	}
	return common
}

func (set intervals) contains(t int64) bool {
	return slices.ContainsFunc(set, func(x interval) bool { return x.from <= t && t <= x.to })
}

// cadence divides time by what the samples of one series show.
type cadence struct {
	current intervals // the series has its usual samples
	holes   intervals // it lacks samples, and continues afterwards
	ended   intervals // a stale marker has ended it
	overdue intervals // it lacks samples, and has no later one
}

// cadenceOf classifies the times after the first of some sorted samples. window is the range of the selector, or 0.
// defaultSpacing is the distance between the samples of a series that has too few to show it.
func cadenceOf(samples []promql.FPoint, window, defaultSpacing int64) (c cadence) {
	spacing := usualSpacing(samples, defaultSpacing)

	// Exporters that set their own timestamps are irregular, so one missing sample is tolerated if the range bridges it.
	maxDistance := spacing * 5 / 2
	if window > 0 {
		maxDistance = max(min(maxDistance, window-spacing), spacing*3/2)
	}

	continued := false // the previous sample directly precedes this one
	for i, sample := range samples {
		next := timeAt(samples, i+1)
		switch {
		case value.IsStaleNaN(sample.F):
			c.ended.add(interval{from: sample.T, to: next - 1})
			continued = false
			continue
		case window > 0 && !continued: // A rate requires two samples.
		case next-sample.T <= maxDistance:
			c.current.add(interval{from: sample.T, to: next - 1})
		default:
			c.current.add(interval{from: sample.T, to: sample.T + spacing - 1})
		}

		continued = next-sample.T <= maxDistance
		switch {
		case continued:
		case next == never:
			c.overdue.add(interval{from: sample.T + spacing, to: never})
		case window > 0:
			c.holes.add(interval{from: sample.T + spacing, to: min(timeAt(samples, i+2), next+maxDistance) - 1})
		default:
			c.holes.add(interval{from: sample.T + spacing, to: next - 1})
		}
	}
	return c
}

// within returns the cadence of a series, given that of its target's series "up". Only lost scrapes count as holes.
func (c cadence) within(up cadence) cadence {
	lacking := slices.Concat(c.holes, c.overdue)
	return cadence{
		current: slices.Concat(c.current, up.current.intersection(slices.Concat(lacking, c.ended))),
		holes:   slices.Concat(up.holes.intersection(lacking), up.overdue.intersection(c.holes)),
		overdue: up.overdue.intersection(c.overdue),
	}
}

// never is later than all samples, and leaves room for arithmetic.
const never = math.MaxInt64 / 2

func timeAt(samples []promql.FPoint, i int) int64 {
	if i >= len(samples) {
		return never
	}
	return samples[i].T
}

// usualSpacing returns the median distance between a value and the next sample.
func usualSpacing(samples []promql.FPoint, defaultSpacing int64) int64 {
	var distances []int64
	for i := 1; i < len(samples); i++ {
		if !value.IsStaleNaN(samples[i-1].F) {
			distances = append(distances, samples[i].T-samples[i-1].T)
		}
	}
	if len(distances) < 2 {
		return defaultSpacing
	}

	slices.Sort(distances)
	return distances[(len(distances)-1)/2]
}
