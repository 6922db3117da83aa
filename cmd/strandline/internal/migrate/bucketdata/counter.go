package bucketdata

import (
	"math"
	"slices"
	"sort"
	"strings"

	common "github.com/prometheus/common/model"

	"github.com/strandline-db/strandline/shard/model"
)

// This file reproduces the counter aggregate, which Thanos stores for every series. The resets of a window divide its
// samples into ramps. Its increase is the sum of their last values, minus the value before the window unless the
// first sample is a reset. That equation gives the ramps, and the sum of the window gives their lengths.

// A summary keeps both sides of every reset. These limits prevent it from keeping most samples of a gauge.
const (
	// fewResets is the number of resets that any window may have.
	fewResets = 3
	// resetSpacing, in milliseconds, allows more in a window whose minimum is at most half of its maximum.
	resetSpacing = 90_000
	maxRamps     = hour/resetSpacing + 1
	// thoroughResetSpacing replaces resetSpacing for aggregates.thorough.
	thoroughResetSpacing = 30_000
	// restartRatio is the maximum ratio of a window's minimum to its maximum that can cause a thorough search.
	restartRatio = 0.75
)

// These constants limit the search for the last value of a window, which is ambiguous if the next one has resets too.
const (
	searchWindows = 4
	searchTries   = 100
	// The same limits for aggregates.thorough.
	thoroughWindows = 16
	thoroughTries   = 500
)

// hasCounterName reports whether a series is named like a counter. The aggregates cannot distinguish a crash loop from
// a noisy gauge, so the name decides whether an exact increase is worth more CPU time and disk space.
func hasCounterName(key []byte) bool {
	name := string(model.KeyValue(key, common.MetricNameLabel))
	return slices.ContainsFunc([]string{"_total", "_count", "_sum", "_bucket"}, func(suffix string) bool { return strings.HasSuffix(name, suffix) })
}

// ramp is a sequence of samples that never decreases. A ramp of one sample has the value to.
type ramp struct {
	count    int
	from, to float64
}

// connect sets the values before and at the end of each window. Thanos stores them only for the ends of a chunk.
func (a *aggregates) connect() {
	previous := a.first
	for i := range a.windows {
		w := &a.windows[i]
		if math.IsNaN(w.increase) && a.continuesNeighbor(i) {
			previous = w.min
			w.increase = w.max - w.min
		}
		w.previous = previous
		s := a.newSearch(i)
		w.last, _ = s.selectLast(i, previous)
		previous = w.last
		if math.IsNaN(previous) && i+1 < len(a.windows) {
			previous = w.clamp(a.windows[i+1].lowestPrevious())
		}
	}
}

// missesRestart reports whether connect has failed for a window whose values vary enough for a restart.
func (a *aggregates) missesRestart() bool {
	return slices.ContainsFunc(a.windows, func(w window) bool { return math.IsNaN(w.last) && w.min <= restartRatio*w.max })
}

// correctRounding prevents the rounding error of a computed last value from causing a reset at a switch of replicas.
func correctRounding(windows []*window) {
	for i := 1; i < len(windows); i++ {
		w := windows[i-1]
		for _, exact := range []float64{windows[i].max, windows[i].min} {
			if exact < w.last && w.last < w.max && w.near(w.last, exact) {
				w.last = w.clamp(exact)
			}
		}
	}
}

// continuesNeighbor reports whether window i is above the previous window or below the next one. In a chunk without
// a counter aggregate, that is the only evidence that it has no reset.
func (a *aggregates) continuesNeighbor(i int) bool {
	w := &a.windows[i]
	return i > 0 && a.windows[i-1].max <= w.min || i+1 < len(a.windows) && w.max <= a.windows[i+1].min
}

// lowestPrevious returns a lower bound of the value before the window. It is that value if the window has no reset.
func (w *window) lowestPrevious() float64 { return w.max - w.increase }

// search finds last values with which consecutive windows of a chunk can be reproduced.
type search struct {
	chunk *aggregates
	end   int // the index after the last window to consider
	tries int // remaining
}

// newSearch returns the search for window i. A thorough one also covers the following windows with few resets,
// because each of them passes a wrong last value on to the next.
func (a *aggregates) newSearch(i int) search {
	s := search{chunk: a, end: min(i+searchWindows, len(a.windows)), tries: searchTries}
	for a.thorough && s.end < min(i+thoroughWindows, len(a.windows)) {
		if w := &a.windows[s.end-1]; w.increase > fewResets*w.max {
			break
		}
		s.end++
		s.tries = thoroughTries
	}
	return s
}

