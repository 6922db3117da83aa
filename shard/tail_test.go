package shard

import (
	"math"
	"math/rand/v2"
	"testing"

	"github.com/strandline-db/strandline/shard/model"
)

// TestTail packs series of every kind, and finds every bit again, also in what was there before
// more came.
func TestTail(t *testing.T) {
	rnd := rand.New(rand.NewPCG(1, 1))
	odd := []float64{0, math.Copysign(0, -1), math.NaN(), math.Float64frombits(0x7ff0000000000002), math.Inf(1), math.Inf(-1),
		math.MaxFloat64, math.SmallestNonzeroFloat64, 1 << 53, -1 << 53, 1<<53 - 1, 0.001, 0.0005, 1e300, 1.0 / 3}
	values := map[string]func(last float64) float64{
		"same":        func(last float64) float64 { return last },
		"whole":       func(last float64) float64 { return last + float64(rnd.IntN(1000)) },
		"falling":     func(last float64) float64 { return last - float64(rnd.IntN(1<<40)) },
		"thousandths": func(float64) float64 { return float64(rnd.IntN(1e6)-5e5) / 1000 },
		"single":      func(float64) float64 { return float64(rnd.Float32()) },
		"any":         func(float64) float64 { return math.Float64frombits(rnd.Uint64()) },
		"odd":         func(float64) float64 { return odd[rnd.IntN(len(odd))] },
	}
	times := map[string]func(last int64) int64{
		"even":   func(last int64) int64 { return last + 15_000 },
		"uneven": func(last int64) int64 { return last + 14_990 + rnd.Int64N(20) },
		"gaps":   func(last int64) int64 { return last + 1 + rnd.Int64N(1<<rnd.IntN(45)) },
	}
	for vname, value := range values {
		for tname, at := range times {
			for _, first := range []int64{0, math.MinInt64, -5, 1_800_000_000_000, math.MaxInt64 - 1<<51} {
				var a tail
				var want []sample
				var shared []tail
				x := sample{t: first}
				for range tailCap {
					last := x
					x = sample{t: at(last.t), v: value(last.v)}
					if rnd.IntN(4) == 0 {
						x.st = x.t - rnd.Int64N(1<<40) + 10
					}
					a.add(x, last)
					want, shared = append(want, x), append(shared, a)
				}
				for _, a := range shared {
					checkTail(t, &a, want[:a.n])
				}
				if t.Failed() {
					t.Fatalf("%s values, %s times from %d", vname, tname, first)
				}
			}
		}
	}
}

func checkTail(t *testing.T, a *tail, want []sample) {
	t.Helper()
	same := func(x, y sample) bool {
		return x.t == y.t && x.st == y.st && math.Float64bits(x.v) == math.Float64bits(y.v)
	}
	var c model.Columns
	a.read(&c)
	c.ST = padded(c.ST, len(c.T))
	for i, x := range want {
		if got := (sample{t: c.T[i], st: c.ST[i], v: c.V[i]}); !same(got, x) {
			t.Errorf("sample %d of %d: %+v, want %+v", i, len(want), got, x)
		}
		if got, ok := (&store{tail: *a}).inOrder(&headMem{}, x.t); !ok || !same(got, x) {
			t.Errorf("the one at %d: %+v %v, want %+v", x.t, got, ok, x)
		}
	}
	if len(c.T) != len(want) {
		t.Errorf("%d samples, want %d", len(c.T), len(want))
	}
}
