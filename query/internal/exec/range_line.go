package exec

import (
	"math"
	"slices"

	"github.com/prometheus/prometheus/util/kahansum"

	"github.com/strandline-db/strandline/query/internal/accum"
	"github.com/strandline-db/strandline/query/internal/simd"
)

// line is deriv and predict_linear: the line of least squares through a window's samples, as
// Prometheus' linearRegression finds it.
type line struct {
	g       grid
	predict *scalarArgs // nil: deriv

	exact bool // the totals of the windows are usable
	x     evenTimes
	// From the start of the current window to before these indexes, the values are the same and the times are
	// evenly apart.
	sameEnd, evenEnd int32

	// products has the results of product for the windows from productsFrom to before productsTo.
	products                 simd.Sums
	productsFrom, productsTo int
}

func (l *line) compute(w *windows, out []float64) {
	l.exact = w.exact.fill(w)
	l.sameEnd = 0
	l.evenEnd = 0
	l.productsTo = 0

	for i := range out {
		if w.hi[i]-w.lo[i] < 2 {
			out[i] = absent
			continue
		}

		slope, intercept := l.regression(w, i)
		out[i] = slope
		if l.predict != nil {
			out[i] = slope*l.predict.vals[0][w.from+i] + intercept
		}
	}
}

// origin returns the time at which the intercept of window i is computed.
func (l *line) origin(w *windows, i int) int64 {
	if l.predict != nil {
		return l.g.at(w.from + i)
	}
	return w.t[w.lo[i]]
}

// extendRuns finds how far the values stay the same, and the times evenly apart, from sample lo on. It stops at
// hi, and continues there for the next window.
func (l *line) extendRuns(w *windows, lo, hi int32) {
	same, even := max(l.sameEnd, lo+1), max(l.evenEnd, lo+2)
	for same < hi && w.v[same] == w.v[same-1] {
		same++
	}
	for even < hi && w.t[even]-w.t[even-1] == w.t[even-1]-w.t[even-2] {
		even++
	}
	l.sameEnd, l.evenEnd = same, even
}

// regression returns the slope per second for window i, and the value of the line at its origin.
func (l *line) regression(w *windows, i int) (slope, intercept float64) {
	lo, hi := w.lo[i], w.hi[i]
	ts, vs := w.t[lo:hi], w.v[lo:hi]
	l.extendRuns(w, lo, hi)
	if l.sameEnd >= hi {
		if math.IsInf(vs[0], 0) {
			return math.NaN(), math.NaN()
		}
		return 0, vs[0]
	}
	x, y, xy, xx := l.evenSums(w, i)
	if !accum.IsFinite(xy) {
		x, y, xy, xx = lineSums(ts, vs, l.origin(w, i))
	}
	n := float64(len(vs))
	covariance, variance := xy-x*y/n, xx-x*x/n
	slope = covariance / variance
	return slope, y/n - slope*x/n
}

// evenSums are those of lineSums if the times are evenly apart and values exact, else NaN.
func (l *line) evenSums(w *windows, i int) (x, y, xy, xx float64) {
	lo, hi := w.lo[i], w.hi[i]
	if !l.exact || l.evenEnd < hi {
		return 0, 0, math.NaN(), 0
	}

	first, interval := l.timesOf(w, i)
	l.x.reach(first, interval, int(hi-lo))
	if i >= l.productsTo {
		l.computeProducts(w, i)
	}

	if k := i - l.productsFrom; i < l.productsTo {
		xy = l.products.Totals[k] + l.products.Compensations[k]
	} else {
		xy = product(l.x.of, w.v[lo:hi])
	}
	return l.x.sum[hi-lo], w.exact.sum(lo, hi), xy, l.x.squares[hi-lo]
}

// timesOf returns the time of the first sample of window i relative to its origin, and the interval to the second.
func (l *line) timesOf(w *windows, i int) (first, interval int64) {
	ts := w.t[w.lo[i]:]
	return ts[0] - l.origin(w, i), ts[1] - ts[0]
}

// computeProducts tries to compute the products for a batch of windows from i on, which must start with the times in l.x.
func (l *line) computeProducts(w *windows, i int) {
	if !simd.Enabled() {
		return
	}

	end, longest := i, int32(0)
	for ; end < min(i+simd.Batch, len(w.lo)); end++ {
		length := w.hi[end] - w.lo[end]
		if length < 2 {
			break
		}
		if first, interval := l.timesOf(w, end); first != l.x.first || interval != l.x.interval {
			break
		}
		longest = max(longest, length)
	}

	l.x.reach(l.x.first, l.x.interval, int(longest))
	l.productsFrom = i
	l.productsTo = i + l.products.OfProducts(w.v, l.x.of, w.lo[i:end], w.hi[i:end])
}

// product adds up the products of two columns of finite numbers.
func product(xs, vs []float64) float64 {
	var sum, c float64
	xs = xs[:len(vs)]
	for i, v := range vs {
		sum, c = accum.AddFinite(xs[i]*v, sum, c)
	}
	return sum + c
}

// evenTimes are times in seconds that are evenly apart. Windows of one length mostly have the
// same, whatever the series.
type evenTimes struct {
	first, interval int64 // milliseconds
	of              []float64
	sum, squares    []float64 // of those before each
	c, cSquares     float64
	s, sSquares     float64
}

// reach makes it n times from the first.
func (e *evenTimes) reach(first, interval int64, n int) {
	if first != e.first || interval != e.interval || len(e.sum) == 0 {
		*e = evenTimes{first: first, interval: interval, of: e.of[:0], sum: append(e.sum[:0], 0), squares: append(e.squares[:0], 0)}
	}
	if more := n - len(e.of); more > 0 {
		e.of = slices.Grow(e.of, more)
		e.sum = slices.Grow(e.sum, more)
		e.squares = slices.Grow(e.squares, more)
	}
	for len(e.of) < n {
		x := float64(e.first+int64(len(e.of))*e.interval) / 1e3
		e.s, e.c = accum.AddFinite(x, e.s, e.c)
		e.sSquares, e.cSquares = accum.AddFinite(x*x, e.sSquares, e.cSquares)
		e.of, e.sum, e.squares = append(e.of, x), append(e.sum, e.s+e.c), append(e.squares, e.sSquares+e.cSquares)
	}
}

// lineSums are the compensated sums of times, values, their products and the squared times. They
// don't wait for each other.
func lineSums(ts []int64, vs []float64, at int64) (x, y, xy, xx float64) {
	var cx, cy, cxy, cxx float64
	for i, v := range vs {
		dx := float64(ts[i]-at) / 1e3
		x, cx = accum.AddFinite(dx, x, cx)
		y, cy = accum.AddFinite(v, y, cy)
		xy, cxy = accum.AddFinite(dx*v, xy, cxy)
		xx, cxx = accum.AddFinite(dx*dx, xx, cxx)
	}
	if !accum.IsFinite(y) || !accum.IsFinite(cy) || !accum.IsFinite(xy) || !accum.IsFinite(cxy) { // AddFinite does not apply
		y, cy, xy, cxy = 0, 0, 0, 0
		for i, v := range vs {
			y, cy = kahansum.Inc(v, y, cy)
			xy, cxy = kahansum.Inc(float64(ts[i]-at)/1e3*v, xy, cxy)
		}
	}
	return x + cx, y + cy, xy + cxy, xx + cxx
}
