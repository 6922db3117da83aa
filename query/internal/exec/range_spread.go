package exec

import (
	"math"

	"github.com/prometheus/prometheus/util/kahansum"

	"github.com/strandline-db/strandline/query/internal/accum"
	"github.com/strandline-db/strandline/query/internal/simd"
)

// spread gathers the variance of a window as Prometheus does (Welford's way, with compensation).
type spread struct{ n, mean, cMean, sum, cSum float64 }

// withAny adds values of which there may be infinite ones.
func (s spread) withAny(vs []float64) spread {
	for _, v := range vs {
		s.n++
		delta := v - (s.mean + s.cMean)
		s.mean, s.cMean = kahansum.Inc(delta/s.n, s.mean, s.cMean)
		s.sum, s.cSum = kahansum.Inc(delta*(v-(s.mean+s.cMean)), s.sum, s.cSum)
	}
	return s
}

// finish adds what is left of a window of which n samples are in s.
func (s spread) finish(vs []float64, n int32) float64 {
	if len(vs) == 0 {
		return absent
	}
	s = s.withAny(vs[n:])
	v := (s.sum + s.cSum) / s.n
	if !accum.IsFinite(v) { // AddFinite does not apply
		s = spread{}.withAny(vs)
		v = (s.sum + s.cSum) / s.n
	}
	return v
}

// variances is stdvar_over_time.
func variances(w *windows, out []float64) {
	i := 0
	var sums simd.Sums
	for {
		n := sums.OfDeviations(w.v, w.lo[i:len(out)], w.hi[i:])
		if n == 0 {
			break
		}
		for k := range n {
			length := w.hi[i] - w.lo[i]
			s := spread{n: float64(length), sum: sums.Totals[k], cSum: sums.Compensations[k]}
			out[i] = s.finish(w.v[w.lo[i]:w.hi[i]], length)
			i++
		}
	}

	for ; i+4 <= len(out); i += 4 {
		n, v0, v1, v2, v3 := w.four(i)
		s0, s1, s2, s3 := fourSpreads(v0, v1, v2, v3)
		for k, s := range [...]spread{s0, s1, s2, s3} {
			out[i+k] = s.finish(w.v[w.lo[i+k]:w.hi[i+k]], n)
		}
	}
	for ; i < len(out); i++ {
		out[i] = spread{}.finish(w.v[w.lo[i]:w.hi[i]], 0)
	}
}

// deviations is stddev_over_time.
func deviations(w *windows, out []float64) {
	variances(w, out)
	for i, v := range out {
		if !isAbsent(v) {
			out[i] = math.Sqrt(v)
		}
	}
}

// fourSpreads is for windows of the same length and finite sums.
func fourSpreads(v0, v1, v2, v3 []float64) (s0, s1, s2, s3 spread) {
	n := 0.
	var m0, m1, m2, m3, cm0, cm1, cm2, cm3 float64 // the means
	var q0, q1, q2, q3, cq0, cq1, cq2, cq3 float64 // the sums of squares
	for i, a := range v0 {
		b, c, d := v1[i], v2[i], v3[i]
		n++
		da, db, dc, dd := a-(m0+cm0), b-(m1+cm1), c-(m2+cm2), d-(m3+cm3)
		m0, cm0 = accum.AddFinite(da/n, m0, cm0)
		m1, cm1 = accum.AddFinite(db/n, m1, cm1)
		m2, cm2 = accum.AddFinite(dc/n, m2, cm2)
		m3, cm3 = accum.AddFinite(dd/n, m3, cm3)
		q0, cq0 = accum.AddFinite(da*(a-(m0+cm0)), q0, cq0)
		q1, cq1 = accum.AddFinite(db*(b-(m1+cm1)), q1, cq1)
		q2, cq2 = accum.AddFinite(dc*(c-(m2+cm2)), q2, cq2)
		q3, cq3 = accum.AddFinite(dd*(d-(m3+cm3)), q3, cq3)
	}
	return spread{n, m0, cm0, q0, cq0}, spread{n, m1, cm1, q1, cq1}, spread{n, m2, cm2, q2, cq2}, spread{n, m3, cm3, q3, cq3}
}
