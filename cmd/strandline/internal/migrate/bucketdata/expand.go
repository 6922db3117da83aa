package bucketdata

import (
	"math"
	"slices"
	"strings"

	"github.com/strandline-db/strandline/shard/model"
)

const (
	// maxResets is the maximum number of counter resets in a window. Both sides of each are kept, and a
	// summary can keep only a limited number of samples.
	maxResets = 200
	// maxFitError is the maximum relative error of the sum and the increase of a window with resets.
	maxFitError = 0.01
)

// sample stands for a raw sample that Thanos has downsampled.
type sample struct {
	t     int64
	v     float64
	keep  bool // it determines an aggregate, so a summary must keep it
	gauge bool // its window has decreases that the samples do not reproduce
}

// expand returns evenly spaced samples that have the count, sum, minimum and maximum of each window. For
// a counter, they also have its increase. The aggregates do not show when an extreme or a reset occurred.
func (a *aggregates) expand(metric string) []sample {
	var samples []sample
	counter := a.isCounter(metric)
	previous := a.first // the value before the window, or NaN if unknown
	for i := range a.windows {
		w := &a.windows[i]
		if w.count == 1 || !w.isRegular() {
			previous = w.sum / float64(w.count)
			samples = append(samples, sample{t: w.maxT, v: previous, keep: true})
			continue
		}
		samples = w.appendTimes(samples)
		out := samples[len(samples)-w.count:]
		last := a.lastValue(i)
		// A spike that returns to zero has the aggregates of a counter's step. Only the last value reveals it.
		endsAtMax := w.near(last, w.max) || counter && i < len(a.windows)-1
		rises := endsAtMax && previous <= w.min+w.tolerance && w.near(previous+w.increase, w.max)
		if math.IsNaN(w.increase) {
			rises = counter && a.continuesNeighbor(i)
		}
		switch {
		case w.min == w.max || rises:
			fillRamps(out, []ramp{{count: w.count, from: w.min, to: w.max}}, w.sum)
			previous = w.max
		case counter && w.fillResets(out, previous, last, i == 0):
			previous = out[len(out)-1].v
		default:
			w.fillGauge(out)
			previous = last
		}
	}
	return samples
}

// isCounter reports whether decreases are to be reproduced as counter resets. Blocks have no metric types.
func (a *aggregates) isCounter(metric string) bool {
	if slices.ContainsFunc([]string{"_total", "_count", "_sum", "_bucket"}, func(suffix string) bool { return strings.HasSuffix(metric, suffix) }) {
		return true
	}
	rises, falls := 0, 0
	for i := 1; i < len(a.windows); i++ {
		if before := a.windows[i-1].max; a.windows[i].min < before {
			falls++
		} else if a.windows[i].max > before {
			rises++
		}
	}
	return rises >= 4*falls
}

// continuesNeighbor reports whether window i is above the previous window or below the next one. Without a counter
// aggregate, that is the only evidence that it has no reset.
func (a *aggregates) continuesNeighbor(i int) bool {
	w := &a.windows[i]
	return i > 0 && a.windows[i-1].max <= w.min || i+1 < len(a.windows) && w.max <= a.windows[i+1].min
}

// lastValue returns the last raw value of window i, or NaN if it is unknown. If the next window has no
// decrease, its increase is the difference between its maximum and that value.
func (a *aggregates) lastValue(i int) float64 {
	if i == len(a.windows)-1 {
		return a.last
	}
	w, next := &a.windows[i], &a.windows[i+1]
	v := next.max - next.increase
	if v >= w.min-next.tolerance && v <= min(w.max, next.min)+next.tolerance {
		return w.clamp(v)
	}
	return math.NaN()
}

// isRegular reports whether the aggregates are finite and ordered, so that samples can be fitted to them.
func (w *window) isRegular() bool {
	const limit = 1e280 // The values of a summary must not be model.Unusual.
	return -limit < w.min && w.min <= w.max && w.max < limit && math.Abs(w.sum) < limit
}

// near reports whether two values differ only by rounding. It is false if one is NaN.
func (w *window) near(a, b float64) bool { return math.Abs(a-b) <= w.tolerance }

func (w *window) clamp(v float64) float64 { return max(w.min, min(v, w.max)) }

// appendTimes appends the samples of a window that has at least two, without values.
func (w *window) appendTimes(dst []sample) []sample {
	for i := range int64(w.count) {
		dst = append(dst, sample{t: w.minT + i*(w.maxT-w.minT)/int64(w.count-1)})
	}
	return dst
}

// fillGauge gives one sample each extreme, and all others their mean. The extremes are not at the end,
// where aligned instant queries would return them.
func (w *window) fillGauge(out []sample) {
	n := len(out)
	mean := w.clamp((w.sum - w.min - w.max) / float64(max(n-2, 1)))
	for i := range out {
		out[i] = sample{t: out[i].t, v: mean, keep: i == 0 || i == n-1, gauge: true}
	}
	low := (n - 1) / 3
	high := max(low+1, 2*(n-1)/3)
	if w.maxT/model.DownsampleInterval%2 == 0 { // A window of two samples must not always end with its maximum.
		low, high = high, low
	}
	out[low] = sample{t: out[low].t, v: w.min, keep: true, gauge: true}
	out[high] = sample{t: out[high].t, v: w.max, keep: true, gauge: true}
}

// ramp is a sequence of samples that never decreases. A ramp of one sample has the value to.
type ramp struct {
	count    int
	from, to float64
}

func (r ramp) mean() float64 { return (r.from + r.to) / 2 }

