package rollup

import (
	"math"
	"slices"
)

// This file decides which intervals version 3 of the downsampling operation keeps raw. Replicas decide
// independently, so any change to a result requires a new version. For the same reason, it does not use
// Spreader, and it converts each product to float64, which prevents fused multiply-add on some CPUs.

const (
	// maxSpacingRatio is the maximum ratio between two sample spacings of a regular interval. It allows
	// two consecutive scrapes to be missed.
	maxSpacingRatio = 3
	// lookback is how long a sample is the value of its series, in milliseconds: PromQL's default.
	lookback = 300_000
	// Estimates may change the mean over time by maxError of the mean magnitude. They may also change it
	// by no more than maxErrorOfDeviation of the mean deviation, so that an offset cannot hide an error.
	maxError, maxErrorOfDeviation = 0.01, 0.1
)

// Irregular reports whether the kept samples show that the dropped ones were not evenly spaced, as their
// estimates are. It is false for a constant, whose estimates are right at any time.
func (iv *Interval) Irregular() bool {
	shortest, longest := int64(math.MaxInt64), int64(0)
	estimated, varies := false, false
	for i := 1; i < len(iv.T); i++ {
		if math.IsNaN(iv.V[i-1]) || math.IsNaN(iv.V[i]) { // a stale marker can come at any time
			continue
		}
		n := int64(iv.N[i-1])
		spacing := (iv.T[i] - iv.T[i-1]) / n
		estimated = estimated || n > 1
		varies = varies || iv.V[i] != iv.V[i-1]
		if n > 1 || spacing <= Tail { // a longer gap between real samples may be an outage
			longest = max(longest, spacing)
		}
		shortest = min(shortest, spacing)
	}
	return estimated && varies && 2*longest > (2*maxSpacingRatio+1)*shortest // the margin is for jitter
}

// Misleads reports whether an interval is a poor substitute for the samples from which Downsample made
// it: it is Irregular, or its estimates change the mean over time, or the time during which the series
// has a value. Evenly spaced samples never cause this.
func (iv *Interval) Misleads(t []int64, v []float64) bool {
	if iv.Irregular() {
		return true
	}
	end := iv.Start() + IntervalLength
	mean, covered := meanOverTime(t, v, end, func(x float64) float64 { return x })
	magnitude, _ := meanOverTime(t, v, end, math.Abs)
	deviation, _ := meanOverTime(t, v, end, func(x float64) float64 { return math.Abs(x - mean) })
	tolerance := min(maxError*magnitude, maxErrorOfDeviation*deviation)

	times := make([]int64, 0, len(t))
	for i := range iv.T {
		times = iv.runAfter(i).appendTimes(append(times, iv.T[i]))
	}
	// The estimates of a gauge lie between lines and a constant. Those of a counter or a state lie
	// between lines and, at best, the original values.
	other := v
	if iv.Flags&Gauge != 0 {
		other = iv.modelValues(times, v, false)
	}
	for _, values := range [][]float64{iv.modelValues(times, v, true), other} {
		got, gotCovered := meanOverTime(times, values, end, func(x float64) float64 { return x })
		if math.Abs(got-mean) > tolerance || math.Abs(gotCovered-covered) > maxError*covered {
			return true
		}
	}
	return false
}

// meanOverTime returns the mean of f of the values up to end, each weighted by the time for which a query
// returns it, and the sum of these times. It skips NaNs. The mean of a constant is exact.
func meanOverTime(t []int64, v []float64, end int64, f func(float64) float64) (mean, covered float64) {
	var first, sum float64
	for i := range t {
		if math.IsNaN(v[i]) {
			continue
		}
		next := end
		if i+1 < len(t) {
			next = t[i+1]
		}
		if covered == 0 {
			first = f(v[i])
		}
		weight := float64(min(next-t[i], lookback))
		sum += float64(weight * (f(v[i]) - first))
		covered += weight
	}
	return first + sum/max(covered, 1), covered
}

// modelValues returns the raw values v with simple estimates in place of the dropped ones: on lines between
// the kept samples if sloped is set, and otherwise constant. Each part of the interval keeps its sum.
func (iv *Interval) modelValues(times []int64, v []float64, sloped bool) []float64 {
	out := slices.Clone(v)
	for part := range iv.Excess {
		var estimates []int // indexes in out
		missing := 0.0
		for i, at := 0, 0; i < len(iv.T); i, at = i+1, at+int(iv.N[i]) {
			r := iv.runAfter(i)
			if r.n == 0 || r.part() != part || math.IsNaN(iv.V[i]) {
				continue
			}
			for k := at + 1; k <= at+r.n; k++ {
				if sloped {
					fraction := float64(times[k]-r.after) / float64(r.before-r.after)
					out[k] = iv.V[i] + float64(fraction*(iv.V[i+1]-iv.V[i]))
				} else if len(estimates) > 0 {
					out[k] = out[estimates[0]]
				}
				missing += v[k] - out[k]
				estimates = append(estimates, k)
			}
		}
		for _, k := range estimates {
			out[k] += missing / float64(len(estimates))
		}
	}
	return out
}
