package exec

import (
	"math"

	"github.com/prometheus/prometheus/util/kahansum"

	"github.com/strandline-db/strandline/query/internal/accum"
	"github.com/strandline-db/strandline/query/internal/simd"
)

// windowSums is sum_over_time. Prometheus adds with compensation, which depends on
// the order of adding and can't slide from window to window: each is added up anew, unless the
// values are such that exact totals have the same bits.
func windowSums(w *windows, out []float64) {
	if w.exact.fill(w) {
		for i := range out {
			if lo, hi := w.lo[i], w.hi[i]; lo == hi {
				out[i] = absent
			} else {
				out[i] = w.exact.sum(lo, hi)
			}
		}
		return
	}
	compensated(w, out, func(sum, c float64, _ int64) float64 {
		if math.IsInf(sum, 0) {
			return sum
		}
		return sum + c
	})
}

// windowMeans is avg_over_time; see windowSums.
func windowMeans(w *windows, out []float64) {
	if w.exact.fill(w) {
		exactAvg(w, out)
		return
	}
	compensated(w, out, func(sum, c float64, n int64) float64 {
		count := float64(n)
		return sum/count + c/count
	})
	for i := range out { // an overflow on the way: Prometheus goes on with a mean then
		if v := out[i]; w.lo[i] < w.hi[i] && (math.IsInf(v, 0) || math.IsNaN(v)) {
			out[i] = meanOf(w.v[w.lo[i]:w.hi[i]])
		}
	}
}

// exactAvg adds up plainly, and finds in the exact totals what was lost: Prometheus divides the
// two apart.
func exactAvg(w *windows, out []float64) {
	if !w.exact.whole {
		plain(w, out)
	}
	for i, sum := range out {
		lo, hi := w.lo[i], w.hi[i]
		count := float64(w.count(lo, hi))
		switch {
		case lo == hi:
			out[i] = absent
		case w.exact.whole:
			out[i] = w.exact.sum(lo, hi) / count
		default:
			out[i] = sum/count + w.exact.lost(lo, hi, sum)/count
		}
	}
}

// four returns as many samples of each of four windows as the shortest has. They are worked on
// side by side, since a step of a sum waits for the one before it.
func (w *windows) four(i int) (n int32, a, b, c, d []float64) {
	lo, hi := w.lo[i:i+4], w.hi[i:i+4]
	n = min(hi[0]-lo[0], hi[1]-lo[1], hi[2]-lo[2], hi[3]-lo[3])
	return n, w.v[lo[0]:][:n], w.v[lo[1]:][:n], w.v[lo[2]:][:n], w.v[lo[3]:][:n]
}

// plain adds up every window without compensation.
func plain(w *windows, out []float64) {
	rest := func(i int, n int32, sum float64) {
		for _, v := range w.v[w.lo[i]+n : w.hi[i]] {
			sum += v
		}
		out[i] = sum
	}

	for i := 0; i < len(out); {
		computed := simd.PlainSums(out[i:], w.v, w.lo[i:len(out)], w.hi[i:])
		switch {
		case computed > 0:
			i += computed
		case i+8 <= len(out):
			n, sums := w.eightSums(i)
			for k, sum := range sums {
				rest(i+k, n, sum)
			}
			i += 8
		default:
			rest(i, 0, 0)
			i++
		}
	}
}

// eightSums adds up the first n samples of eight windows, where n is the length of the shortest. Eight
// independent additions keep the processor busy.
func (w *windows) eightSums(i int) (n int32, sums [8]float64) {
	first, v0, v1, v2, v3 := w.four(i)
	second, v4, v5, v6, v7 := w.four(i + 4)
	n = min(first, second)
	v0, v1, v2, v3 = v0[:n], v1[:n], v2[:n], v3[:n]
	v4, v5, v6, v7 = v4[:n], v5[:n], v6[:n], v7[:n]
	var s0, s1, s2, s3, s4, s5, s6, s7 float64
	for k, v := range v0 {
		s0, s1, s2, s3 = s0+v, s1+v1[k], s2+v2[k], s3+v3[k]
		s4, s5, s6, s7 = s4+v4[k], s5+v5[k], s6+v6[k], s7+v7[k]
	}
	return n, [8]float64{s0, s1, s2, s3, s4, s5, s6, s7}
}

// compensated adds up every window as Prometheus does.
func compensated(w *windows, out []float64, finish func(sum, c float64, n int64) float64) {
	i := 0
	var sums simd.Sums
	for {
		n := sums.OfValues(w.v, w.lo[i:len(out)], w.hi[i:])
		if n == 0 {
			break
		}
		for k := range n {
			out[i] = finishWindow(w, i, w.hi[i]-w.lo[i], sums.Totals[k], sums.Compensations[k], finish)
			i++
		}
	}

	for ; i+4 <= len(out); i += 4 {
		n, v0, v1, v2, v3 := w.four(i)
		s0, s1, s2, s3 := 0., 0., 0., 0.
		c0, c1, c2, c3 := 0., 0., 0., 0.
		for k := range v0 {
			s0, c0 = accum.AddFinite(v0[k], s0, c0)
			s1, c1 = accum.AddFinite(v1[k], s1, c1)
			s2, c2 = accum.AddFinite(v2[k], s2, c2)
			s3, c3 = accum.AddFinite(v3[k], s3, c3)
		}
		out[i] = finishWindow(w, i, n, s0, c0, finish)
		out[i+1] = finishWindow(w, i+1, n, s1, c1, finish)
		out[i+2] = finishWindow(w, i+2, n, s2, c2, finish)
		out[i+3] = finishWindow(w, i+3, n, s3, c3, finish)
	}
	for ; i < len(out); i++ {
		out[i] = finishWindow(w, i, 0, 0, 0, finish)
	}
}

// finishWindow adds what is left of a window of which n samples are in the sum.
func finishWindow(w *windows, i int, n int32, sum, c float64, finish func(sum, c float64, n int64) float64) float64 {
	lo, hi := w.lo[i], w.hi[i]
	if lo == hi {
		return absent
	}
	for _, v := range w.v[lo+n : hi] {
		sum, c = accum.AddFinite(v, sum, c)
	}
	if !accum.IsFinite(sum) || !accum.IsFinite(c) { // AddFinite does not apply
		sum, c = 0, 0
		for _, v := range w.v[lo:hi] {
			sum, c = kahansum.Inc(v, sum, c)
		}
	}
	return finish(sum, c, w.count(lo, hi))
}

// meanOf is avg_over_time of one window, whose sum may overflow.
func meanOf(vs []float64) float64 {
	var m Mean
	for _, v := range vs {
		m.Add(v)
	}
	return m.Value()
}
