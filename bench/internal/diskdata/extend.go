package diskdata

import (
	"math"
	"math/rand/v2"
	"slices"

	"github.com/prometheus/prometheus/prompb"
)

// Extend returns an evenly spaced selection of about n recorded series, continued for a whole schedule.
//
// A repeated recording would compress unrealistically well. Instead, a series changes at each scrape by one of its
// recorded changes, chosen at random. A series that never decreased keeps rising, and the others stay within their
// recorded range. Values keep their number of decimals.
func (r *Recording) Extend(n int, s Schedule) (targets []Target) {
	recorded := r.sorted()
	total := 0
	for _, list := range recorded {
		total += len(list)
	}
	position := 0
	for i, list := range recorded {
		t := Target{times: s.times(newRand(i))}
		for _, x := range list {
			if position*n%total < n {
				t.series = append(t.series, series{x.labels, x.extend(newRand(len(recorded) + position))})
			}
			position++
		}
		targets = append(targets, t)
	}
	return targets
}

// ExtendTargetWith is like Extend, for all series of the first target that has a metric. It returns nil if there is none.
func (r *Recording) ExtendTargetWith(metric string, s Schedule) []Target {
	hasName := func(l prompb.Label) bool { return l.Name == "__name__" && l.Value == metric }
	for _, list := range r.sorted() {
		if !slices.ContainsFunc(list, func(x *recordedSeries) bool { return slices.ContainsFunc(x.labels, hasName) }) {
			continue
		}

		t := Target{times: s.times(newRand(0))}
		for i, x := range list {
			t.series = append(t.series, series{x.labels, x.extend(newRand(1 + i))})
		}
		return []Target{t}
	}
	return nil
}

func (s *recordedSeries) extend(rnd *rand.Rand) sampler {
	var values []float64
	for _, sample := range s.samples {
		values = append(values, sample.Value)
	}
	low := slices.Min(values)
	high := slices.Max(values)
	if slices.IsSorted(values) {
		high = math.Inf(1)
	}
	inRange := func(v float64) bool { return low <= v && v <= high } // false if the series has a NaN
	round := rounding(values)
	current := values[0]
	return func(int) (float64, bool) {
		if len(values) == 1 {
			return current, true
		}
		i := 1 + rnd.IntN(len(values)-1)
		change := values[i] - values[i-1]
		switch {
		case inRange(current + change):
			current = round(current + change)
		case inRange(current - change):
			current = round(current - change)
		default:
			current = values[i]
		}
		return current, true
	}
}

// rounding returns a function that rounds to as many decimals as the values have, unless they have more than nine.
func rounding(values []float64) func(float64) float64 {
	for decimals := range 10 {
		scale := math.Pow10(decimals)
		round := func(v float64) float64 { return math.Round(v*scale) / scale }
		if !slices.ContainsFunc(values, func(v float64) bool { return round(v) != v }) {
			return round
		}
	}
	return func(v float64) float64 { return v }
}
