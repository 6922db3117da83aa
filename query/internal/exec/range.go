package exec

import (
	"math"
	"time"

	"github.com/strandline-db/strandline/query/internal/functions"
	"github.com/strandline-db/strandline/query/internal/simd"
)

// rangeFunctions are those that have a kernel of their own and no argument beside the range.
// The others are called as Prometheus has them, a window at a time.
var rangeFunctions = map[string]func(width time.Duration) func() kernel{
	"rate":              func(w time.Duration) func() kernel { return extrapolated(true, w.Seconds()) },
	"increase":          func(time.Duration) func() kernel { return extrapolated(true, 0) },
	"delta":             func(time.Duration) func() kernel { return extrapolated(false, 0) },
	"irate":             always(lastTwo(true)),
	"idelta":            always(lastTwo(false)),
	"sum_over_time":     always(windowSums),
	"avg_over_time":     always(windowMeans),
	"count_over_time":   always(perWindow(func(w *windows, lo, hi int32) float64 { return float64(w.count(lo, hi)) })),
	"present_over_time": always(perWindow(func(*windows, int32, int32) float64 { return 1 })),
	"absent_over_time":  always(perWindow(func(*windows, int32, int32) float64 { return 1 })),
	"first_over_time":   always(perWindow(func(w *windows, lo, _ int32) float64 { return w.v[lo] })),
	"last_over_time":    always(perWindow(func(w *windows, _, hi int32) float64 { return w.v[hi-1] })),
	"ts_of_first_over_time": always(perWindow(func(w *windows, lo, _ int32) float64 {
		return float64(w.t[lo]) / 1000
	})),
	"ts_of_last_over_time": always(perWindow(func(w *windows, _, hi int32) float64 {
		return float64(w.t[hi-1]) / 1000
	})),
	"stdvar_over_time": always(variances),
	"stddev_over_time": always(deviations),
	"deriv":            func(time.Duration) func() kernel { return func() kernel { return (&line{}).compute } },
	"max_over_time":    func(time.Duration) func() kernel { return func() kernel { return (&extremes{}).max } },
	"min_over_time":    func(time.Duration) func() kernel { return func() kernel { return (&extremes{}).min } },
	"changes":          always(counted(countChanges)),
	"resets":           always(counted(countResets)),
}

// hasPerSeriesKernel reports whether a range function has a kernel whose values are its results.
func hasPerSeriesKernel(name string) bool {
	return rangeFunctions[name] != nil && !functions.Of(name).Has(functions.Absent)
}

func always(k kernel) func(time.Duration) func() kernel {
	return func(time.Duration) func() kernel { return func() kernel { return k } }
}

// perWindow computes each window with samples by itself.
func perWindow(fn func(w *windows, lo, hi int32) float64) kernel {
	return func(w *windows, out []float64) {
		for i := range out {
			if lo, hi := w.lo[i], w.hi[i]; lo == hi {
				out[i] = absent
			} else {
				out[i] = fn(w, lo, hi)
			}
		}
	}
}

// extrapolated is rate, increase and delta: the difference between the ends of a window,
// extrapolated to its bounds as Prometheus' extrapolatedRate does, whose order of operations this
// keeps. seconds is the window's width to divide by; 0: none.
func extrapolated(counter bool, seconds float64) func() kernel {
	return func() kernel {
		var resets []int32
		var known reaches
		return func(w *windows, out []float64) {
			if counter {
				resets = appendResets(resets[:0], w.v)
			}

			// The first windows may be computed already, but only those without a reset are correct.
			computed := simd.Extrapolate(out, new(w.forSIMD()), counter, seconds)
			first := computed
			if len(resets) > 0 {
				first = 0
			}

			ahead := resets // those after the first sample of the window
			for i := first; i < len(out); i++ {
				lo, last := w.lo[i], w.hi[i]-1
				if last <= lo {
					out[i] = absent
					continue
				}

				for len(ahead) > 0 && ahead[0] <= lo {
					ahead = ahead[1:]
				}
				hasReset := len(ahead) > 0 && ahead[0] <= last
				if i < computed && !hasReset {
					continue
				}

				diff := w.v[last] - w.v[lo]
				for _, at := range ahead {
					if at > last {
						break
					}
					diff += w.v[at-1]
				}
				out[i] = diff * w.factor(i, &known, counter, diff, seconds)
			}
		}
	}
}

// appendResets appends the indexes of the values that are less than the previous one.
func appendResets(resets []int32, v []float64) []int32 {
	for from := 0; from+1 < len(v); {
		from += simd.SkipRising(v[from:])

		// If resets are frequent, skipping again after each would be slow.
		part := v[from:min(from+64, len(v))]
		for i := 1; i < len(part); i++ {
			if part[i] < part[i-1] {
				resets = append(resets, int32(from+i))
			}
		}
		from += len(part) - 1
	}
	return resets
}

