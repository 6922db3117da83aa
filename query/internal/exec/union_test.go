package exec_test

import (
	"fmt"
	"math/rand/v2"
	"testing"
)

// TestChainsOfOrAgainstPrometheus has chains whose operators share a signature, which are evaluated as one node.
//
//tier:long
func TestChainsOfOrAgainstPrometheus(t *testing.T) {
	for seed := range uint64(4) {
		r := rand.New(rand.NewPCG(seed, 2))
		c := newComparison(t, randomStore(r), evaluations{})
		x := &expressionist{r: r}
		for range 40 {
			expr := x.vector(0)
			matching := ""
			for i := range 2 + r.IntN(4) {
				if i == 0 || r.IntN(4) == 0 {
					matching = x.pick("", "on (job)", "on ()", "ignoring (instance)")
				}
				expr += fmt.Sprintf(" or %s %s", matching, x.vector(r.IntN(2)))
			}
			c.compare(fmt.Sprint("seed ", seed), expr, randomTimes(r))
		}
	}
}