// selectLast returns the last value of window i with which the most windows can be reproduced, and the index of the
// first one that cannot. The value is NaN if that is i.
func (s *search) selectLast(i int, previous float64) (best float64, reached int) {
	w := &s.chunk.windows[i]
	endsLower := i+1 == len(s.chunk.windows) && s.chunk.last < w.max
	if !endsLower && previous <= w.min && w.near(previous+w.increase, w.max) && (w.min != 0 || w.max == 0) {
		return w.max, s.reach(i+1, w.max) // Only a reset to zero can leave no trace in the increase.
	}
	best = math.NaN()
	reached = i
	likely := s.chunk.possibleLasts(i, previous)
	lasts := likely[:]
	if s.chunk.thorough {
		lasts = s.appendChainedLasts(lasts, i)
	}
	for k, last := range lasts {
		if reached == s.end || s.tries <= 0 {
			break
		}
		if !(w.min <= last && last <= w.max) || slices.Contains(lasts[:k], last) {
			continue
		}
		s.tries--
		if w.ramps(make([]ramp, 0, maxRamps), previous, previous, last) == nil {
			continue
		}
		if next := s.reach(i+1, last); next > reached {
			best = last
			reached = next
		}
	}
	return best, reached
}

// appendChainedLasts appends the last values of window i that follow if each of the next windows has one reset,
// up to a window that has none or to the end of the chunk.
func (s *search) appendChainedLasts(lasts []float64, i int) []float64 {
	sum := 0.0
	for k := i + 1; k < s.end; k++ {
		sum += s.chunk.windows[k].lowestPrevious()
		lasts = append(lasts, sum)
	}
	if s.end == len(s.chunk.windows) {
		lasts = append(lasts, sum+s.chunk.last)
	}
	return lasts
}

// reach returns the index of the first window from i on that cannot be reproduced.
func (s *search) reach(i int, previous float64) int {
	if i < s.end {
		_, i = s.selectLast(i, previous)
	}
	return i
}

// possibleLasts returns values with which window i may end, starting with those that require the fewest resets.
// Unused elements are NaN.
func (a *aggregates) possibleLasts(i int, previous float64) [9]float64 {
	w, none := &a.windows[i], math.NaN()
	if i+1 == len(a.windows) && !math.IsNaN(a.last) {
		return [...]float64{a.last, none, none, none, none, none, none, none, none}
	}
	next := &a.windows[min(i+1, len(a.windows)-1)]
	beforeRise := none
	// A reset between the windows has the same increase as a rise from zero.
	hasOutage := hasGap(next.count, w.count) || next.minT-w.maxT > fiveMinutes
	restarted := next.near(next.increase, next.max) && (next.min > 0 || hasOutage)
	if !restarted && next.lowestPrevious() <= next.min+next.tolerance {
		beforeRise = min(next.lowestPrevious(), next.min)
	}
	beforeReset := next.lowestPrevious() + a.last // if the next window has one reset, and its last value is known
	if i+2 < len(a.windows) {
		beforeReset = next.lowestPrevious() + a.windows[i+2].lowestPrevious()
	}
	lastTop := func(sumOfTops float64) float64 { // of one or two ramps
		if w.near(sumOfTops, w.max) {
			return w.max
		}
		return sumOfTops - w.max
	}
	lasts := [...]float64{
		beforeRise, lastTop(w.increase + previous), lastTop(w.increase), beforeReset,
		w.sum / float64(w.count), w.max, next.max, next.lowestPrevious(), w.min,
	}
	for k, last := range lasts {
		if w.near(last, w.max) {
			lasts[k] = w.max
		} else if w.near(last, w.min) {
			lasts[k] = w.min
		}
	}
	return lasts
}

// ramps returns ramps that have all aggregates of the window, in the memory of buffer, or nil if it finds none.
// previous is the value to which the increase refers. Unless the first sample is a reset, it is at least lowest.
func (w *window) ramps(buffer []ramp, previous, lowest, last float64) []ramp {
	if lowest <= w.max {
		ramps := w.divide(buffer, max(lowest, w.min), w.increase+previous, last)
		if w.setCounts(ramps, w.startsChunk) {
			return ramps
		}
		if len(ramps) > 1 && !w.startsChunk { // The first ramp may have risen before its first sample.
			ramps[0].from = ramps[0].to
			if w.setCounts(ramps, false) {
				return ramps
			}
		}
	}
	if previous > w.min && !w.startsChunk {
		ramps := w.divide(buffer, w.min, w.increase, last)
		if ramps != nil && w.setCounts(ramps, ramps[0].to >= previous) {
			return ramps
		}
	}
	return nil
}

