package exec

import (
	"math"
	"testing"
)

func TestFilterMatchesOperators(t *testing.T) {
	values := []float64{math.Inf(-1), -1, math.Copysign(0, -1), 0, 5e-324, math.Inf(1), math.NaN(), absent}
	for kind, op := range operators {
		if !kind.IsComparisonOperator() {
			continue
		}
		for _, v := range values {
			for _, scalar := range values {
				for _, swap := range []bool{false, true} {
					_, keep := op(v, scalar)
					if swap {
						_, keep = op(scalar, v)
					}
					want := absent
					if keep {
						want = v
					}

					got := []float64{v}
					outcomesOf(op, swap).filter(got, []float64{scalar})
					if !sameBits(got[0], want) {
						t.Errorf("%v %v %v with swap=%t: got %v, want %v", v, kind, scalar, swap, got[0], want)
					}
				}
			}
		}
	}
}
