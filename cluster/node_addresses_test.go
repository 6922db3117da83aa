package cluster

import (
	"testing"

	"github.com/strandline-db/strandline/cluster/placement"
)

// TestNewAddress: nodes come back at other addresses.
func TestNewAddress(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		c := newQuartet(t, Options{}, 20)
		c.await("n4 in the map", func() error { return c.knows("n1", "n4", "n4:1") })
		c.stop("n4")
		c.peers["n4"] = "n4:2"
		c.start("n4")
		c.await("its new address", func() error { return c.knows("n1", "n4", "n4:2") })
		if err := c.nodes["n1"].node.MoveShard(t.Context(), 0, "n2", "n4"); err != nil {
			t.Fatal(err)
		}
		c.planEnds(placement.PlanDone)
		c.mustWrite("n4", 50, 10)
		c.checkAll()
		c.sameHashes()
	})
}
