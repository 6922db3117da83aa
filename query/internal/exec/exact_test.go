package exec

import (
	"math"
	"math/rand/v2"
	"testing"

	"github.com/prometheus/prometheus/util/kahansum"
)

// TestExactTotals compares sums and means from totals with those that are added up window by
// window, bit by bit, where the values are at the edges of what totals can hold.
//
//tier:basic,arm64
func TestExactTotals(t *testing.T) {
	r := rand.New(rand.NewPCG(1, 2))
	used, refused := 0, 0
	for range 20_000 {
		w := randomWindows(r)
		if !w.exact.fill(w) {
			refused++
			continue
		}
		used++
		sum, avg := make([]float64, len(w.lo)), make([]float64, len(w.lo))
		windowSums(w, sum)
		windowMeans(w, avg)
		for i := range sum {
			vs := w.v[w.lo[i]:w.hi[i]]
			if len(vs) == 0 {
				if !isAbsent(sum[i]) || !isAbsent(avg[i]) {
					t.Fatalf("an empty window gave %v and %v", sum[i], avg[i])
				}
				continue
			}
			want, c := 0., 0.
			for _, v := range vs {
				want, c = kahansum.Inc(v, want, c)
			}
			if sameBits(sum[i], want+c) && sameBits(avg[i], meanOf(vs)) {
				continue
			}
			t.Fatalf("of %x\nsum %x, want %x\navg %x, want %x", vs, sum[i], want+c, avg[i], meanOf(vs))
		}
	}
	if used < 1000 || refused < 1000 {
		t.Fatalf("%d sets of values could be added up exactly, %d could not: both should be common", used, refused)
	}
}

func sameBits(a, b float64) bool { return math.Float64bits(a) == math.Float64bits(b) }

// randomWindows has values of up to 110 bits from the least to the highest.
func randomWindows(r *rand.Rand) *windows {
	w := &windows{v: make([]float64, 1+r.IntN(200))}
	spread, around := 1+r.IntN(58), []int{-1022, -1000, 0, 0, 0, 900, 1015}[r.IntN(7)]
	whole := r.IntN(3) == 0
	for i := range w.v {
		switch r.IntN(12) {
		case 0: // zero
		case 1:
			w.v[i] = math.Copysign(0, -1)
		case 2:
			if i > 0 {
				w.v[i] = -w.v[i-1]
			}
		default:
			v := 1 + r.Float64()
			if whole {
				v = float64(1 + r.IntN(16))
			}
			w.v[i] = math.Ldexp(math.Copysign(v, r.Float64()-0.5), around+r.IntN(spread))
		}
	}
	for range 1 + r.IntN(40) {
		lo := int32(r.IntN(len(w.v) + 1))
		w.lo, w.hi = append(w.lo, lo), append(w.hi, lo+int32(r.IntN(len(w.v)-int(lo)+1)))
	}
	return w
}
