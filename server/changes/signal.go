package changes

import (
	"math"

	"github.com/strandline-db/strandline/shard/model/temporality"
)

const (
	// A series is absent if it has no sample for gapIntervals times its average interval, and for at least minGap.
	gapIntervals = 3
	minGap       = 60_000 // milliseconds
	// maxMagnitude excludes placeholders such as math.MaxFloat64, whose sums would overflow.
	maxMagnitude = 1e30
)

// signal is one measure of a series, averaged per step.
type signal struct {
	measure measure
	values  steps // NaN if the step has no value
	// coverage is the fraction of each step in which the series has a value.
	coverage steps
	// resolution is the smallest meaningful difference between values, or 0 if the values are continuous.
	resolution float64
	// countsEvents reports whether the series counts events, or may do so although it is compared by its value.
	countsEvents bool
	// ceiling is the maximum value that the metric can have, or 0 if that is unknown.
	ceiling float64

	assessment
}

// isUsable reports false for stale markers, NaN and infinities.
func isUsable(v float64) bool { return math.Abs(v) <= maxMagnitude }

// hold sets the signal to the average of the points in each step. Like in PromQL, a point is valid until the next one,
// so a change never appears earlier than its first sample. There must be at least two points.
func (s *signal) hold(g *grid, t []int64, v []float64) {
	interval := averageInterval(t)
	maxGap := max(gapIntervals*interval, minGap)
	sums := s.newAccumulator(g)
	isFirst := true
	end := g.end()
	for i := 0; i < len(t); i++ {
		if !isUsable(v[i]) {
			continue
		}
		from := t[i]
		for i+1 < len(t) && v[i+1] == v[i] && t[i+1]-t[i] <= maxGap { // Equal points form one interval.
			i++
		}
		to := end
		silence := min(end, g.now) - t[i]
		if i+1 < len(t) {
			to = t[i+1]
			silence = to - t[i]
		}
		if silence > maxGap {
			to = t[i] + interval
		}
		if isFirst && from-g.start <= maxGap { // The previous sample is before the grid.
			from = g.start
		}
		isFirst = false
		sums.add(from, to, v[i])
	}
	for i := range s.values {
		s.values[i] /= s.coverage[i] // 0/0 is NaN
		s.coverage[i] /= float64(g.step)
	}
}

// spread sets the signal to the rate of deltas with the start timestamps st. Senders omit deltas of 0, so the series
// has no gaps between its first and its last sample. There must be at least two samples.
func (s *signal) spread(g *grid, t, st []int64, v []float64) {
	interval := averageInterval(t)
	maxGap := max(gapIntervals*interval, minGap)
	sums := s.newAccumulator(g)
	from, to := t[0], t[0]
	for i := range t {
		if !isUsable(v[i]) {
			continue
		}
		duration := t[i] - temporality.Start(st[i])
		if duration <= 1 || !temporality.IsDelta(st[i]) { // The start is unknown.
			duration = interval
		}
		maxGap = max(maxGap, 2*(t[i]-to))
		to = t[i] + duration
		sums.add(t[i], to, v[i]*1000/float64(duration))
	}
	if from-g.start <= maxGap {
		from = g.start
	}
	if min(g.end(), g.now)-to <= maxGap {
		to = g.end()
	}
	for i := range s.values {
		start := g.start + int64(i)*g.step
		covered := float64(min(to, start+g.step) - max(from, start))
		if covered > 0 {
			s.values[i] /= covered
			s.coverage[i] = covered / float64(g.step)
		} else {
			s.values[i] = math.NaN()
			s.coverage[i] = 0
		}
	}
}

// divideBy turns the signal of a histogram's sum into that of its average observation.
func (s *signal) divideBy(counts *steps) {
	s.measure = measureAverage
	s.resolution = 0
	s.countsEvents = false
	for i, count := range counts {
		s.values[i] /= count
		if !isUsable(s.values[i]) {
			s.values[i] = math.NaN()
		}
	}
}

func averageInterval(t []int64) int64 { return (t[len(t)-1] - t[0]) / int64(len(t)-1) }

// accumulator adds the integral of values over time to signal.values, and their duration to signal.coverage.
type accumulator struct {
	signal *signal
	step   int64
	size   int
	index  int   // of the step in which the latest interval begins
	start  int64 // of that step
}

func (s *signal) newAccumulator(g *grid) accumulator {
	s.values = steps{}
	s.coverage = steps{}
	return accumulator{signal: s, step: g.step, size: g.size(), start: g.start}
}

// add adds a value for an interval, which must not begin before the previous one.
func (a *accumulator) add(from, to int64, v float64) {
	for from >= a.start+a.step {
		a.index++
		a.start += a.step
	}
	if i := a.index; i < a.size && a.start <= from && to <= a.start+a.step { // The interval is within one step.
		duration := float64(to - from)
		a.signal.values[i] += v * duration
		a.signal.coverage[i] += duration
		return
	}
	start := a.start
	for i := a.index; i < a.size && start < to; i++ {
		duration := float64(min(to, start+a.step) - max(from, start))
		a.signal.values[i] += v * duration
		a.signal.coverage[i] += duration
		start += a.step
	}
}

// mean returns the average of the values that are not NaN, and their number.
func mean(values []float64) (average float64, n int) {
	sum := 0.0
	for _, v := range values {
		if !math.IsNaN(v) {
			sum += v
			n++
		}
	}
	return sum / float64(max(n, 1)), n
}
