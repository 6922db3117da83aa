package exec

import (
	"math"
	"math/rand/v2"
	"slices"
	"testing"
)

//tier:basic,arm64
func TestSelectQuantile(t *testing.T) {
	r := rand.New(rand.NewPCG(1, 2))
	for range 3000 {
		vals, distinct, special := make([]float64, 1+r.IntN(300)), 1+r.IntN(1<<r.IntN(10)), 1+r.IntN(1<<r.IntN(12))
		for i := range vals {
			if vals[i] = float64(r.IntN(distinct)); r.IntN(special) == 0 {
				vals[i] = []float64{math.NaN(), math.Inf(1), math.Inf(-1)}[r.IntN(3)]
			}
		}
		q := []float64{0, 0.5, 1, r.Float64()}[r.IntN(4)]
		got, want := selectQuantile(q, slices.Clone(vals)), quantile(q, vals)
		if got != want && !(math.IsNaN(got) && math.IsNaN(want)) {
			t.Fatalf("quantile %v of %v: got %v, want %v", q, vals, got, want)
		}
	}
}
