package cluster

import (
	"fmt"
	"maps"
	"strings"
	"testing"
	"time"
)

// TestObjectUsesRequiresEveryNode checks that each replica reports once, and that a node without replicas
// reports none.
func TestObjectUsesRequiresEveryNode(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		c := newTrio(t, Options{CommitTimeout: 8 * time.Second})
		c.mustWrite("n1", 0, 10)
		c.join("n4", "n1")
		c.await("three reports per shard", func() error {
			uses, err := c.nodes["n4"].node.Peers().ObjectUses(t.Context())
			replicas := map[int]int{}
			for _, use := range uses {
				replicas[use.Shard]++
			}
			if !maps.Equal(replicas, map[int]int{0: 3, 1: 3, 2: 3, 3: 3}) {
				return fmt.Errorf("replicas per shard: %v: %w", replicas, err)
			}
			return nil
		})
		c.stop("n3")
		c.await("an error that names the node", func() error {
			uses, err := c.nodes["n1"].node.Peers().ObjectUses(t.Context())
			if err == nil {
				t.Fatalf("got %v while a node is down", uses)
			}
			if !strings.Contains(err.Error(), "node n3") {
				return err
			}
			return nil
		})
	})
}
