package samplebuf

import (
	"math"
	"math/rand/v2"
	"testing"

	"github.com/strandline-db/strandline/shard/model"
	"github.com/strandline-db/strandline/shard/model/temporality"
)

// TestTail checks that all kinds of samples are restored exactly, including from copies that were made
// before later samples were added.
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
				var a Tail
				var want []Sample
				var shared []Tail
				x := Sample{T: first}
				for range 48 {
					last := x
					x = Sample{T: at(last.T), V: value(last.V)}
					if rnd.IntN(4) == 0 {
						x.ST = temporality.Record(temporality.Kind(rnd.IntN(4)), x.T, x.T-rnd.Int64N(1<<40)+10)
					}
					if len(want) > 0 && rnd.IntN(3) == 0 {
						x.ST = want[0].ST
					}
					a.Add(x, last)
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

func checkTail(t *testing.T, a *Tail, want []Sample) {
	t.Helper()
	same := func(x, y Sample) bool {
		return x.T == y.T && x.ST == y.ST && math.Float64bits(x.V) == math.Float64bits(y.V)
	}
	var c model.Columns
	a.Read(&c)
	c.ST = padded(c.ST, len(c.T))
	for i, x := range want {
		if got := (Sample{T: c.T[i], ST: c.ST[i], V: c.V[i]}); !same(got, x) {
			t.Errorf("sample %d of %d: %+v, want %+v", i, len(want), got, x)
		}
	}
	if got := a.First(); got != want[0].T {
		t.Errorf("the first timestamp is %d, want %d", got, want[0].T)
	}
	if got := a.FirstStart(); got != want[0].ST {
		t.Errorf("the first start timestamp is %d, want %d", got, want[0].ST)
	}
	if len(c.T) != len(want) {
		t.Errorf("%d samples, want %d", len(c.T), len(want))
	}
}