// fillResets fills out with ramps that are separated by counter resets. It returns false if no such samples
// have the aggregates of the window. If startsChunk is set, previous is the window's own first value.
func (w *window) fillResets(out []sample, previous, last float64, startsChunk bool) bool {
	// A counter is never negative, and restarts near zero.
	if math.IsNaN(previous+w.increase) || w.min < 0 || w.min > max(w.max, previous)/2 {
		return false
	}
	// PromQL adds up the peaks of the ramps, and subtracts the previous value unless the first sample is a reset.
	startsWithReset := previous > w.max || !startsChunk && w.min < previous && w.near(w.increase, w.max)
	start, total := w.clamp(previous), w.increase+previous
	if startsWithReset {
		start, total = w.min, w.increase
	}
	peaks := []float64{w.max}
	if !startsWithReset || !w.near(total, w.max) {
		peaks = w.peaks(total-w.max, last)
	}
	ramps := w.layOut(start, peaks)
	if ramps == nil {
		return false
	}
	fillRamps(out, ramps, w.sum)
	return w.fits(out, previous)
}

// peaks returns the last value of each ramp: the maximum, and others that add up to rest. It returns nil if
// that requires too many resets.
func (w *window) peaks(rest, last float64) []float64 {
	if !(rest < maxResets*w.max) {
		return nil
	}
	if w.near(last, w.max) && rest <= w.max {
		return []float64{w.clamp(rest), w.max}
	}
	if !(last <= rest+w.tolerance) { // unknown or impossible
		last = rest / max(1, math.Ceil(rest/w.max))
	}
	peaks := []float64{w.max}
	if rest-last > w.tolerance {
		n := math.Ceil((rest - last - w.tolerance) / w.max)
		for range int(min(n, maxResets)) {
			peaks = append(peaks, w.clamp((rest-last)/n))
		}
	}
	return append(peaks, w.clamp(last))
}

// layOut divides the samples among one ramp per peak, and returns nil if there are too few. The sum shows
// how long the first ramp was, because a counter is typically much higher before its first reset.
func (w *window) layOut(start float64, peaks []float64) []ramp {
	if len(peaks) == 0 {
		return nil
	}
	if len(peaks) == 1 {
		return []ramp{{count: w.count, from: w.min, to: w.max}}
	}
	ramps := []ramp{{count: 1, from: min(start, peaks[0]), to: peaks[0]}}
	spare, remaining := w.count-1, w.sum-ramps[0].mean()
	later := len(peaks) - 1
	laterMean := 0.0
	for _, peak := range peaks[1:] {
		r := ramp{count: 2, from: w.min, to: peak}
		if w.near(peak, w.min) {
			r = ramp{count: 1, from: w.min, to: w.min}
		}
		ramps = append(ramps, r)
		spare -= r.count
		remaining -= float64(r.count) * r.mean()
		laterMean += r.mean() / float64(later)
	}
	if spare < 0 {
		return nil
	}
	extra := spare / len(ramps)
	isCrashLoop := later > 1 && ramps[0].mean() <= 2*laterMean // The ramps are too similar for the sum to distinguish them.
	if ideal := (remaining - float64(spare)*laterMean) / (ramps[0].mean() - laterMean); !isCrashLoop && !math.IsNaN(ideal) {
		extra = int(max(0, min(math.Round(ideal), float64(spare))))
	}
	ramps[0].count += extra
	for i := range later {
		ramps[1+i].count += (spare - extra + i) / later
	}
	return ramps
}

// fits reports whether samples have the sum and the increase of the window.
func (w *window) fits(samples []sample, previous float64) bool {
	var sum, increase float64
	for _, s := range samples {
		sum += s.v
		if s.v < previous {
			previous = 0
		}
		increase += s.v - previous
		previous = s.v
	}
	return math.Abs(sum-w.sum) <= maxFitError*w.sum && math.Abs(increase-w.increase) <= maxFitError*w.increase+w.tolerance
}

// fillRamps sets the values of out, which has the samples of all ramps. It bends the ramps to get as close
// to sum as their ends allow.
func fillRamps(out []sample, ramps []ramp, sum float64) {
	var lowest, capacity float64 // the minimum sum, and how much the inner samples can add to it
	for _, r := range ramps {
		lowest += r.to + float64(r.count-1)*r.from
		capacity += float64(max(r.count-2, 0)) * (r.to - r.from)
	}
	level := 0.5
	if capacity > 0 {
		level = max(0, min((sum-lowest)/capacity, 1))
	}
	for _, r := range ramps {
		r.fill(out[:r.count], level)
		out = out[r.count:]
	}
}

// fill sets the values of a ramp. level is the mean of the inner samples, on a scale from 0 for r.from to 1
// for r.to. A parabola keeps the rate smooth. If it cannot reach the level, all values move towards one end.
func (r ramp) fill(out []sample, level float64) {
	n := float64(r.count)
	bulge := n / (6 * max(n-1, 1)) // the mean of x(1-x) over the inner samples
	curvature := max(-1, min((level-0.5)/bulge, 1))
	reached := 0.5 + curvature*bulge
	out[0] = sample{t: out[0].t, v: r.from, keep: true}
	for i := 1; i < r.count-1; i++ {
		x := float64(i) / (n - 1)
		y := x + curvature*x*(1-x)
		if level > reached {
			y += (1 - y) * (level - reached) / (1 - reached)
		} else {
			y *= level / reached
		}
		// Rounding errors must not cause a decrease.
		out[i] = sample{t: out[i].t, v: max(out[i-1].v, min(r.from+y*(r.to-r.from), r.to))}
	}
	out[r.count-1] = sample{t: out[r.count-1].t, v: r.to, keep: true}
}
