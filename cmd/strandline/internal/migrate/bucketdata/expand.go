package bucketdata

import (
	"math"
	"slices"

	"github.com/strandline-db/strandline/shard/model"
)

// sample stands for a raw sample that Thanos has downsampled.
type sample struct {
	t     int64
	v     float64
	keep  bool // it determines an aggregate, so a summary must keep it
	gauge bool // its window has decreases that the samples do not reproduce
}

// appendSamples appends evenly spaced samples that have the count, sum, minimum and maximum of the window. They also
// have its increase, unless they are marked as a gauge. before is the value of the preceding sample, or NaN.
func (w *window) appendSamples(dst []sample, before float64) []sample {
	if w.count == 1 || !w.isRegular() {
		return append(dst, sample{t: w.maxT, v: w.sum / float64(w.count), keep: true})
	}
	dst = w.appendTimes(dst)
	out := dst[len(dst)-w.count:]
	if ramps := w.rampsAfter(make([]ramp, 0, maxRamps), before); ramps != nil {
		fillRamps(out, ramps, w.sum)
	} else {
		w.fillGauge(out)
	}
	return dst
}

// rampsAfter returns the ramps of a connected window, or nil if it has none.
func (w *window) rampsAfter(buffer []ramp, before float64) []ramp {
	if w.min == w.max {
		return append(buffer, ramp{count: w.count, from: w.min, to: w.max})
	}
	// Another replica may have scraped a higher value after w.previous. A return to that would be a reset.
	if before > w.previous && !w.startsChunk {
		if ramps := w.ramps(buffer, w.previous, before, w.last); ramps != nil {
			return ramps
		}
	}
	return w.ramps(buffer, w.previous, w.previous, w.last)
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
	spacing := float64(w.maxT-w.minT) / float64(w.count-1)
	dst = slices.Grow(dst, w.count)
	for i := range w.count - 1 {
		dst = append(dst, sample{t: w.minT + int64(float64(i)*spacing)})
	}
	return append(dst, sample{t: w.maxT})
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

// fillRamps sets the values of out, which has the samples of all ramps. It bends the ramps to get as close
// to sum as their ends allow.
func fillRamps(out []sample, ramps []ramp, sum float64) {
	lowest, capacity := sumRange(ramps)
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