// divide returns the fewest ramps from first to last whose tops include the maximum and add up to total, or nil.
func (w *window) divide(buffer []ramp, first, total, last float64) []ramp {
	rest := total - last
	if w.near(rest, 0) && first == w.min && last == w.max {
		return append(buffer, ramp{from: first, to: last})
	}
	resets := math.Ceil((rest - w.tolerance) / w.max)
	if w.min < 0 || !(1 <= resets && resets <= w.maxResets()) {
		return nil
	}
	top := w.max
	if last == w.max {
		top = max(first, w.clamp(rest/resets))
	}
	ramps := append(buffer, ramp{from: first, to: top})
	rest -= top
	for remaining := resets - 1; remaining > 0; remaining-- {
		top = w.clamp(rest / remaining)
		ramps = append(ramps, ramp{from: w.min, to: top})
		rest -= top
	}
	if !w.near(rest, 0) || w.near(top, w.min) {
		return nil
	}
	return append(ramps, ramp{from: w.min, to: last})
}

func (w *window) maxResets() float64 {
	if w.chunk.thorough {
		return float64(max(fewResets, (w.maxT-w.minT)/thoroughResetSpacing))
	}
	if w.min > w.max/2 {
		return fewResets
	}
	return float64(max(fewResets, (w.maxT-w.minT)/resetSpacing))
}

// setCounts divides the samples among ramps, and reports whether they can then have the sum of the window.
// keepsFirst requires a sample at the start of the first ramp.
func (w *window) setCounts(ramps []ramp, keepsFirst bool) bool {
	if len(ramps) == 0 {
		return false
	}
	if len(ramps) == 1 {
		ramps[0].count = w.count
		return true
	}
	spare := w.count - w.setMinimumCounts(ramps, keepsFirst)
	if spare < 0 {
		return false
	}
	minimum := append(make([]ramp, 0, maxRamps), ramps...)
	others := len(ramps) - 1
	return w.distribute(ramps, minimum, spare, others) || others > 1 && w.distribute(ramps, minimum, spare, 1)
}

// distribute sets ramps to minimum plus spare samples, and reports whether they can have the sum of the window.
// The samples go to the highest ramp and to a number of others.
func (w *window) distribute(ramps, minimum []ramp, spare, others int) bool {
	apply := func(extra int) (lowest, capacity float64) {
		copy(ramps, minimum)
		lengthen(ramps, extra, spare-extra, others)
		return sumRange(ramps)
	}
	hasSum := func(extra int) bool {
		lowest, capacity := apply(extra)
		tolerance := w.tolerance * float64(w.count)
		return lowest-tolerance <= w.sum && w.sum <= lowest+capacity+tolerance
	}
	if others > 1 && hasSum(spare/len(ramps)) { // The ramps of a crash loop have similar lengths.
		return true
	}
	straightest := sort.Search(spare, func(extra int) bool {
		lowest, capacity := apply(extra)
		return lowest+capacity/2 >= w.sum
	})
	return hasSum(straightest) || hasSum(max(straightest-1, 0)) || hasSum(0) || hasSum(spare)
}

// setMinimumCounts gives two or more ramps the samples that the resets and the minimum require, and returns their number.
func (w *window) setMinimumCounts(ramps []ramp, keepsFirst bool) (total int) {
	hasMinimum := false
	for i := range ramps {
		r := &ramps[i]
		needsStart := i == 0 && keepsFirst || i > 0 && r.to >= ramps[i-1].to || i == len(ramps)-1 && !hasMinimum
		r.count = 1
		if needsStart && r.from < r.to {
			r.count = 2
		}
		hasMinimum = hasMinimum || needsStart && r.from == w.min
		total += r.count
	}
	return total
}

// lengthen adds extra samples to the highest ramp, and divides shared samples among a number of others.
func lengthen(ramps []ramp, extra, shared, others int) {
	highest := 0
	if last := len(ramps) - 1; ramps[last].from+ramps[last].to > ramps[0].from+ramps[0].to {
		highest = last
	}
	ramps[highest].count += extra
	for i := range others {
		ramps[(highest+1+i)%len(ramps)].count += (shared + i) / others
	}
}

// sumRange returns the minimum sum of the samples of ramps, and how much their inner samples can add to it.
func sumRange(ramps []ramp) (lowest, capacity float64) {
	for _, r := range ramps {
		lowest += r.to + float64(r.count-1)*r.from
		capacity += float64(max(r.count-2, 0)) * (r.to - r.from)
	}
	return lowest, capacity
}