// factor is by how much the difference between the first and last sample of a window grows
// when it is extrapolated to its bounds.
func (w *windows) factor(i int, known *reaches, counter bool, diff, seconds float64) float64 {
	lo, last := w.lo[i], w.hi[i]-1
	end := w.when.at(i)
	n, start, past := w.count(lo, last+1)-1, w.t[lo]-(end-w.width), end-w.t[last]
	r := known.slot(start, past)
	if r.between != n || r.start != start || r.past != past {
		r.between, r.start, r.past = n, start, past
		r.measure(w.t[last] - w.t[lo])
		r.factor = r.from(r.toStart, seconds)
	}
	// A counter is not extrapolated to before it was zero. That is further away than the bounds of
	// the window if it had twice as much already as it has grown since.
	if v := w.v[lo]; counter && diff > 0 && v >= 0 && v < 2*diff {
		if toZero := r.sampled * (v / diff); toZero < r.toStart {
			return r.from(toZero, seconds)
		}
	}
	return r.factor
}

// reaches is a direct-mapped cache. Regular scrapes produce only a few different reaches.
type reaches [1 << reachBits]reach

const reachBits = 5

func (c *reaches) slot(start, past int64) *reach {
	return &c[uint64(start<<20+past)*0x9e3779b97f4a7c15>>(64-reachBits)] // Fibonacci hashing
}

// reach is how far a window is extrapolated.
type reach struct {
	between     int64 // how many distances between samples it has
	start, past int64 // milliseconds before the first sample and after the last

	sampled, toStart, toEnd float64 // seconds
	factor                  float64 // of all of it
}

// from is the factor if the window is extrapolated to so many seconds before its first sample.
func (r *reach) from(toStart, seconds float64) float64 {
	factor := 1.0
	if r.sampled != 0 {
		// The conversion keeps a product that the caller passes from being fused with the sum.
		factor = (r.sampled + float64(toStart) + r.toEnd) / r.sampled
	}
	if seconds != 0 {
		factor /= seconds
	}
	return factor
}

// measure works out the seconds. The width is the same for all windows, so that the time between
// the first and last sample follows from that before and after.
func (r *reach) measure(sampled int64) {
	r.toStart, r.toEnd = float64(r.start)/1000, float64(r.past)/1000
	r.sampled = float64(sampled) / 1000
	between := r.sampled / float64(r.between)
	threshold := between * 1.1
	if r.toStart >= threshold {
		r.toStart = between / 2
	}
	if r.toEnd >= threshold {
		r.toEnd = between / 2
	}
}

// lastTwo is irate and idelta.
func lastTwo(rate bool) kernel {
	return func(w *windows, out []float64) {
		for i := simd.LastTwo(out, new(w.forSIMD()), rate); i < len(out); i++ {
			last := w.hi[i] - 1
			if last <= w.lo[i] {
				out[i] = absent
				continue
			}
			v, before := w.v[last], w.v[last-1]
			if !rate || !(v < before) {
				v -= before
			}
			if rate {
				v /= float64(w.t[last]-w.t[last-1]) / 1000
			}
			out[i] = v
		}
	}
}

// counted is changes and resets. count returns the number of events between consecutive values. Each pair of
// samples is counted when it enters the window and again when it leaves, unless counting the window is faster.
func counted(count func(vs []float64) int) kernel {
	return func(w *windows, out []float64) {
		var from, to int32 // n is the count from one of these samples to the other
		n := 0
		for i := range out {
			lo, last := w.lo[i], w.hi[i]-1
			switch {
			case last < lo:
				out[i] = absent
				continue
			case lo-from >= to-lo:
				n = count(w.v[lo : last+1])
			default:
				n += count(w.v[to:last+1]) - count(w.v[from:lo+1])
			}
			from, to = lo, last
			out[i] = float64(n)
		}
	}
}

func countChanges(vs []float64) (n int) {
	if len(vs) > 8 { // a window often advances by only a few samples, which do not justify a call
		var pairs int
		n, pairs = simd.CountChanges(vs)
		vs = vs[pairs:]
	}

	prev := vs[0]
	for _, v := range vs[1:] {
		changed := 0
		if v != prev {
			changed = 1
		}
		if math.IsNaN(v) && math.IsNaN(prev) {
			changed = 0
		}
		n += changed
		prev = v
	}
	return n
}

func countResets(vs []float64) (n int) {
	prev := vs[0]
	for _, v := range vs[1:] {
		if v < prev {
			n++
		}
		prev = v
	}
	return n
}
