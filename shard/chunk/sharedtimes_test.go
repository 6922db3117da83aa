package chunk

import (
	"math/rand/v2"
	"slices"
	"testing"
)

func TestSharedTimes(t *testing.T) {
	r := rand.New(rand.NewPCG(1, 2))
	var e Encoder
	d := Decoder{Shared: &SharedTimes{}}
	ts, vs := make([]int64, 1000), make([]float64, 1000)
	for round := range 700 { // more than the capacity
		for i := range ts { // columns often start alike and differ later
			ts[i] = 1e12 + int64(round%3) + int64(i)*15_000 + r.Int64N(4)*int64(min(i, 1))
		}
		for series := range 2 {
			vs[0] = float64(series)
			b := e.Floats(nil, ts, vs, nil)
			if shared, _ := d.Shared.find(b); (shared != nil) != (series > 0) {
				t.Fatalf("round %d, series %d: found %d timestamps", round, series, len(shared))
			}
			gotT, gotV, _, err := d.Floats(b, []int64{7}, []float64{7}, nil)
			if err != nil || !slices.Equal(gotT[1:], ts) || !slices.Equal(gotV[1:], vs) {
				t.Fatalf("round %d, series %d: decoded different samples, with error %v", round, series, err)
			}
			clear(gotT)
		}
	}
	if n := cap(d.Shared.decoded); n > sharedCapacity {
		t.Errorf("holds %d timestamps", n)
	}
}
